package main

import (
	"context"
	"errors"
	"flag"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/amqpjms/amqpjms"
)

const passwordVariable = "JMSWIRE_PASSWORD"

// A target is the broker and destination of browse or send.
type target struct {
	url         string
	destination amqpjms.Destination
	options     amqpjms.ClientOptions
	timeout     time.Duration
}

// targetFlags adds the flags for a connection.
func targetFlags(flags *flag.FlagSet) *target {
	t := new(target)
	flags.DurationVar(&t.timeout, "timeout", 30*time.Second, "how long to wait for the broker to answer")
	flags.StringVar(&t.options.Conn.HostName, "vhost", "", "`name` of the virtual host; vhost:NAME for RabbitMQ (default: the URL's host)")
	return t
}

// set reads the arguments URL and DESTINATION. Errors repeat neither, since they may be swapped.
func (t *target) set(address, destination string) error {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "amqp" && u.Scheme != "amqps" || u.Hostname() == "" || len(u.Path) > 1 || u.RawQuery+u.Fragment != "" {
		return errors.New("invalid URL: want amqp://[USER[:PASSWORD]@]HOST[:PORT] or amqps://, with user and password percent-encoded")
	}
	if _, has := u.User.Password(); u.User != nil && !has {
		u.User = url.UserPassword(u.User.Username(), os.Getenv(passwordVariable))
	}
	if !strings.Contains(destination, "://") {
		if d, err := parseDestination(destination); err == nil && d.Name != "" && d.Name[0] != ':' {
			return errors.New("ambiguous destination KIND:NAME: write KIND://NAME, or put queue:// before a name with a colon")
		}
		destination = "queue://" + destination
	}
	if t.destination.Set(destination) != nil {
		return errors.New("invalid destination: want the name of a queue, queue://NAME or topic://NAME")
	}
	if t.timeout <= 0 {
		return errors.New("-timeout must be positive")
	}
	t.url = u.String()
	return nil
}

// use calls f with a connected Client.
func (t *target) use(f func(*amqpjms.Client) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), t.timeout)
	defer cancel()
	c, err := amqpjms.Dial(ctx, t.url, &t.options)
	if err != nil {
		return err
	}
	err = f(c)
	ctx, cancel = context.WithTimeout(context.Background(), t.timeout)
	defer cancel()
	_ = c.Close(ctx) // the result of f stands, however the connection ends
	return err
}
