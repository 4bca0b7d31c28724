package endpoint

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"strings"
	"unicode/utf8"
)

// The options of Qpid JMS that a URL may have.
const (
	optionClientID = "jms.clientID"
	optionUser     = "jms.username"
	optionPassword = "jms.password"
	optionHostName = "amqp.vhost"
)

var (
	errSyntax = errors.New("want amqp://[USER:PASSWORD@]HOST[:PORT][/VHOST] or amqps://, with user, password and virtual host percent-encoded")
	errScheme = errors.New("unsupported scheme: want amqp:// or amqps://, with the broker's AMQP port (tcp:// and ssl:// are for other protocols)")
	errAt     = errors.New("has @ in its path or query, or #: percent-encode the user, the password and the values of options")

	nextURL    = regexp.MustCompile(`,\s*[A-Za-z+]+://`) // any other comma is in a password, or between hosts
	firstKey   = regexp.MustCompile(`^[A-Za-z]+\s*=`)
	optionName = regexp.MustCompile(`^[A-Za-z][\w.-]{0,79}$`)
	qpidName   = regexp.MustCompile(`^(jms|amqp|transport|failover|provider)\.`)
)

// Parse returns the endpoints, at least one, of a URL, a list of URLs or hosts with commas, Qpid JMS's
// failover:(URL,URL), or a connection string of Azure Service Bus.
func Parse(text string) ([]Endpoint, error) {
	text = strings.TrimSpace(text)
	if firstKey.MatchString(text) {
		return parseConnectionString(text)
	}
	list, shared, err := cutFailover(text)
	if err != nil {
		return nil, err
	}
	var all []Endpoint
	for more := true; more; {
		one, comma := list, nextURL.FindStringIndex(list)
		if more = comma != nil; more {
			one, list = list[:comma[0]], list[comma[0]+1:]
		}
		found, err := parseURL(strings.TrimSpace(one), maps.Clone(shared))
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// cutFailover takes failover:(LIST)?OPTIONS apart. Any other text is a list already.
func cutFailover(text string) (list string, shared options, err error) {
	shared = options{}
	scheme, list, _ := strings.Cut(text, ":")
	if !strings.EqualFold(scheme, "failover") {
		return text, shared, nil
	}
	list, opened := strings.CutPrefix(strings.TrimSpace(strings.TrimPrefix(list, "//")), "(")
	if !opened {
		return list, shared, nil
	}
	list, query, closed := strings.Cut(list, ")?")
	if !closed {
		if list, closed = strings.CutSuffix(list, ")"); !closed {
			return "", nil, errors.New("want failover:(URL,URL)[?OPTIONS]")
		}
	}
	return list, shared, shared.read(list, query)
}

// parseURL returns an endpoint for each host of a URL, whose options it adds to o.
func parseURL(text string, o options) ([]Endpoint, error) {
	var e Endpoint
	scheme, authority, ok := strings.Cut(strings.TrimSuffix(text, "#"), "//")
	scheme, colon := strings.CutSuffix(scheme, ":")
	switch {
	case !ok || colon == (scheme == ""):
		return nil, errSyntax
	case strings.ContainsAny(scheme, `"'(`):
		return nil, errors.New("want a URL without quotes, or a list as URL,URL or failover:(URL,URL)")
	case !e.setScheme(scheme):
		return nil, errScheme
	}
	authority, query, _ := strings.Cut(authority, "?")
	authority, path, _ := strings.Cut(authority, "/")
	if strings.Contains(authority, "#") || strings.ContainsAny(path, "@#") {
		return nil, errAt
	}
	err := o.read(authority+"/"+path, query)
	if err != nil {
		return nil, err
	}
	// Brokers repeat a virtual host in their errors, so it must not be a misplaced option or host.
	if e.VirtualHost, err = url.PathUnescape(path); err != nil || strings.ContainsAny(path, "=,") {
		return nil, errSyntax
	}
	var found []Endpoint
	hosts := strings.LastIndex(authority, "@") + 1
	for host := range strings.SplitSeq(authority[hosts:], ",") {
		u, err := url.Parse("amqp://" + authority[:hosts] + strings.TrimSpace(host))
		if err != nil {
			return nil, errSyntax
		}
		if err := errors.Join(e.setAddress(u.Hostname(), u.Port()), o.apply(&e, u.User)); err != nil {
			return nil, err
		}
		found = append(found, e)
	}
	return found, nil
}

// options are the decoded options of a URL, by name.
type options map[string]string

// read adds the options of a query. What follows a password, in the query or in the text before it,
// may be the rest of that password, so an error names it only if it looks like an option of Qpid JMS.
func (o options) read(before, query string) error {
	if strings.ContainsAny(query, "@#") {
		return errAt
	}
	afterPassword := strings.Contains(before, optionPassword)
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' }) {
		name, encoded, paired := strings.Cut(pair, "=")
		if afterPassword && !qpidName.MatchString(name) {
			return errors.New("has an unsupported option after the password: remove it, or percent-encode the password")
		}
		if !paired || !optionName.MatchString(name) {
			return errors.New("has a malformed option: want NAME=VALUE, with the value percent-encoded")
		}
		key := strings.TrimPrefix(name, "failover.nested.")
		if key != optionClientID && key != optionUser && key != optionPassword && key != optionHostName {
			return fmt.Errorf("unsupported option %s: want only %s, %s, %s or %s; remove it, and see docs/from-jms.md for what replaces it", name, optionClientID, optionUser, optionPassword, optionHostName)
		}
		// After a wrong separator, a value that gets logged would hold the next option.
		value, err := url.QueryUnescape(encoded)
		if err != nil || key != optionPassword && strings.Contains(encoded, "=") {
			return fmt.Errorf("option %s: want a percent-encoded value, and & before the next option", name)
		}
		if err := o.set(key, value); err != nil {
			return err
		}
		afterPassword = key == optionPassword
	}
	return nil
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
	case hasPassword:
		return errors.New("has " + optionPassword + " without a user")
	}
	return err
}

// parseConnectionString reads KEY=VALUE;KEY=VALUE, in which nothing is percent-encoded.
func parseConnectionString(text string) ([]Endpoint, error) {
	const want = "want Endpoint=sb://HOST/;SharedAccessKeyName=NAME;SharedAccessKey=KEY"
	e := Endpoint{Secure: true, ServiceBus: true}
	var address, user, password string
	for i, part := range strings.Split(text, ";") {
		key, value, _ := strings.Cut(part, "=")
		switch key, value = strings.ToLower(strings.TrimSpace(key)), strings.TrimSpace(value); {
		case key == "endpoint":
			address = value
		case key == "sharedaccesskeyname":
			user = value
		case key == "sharedaccesskey":
			password = value
		case key == "usedevelopmentemulator":
			e.Secure = !strings.EqualFold(value, "true")
		case key == "entitypath": // each Producer and Consumer names its destination
		case key == "transporttype" && strings.EqualFold(value, "amqp"), key+value == "":
		default: // not by name: a bare key in base64 looks like one
			return nil, fmt.Errorf("part %d of the connection string is not supported: %s", i+1, want)
		}
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "sb" || strings.ContainsAny(address, "@?#") || len(u.Path) > 1 ||
		e.setAddress(u.Hostname(), u.Port()) != nil || user == "" && password != "" || strings.Contains(user, "=") {
		return nil, errors.New(want)
	}
	if password != "" {
		e.SetUser(url.UserPassword(user, password))
	} else if user != "" {
		e.SetUser(url.User(user))
	}
	return []Endpoint{e}, nil
}
