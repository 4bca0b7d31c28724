package simulation

import (
	"errors"
	"fmt"

	"github.com/amqpjms/amqpjms"
)

// errHandBack is the failure of a handler that hands its message back.
func errHandBack() error { return fmt.Errorf("%s: %w", planned, amqpjms.ErrRedeliver) }

func handsBack(err error) bool { return errors.Is(err, amqpjms.ErrRedeliver) }

// listen has a job report each call of Settled to the judge.
func (j *job) listen(o *amqpjms.ConsumeOptions) {
	c := j.client
	o.Settled = func(v amqpjms.View, why error) {
		m, err := c.keep(v)
		c.locked(func() {
			switch {
			case err != nil:
				c.fail(verdictsAreTrue, nil, "Settled of %s is given a damaged message: %v", j.name, err)
			case !j.mayHaveCounted(j.deliveryOf(m, v), v.Attempt()):
				c.fail(retriesAreRight, m, "Settled of %s is given %s with Attempt %d, want %d", j.name, m.label, v.Attempt(), j.deliveryOf(m, v).attempt)
			case why == nil:
				c.judgeSettled(j, result{m, wasHandled})
			case handsBack(why):
				c.judgeSettled(j, result{m, wasHandedBack})
			default:
				c.judgeSettled(j, result{m, wasGivenUp})
			}
		})
	}
}
