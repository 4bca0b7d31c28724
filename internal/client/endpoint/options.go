package endpoint

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// The options of Qpid JMS that set something.
const (
	optionClientID    = "jms.clientID"
	optionUser        = "jms.username"
	optionPassword    = "jms.password"
	optionHostName    = "amqp.vhost"
	optionIdleTimeout = "amqp.idleTimeout"

	// OptionMechanisms limits the SASL mechanisms to those in a list.
	OptionMechanisms = "amqp.saslMechanisms"
)

// fixedValue returns the value with which an option asks for what a Client does anyway, or "".
func fixedValue(option string) string {
	switch option {
	case "failover.maxReconnectAttempts", "maxReconnectAttempts", "failover.startupMaxReconnectAttempts", "jms.sendTimeout":
		return "-1"
	case "failover.randomize", "randomize", "jms.forceAsyncSend", "amqp.traceFrames", "transport.trustAll":
		return "false"
	case "failover.useReconnectBackOff", "jms.forceSyncSend", "amqp.saslLayer", "transport.verifyHost", "transport.tcpNoDelay", "transport.tcpKeepAlive":
		return "true"
	}
	return ""
}

// isQpidName reports whether a name starts like an option of Qpid JMS.
func isQpidName(name string) bool {
	family, _, dotted := strings.Cut(name, ".")
	return dotted && slices.Contains([]string{"jms", "amqp", "transport", "failover", "provider"}, family)
}

func isOptionName(name string) bool {
	return len(name) <= 80 && consistsOf(name, letters+"0123456789_.-") && consistsOf(name[:1], letters)
}

// options are the decoded options of a URL, by name.
//
// An option can also have the prefix failover.nested. A client id, virtual host or idle timeout must not contradict
// ClientOptions, and all URLs must have the same client id and idle timeout. That timeout is in milliseconds, and 0 disables
// it. amqp.saslMechanisms only limits the mechanisms, so EXTERNAL and XOAUTH2 also need ClientOptions.Conn.SASLType.
// RabbitMQ ignores a bare name in amqp.vhost, so the name belongs in the URL's path. Instead of transport.verifyHost=false,
// users set TLSConfig.ServerName to a subject alternative name of the certificate. If it has none, the broker needs a new
// certificate.
type options map[string]string

// An option is one NAME=VALUE of a query.
type option struct {
	name, encoded string
	key           string // the name without failover.nested.
	paired        bool   // it has =
}

func cutOptions(query string) (all []option) {
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' }) {
		name, encoded, paired := strings.Cut(pair, "=")
		all = append(all, option{name, encoded, strings.TrimPrefix(name, "failover.nested."), paired})
	}
	return all
}

// mayEndPassword reports whether p has an @ that may be the one between a password and the host. One
// in a user or password is not, unless the rest looks like that of a URL.
func (p option) mayEndPassword() bool {
	credential := p.key == optionUser || p.key == optionPassword
	return strings.Contains(p.name+p.encoded, "@") && (!credential || strings.ContainsAny(p.encoded, ":/?"))
}

// asksForDefault reports whether p changes nothing.
func (p option) asksForDefault() bool {
	return p.encoded != "" && strings.EqualFold(p.encoded, fixedValue(p.key))
}

// read adds the options of a query. What follows a password, in the query or in the text before it,
// may be the rest of that password, and so may all that precedes an @. An error names such an option
// only if it looks like one of Qpid JMS.
func (o options) read(before, query string) error {
	all := cutOptions(query)
	if strings.Contains(query, "#") || slices.ContainsFunc(all, option.mayEndPassword) {
		return errAt
	}
	afterPassword, hasAt := strings.Contains(before, optionPassword), strings.Contains(query, "@")
	for _, p := range all {
		switch {
		case p.asksForDefault():
			continue
		case afterPassword && !isQpidName(p.name):
			return errors.New("has an unsupported option after the password: remove it, or percent-encode the password")
		case hasAt && !isQpidName(p.name):
			return errors.New("has an unsupported option and an @: remove the option, or percent-encode the user and the password")
		}
		if err := o.add(p); err != nil {
			return err
		}
		afterPassword = p.key == optionPassword
	}
	return nil
}

// add adds an option that must set something.
func (o options) add(p option) error {
	const remedy = "remove it, and see docs/java.md for what replaces it"
	settings := []string{optionClientID, optionUser, optionPassword, optionHostName, optionIdleTimeout, OptionMechanisms}
	switch {
	case !p.paired || !isOptionName(p.name):
		return errors.New("has a malformed option: want NAME=VALUE, with the value percent-encoded")
	case fixedValue(p.key) != "":
		return fmt.Errorf("unsupported value of option %s: want only %s; %s", p.name, fixedValue(p.key), remedy)
	case !slices.Contains(settings, p.key):
		return fmt.Errorf("unsupported option %s: want only %s; %s", p.name, strings.Join(settings, ", "), remedy)
	}
	// After a wrong separator, a value that gets logged would hold the next option.
	value, err := url.QueryUnescape(p.encoded)
	if err != nil || p.key != optionPassword && strings.Contains(p.encoded, "=") {
		return fmt.Errorf("option %s: want a percent-encoded value, and & before the next option", p.name)
	}
	return o.set(p.key, value)
}

// idleTimeout returns the value for [Endpoint.IdleTimeout]. In Qpid JMS, 0 or less means no limit.
func (o options) idleTimeout() (time.Duration, error) {
	text, ok := o[optionIdleTimeout]
	if !ok {
		return 0, nil
	}
	ms, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return 0, errors.New("option " + optionIdleTimeout + ": want a number of milliseconds below 2^31")
	}
	if ms <= 0 {
		ms = -1
	}
	return time.Duration(ms) * time.Millisecond, nil
}

// mechanisms returns the value for [Endpoint.Mechanisms]. As in Qpid JMS, an empty list sets no limit.
func (o options) mechanisms() (names []string, _ error) {
	for name := range strings.SplitSeq(o[OptionMechanisms], ",") {
		name = strings.TrimSpace(name)
		switch {
		case name == "":
		case len(name) > 20 || !consistsOf(name, letters[:26]+"0123456789-_"): // [rfc4422 3.1]
			return nil, errors.New("option " + OptionMechanisms + ": want names in upper case with commas between them, such as SCRAM-SHA-256,PLAIN")
		default:
			names = append(names, name)
		}
	}
	return names, nil
}

func (o options) set(name, value string) error {
	if old, ok := o[name]; ok && old != value {
		return fmt.Errorf("option %s contradicts another part of the URL", name)
	}
	o[name] = value
	return nil
}

// apply sets the options in e, together with the user before the host, which may be nil.
func (o options) apply(e *Endpoint, u *url.Userinfo) (err error) {
	e.IdleTimeout, err = o.idleTimeout()
	if err != nil {
		return err
	}
	e.Mechanisms, err = o.mechanisms()
	if err != nil {
		return err
	}
	if u != nil {
		err = o.set(optionUser, u.Username())
	}
	if password, ok := u.Password(); ok && err == nil {
		err = o.set(optionPassword, password)
	}
	e.ClientID, e.HostName = o[optionClientID], o[optionHostName]
	user, hasUser := o[optionUser]
	password, hasPassword := o[optionPassword]
	switch {
	case e.HostName != "" && e.VirtualHost != "":
		return errors.New("has both a path and " + optionHostName + ": want one virtual host")
	case !utf8.ValidString(e.HostName + e.VirtualHost):
		return errors.New("has a virtual host that is not valid UTF-8")
	case hasUser && hasPassword:
		e.SetUser(url.UserPassword(user, password))
	case hasUser:
		e.SetUser(url.User(user))
	case password != "":
		return errors.New("has " + optionPassword + " without a user")
	}
	return err
}
