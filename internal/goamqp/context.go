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
	begin := func() (*amqp.Session, error) { return conn.NewSession(context.Background(), nil) }
	return openAside(ctx, begin, func(s *amqp.Session) { _ = s.Close(ctx) }) // ends it without waiting
}

// NewSender is like session.NewSender, but safe to cancel. After a cancelled call of its own, go-amqp never frees a link
// whose attach it has not written.
func NewSender(ctx context.Context, session *amqp.Session, address string, o *amqp.SenderOptions) (*amqp.Sender, error) {
	attach := func() (*amqp.Sender, error) { return session.NewSender(context.Background(), address, o) }
	return openAside(ctx, attach, func(s *amqp.Sender) { _ = s.Close(context.Background()) })
}

// openAside returns the results of open. If ctx ends first, open goes on alone, and discard gets what it has opened.
func openAside[T any](ctx context.Context, open func() (*T, error), discard func(*T)) (*T, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	var opened *T
	done := make(chan error)
	go func() {
		var err error
		opened, err = open()
		select {
		case done <- err:
		case <-ctx.Done():
			if err == nil {
				discard(opened)
			}
		}
	}()
	select {
	case err := <-done:
		return opened, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
