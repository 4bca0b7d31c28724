package goamqp

import (
	"context"
	"time"

	"github.com/Azure/go-amqp"
)

// HideDeadline returns a context that ends with ctx but reports no deadline. go-amqp would make it
// the deadline of the socket, and a write that misses that ends the whole connection.
func HideDeadline(ctx context.Context) context.Context {
	if _, ok := ctx.Deadline(); !ok {
		return ctx
	}
	return noDeadline{ctx}
}

type noDeadline struct{ context.Context }

func (noDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

// NewSession is like conn.NewSession, but safe to cancel. After a cancelled call of its own, go-amqp
// may end a session that it never began, and the peer then closes the connection.
func NewSession(ctx context.Context, conn *amqp.Conn) (*amqp.Session, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var session *amqp.Session
	begun := make(chan error)
	go func() {
		var err error
		session, err = conn.NewSession(context.Background(), nil)
		select {
		case begun <- err:
		case <-ctx.Done():
			if err == nil {
				_ = session.Close(ctx) // ends it without waiting
			}
		}
	}()
	select {
	case err := <-begun:
		return session, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
