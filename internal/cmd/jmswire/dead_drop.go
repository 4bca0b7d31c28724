package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/amqpjms/amqpjms"
)

// deadDrop deletes the selected letters. Without -limit it only counts them, so that the user sees their number first.
func deadDrop(s streams, args []string) int {
	r := newDeadRun(s, "dead drop", "print the counts as one JSON object")
	var limit amqpjms.Opt[int]
	r.flags.Func("limit", "delete the selected letters, unless they exceed this `number` (default: only count them)", func(v string) error {
		n, err := strconv.Atoi(v)
		if err != nil || n < 0 {
			return errors.New("want the number of letters that dead drop has counted")
		}
		limit = amqpjms.Some(n)
		return nil
	})
	if code, ok := r.parse(args); !ok {
		return code
	}
	selected, withoutSource, dropped := 0, 0, 0
	choose := func(l amqpjms.Letter) bool {
		r.read.Add(1)
		matches := r.selected.match(l)
		if matches {
			selected++
		}
		if matches && l.Source == "" {
			withoutSource++
		}
		return matches
	}
	most, deletes := limit.Get()
	err := r.use(r.lettersRead, func(ctx context.Context, c *amqpjms.Client) (err error) {
		if !deletes {
			return c.DeadLetters(ctx, r.queue.destination, func(l amqpjms.Letter) error { choose(l); return nil })
		}
		dropped, err = c.DropLetters(ctx, r.queue.destination, most, choose)
		return err
	})

	if !deletes && withoutSource > 0 {
		r.errorf("%s of the selection %s no known source, so make sure that this is not a work queue", letters(withoutSource), have(withoutSource))
	}
	read := int(r.read.Load())
	summary := fmt.Appendf(nil, "%s dropped, %d stayed in %v\n", letters(dropped), read-dropped, r.queue.destination)
	switch {
	case r.asJSON:
		summary = encodeJSON(object{{"read", read}, {"selected", selected}, {"dropped", dropped}})
	case err != nil:
		summary = fmt.Appendf(nil, "%s dropped from %v\n", letters(dropped), r.queue.destination)
	case !deletes && selected > 0:
		summary = fmt.Appendf(nil, "%d of %s in %v selected, none dropped: to delete them for good, add -limit %d\n",
			selected, letters(read), r.queue.destination, selected)
	}
	return max(r.print("", summary), r.finish(err))
}
