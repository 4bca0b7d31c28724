package endpoint

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode"
)

// A Refusal is an error with a constant text. It repeats nothing of a URL, so it is safe to print.
type Refusal string

func (r Refusal) Error() string { return string(r) }

const wantURL = "want amqp://[USER:PASSWORD@]HOST[:PORT][/VHOST] or amqps://"

const (
	errEmpty       Refusal = "is empty: " + wantURL
	errNoScheme    Refusal = "does not start with a scheme and ://: " + wantURL
	errPrefix      Refusal = "has text before its scheme, such as a quote or NAME=: give only the URL, without quotes"
	errScheme      Refusal = "unsupported scheme: want amqp:// or amqps://, with the broker's AMQP port (tcp:// and ssl:// are for other protocols); if :// is in a password or option, percent-encode it"
	errSlashes     Refusal = "does not have exactly two slashes between a scheme and its host: " + wantURL
	errComma       Refusal = "has a comma without a host on each side: remove the comma"
	errUser        Refusal = "has a special character in its user or password: percent-encode them, such as %25 for %"
	errAddress     Refusal = "has an invalid host or port: " + wantURL
	errVirtualHost Refusal = "has a special character in its virtual host: percent-encode it, and put ? before options"
	errAt          Refusal = "has @ in its path or query, or #: percent-encode the user, the password and the values of options"
	errJoined      Refusal = "has another URL in its path: put commas between URLs"
	errSeparator   Refusal = "a URL of the list ends with a separator (, ; or |): remove it, or percent-encode it"
	errNUL         Refusal = "has a NUL, as text in UTF-16 does: save it as UTF-8"
	errBackslash   Refusal = "has a backslash, as in a properties file or JSON: remove it, or write it as %5C"
	errQuote       Refusal = "has a quote: remove it, or write it as %22"
	errBlank       Refusal = "has white space, a line break or an invisible character inside: remove it, or percent-encode it"

	wantConnectionString Refusal = "want Endpoint=sb://HOST/;SharedAccessKeyName=NAME;SharedAccessKey=KEY, or a URL with nothing before its scheme"
)

const (
	letters    = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	separators = ",;|" // between the URLs of a list, besides white space
)

// Parse returns the endpoints, at least one, of a URL, a list of URLs or hosts, Qpid JMS's
// failover:(URL,URL), or a connection string of Azure Service Bus.
//
// Spaces around a URL, a byte order mark before it and the case of its scheme do not matter.
//
// URLs are separated by commas. A semicolon, a vertical bar or white space also separates them, but only before a scheme.
// The user, password, virtual host and option values are percent-encoded, and in an option, + stands for a space. Parse
// refuses quotes around a URL, NAME= before it, and white space, a control character or a backslash inside it. Later URLs
// inherit the first URL's virtual host and amqp.saslMechanisms, unless they have their own.
func Parse(text string) ([]Endpoint, error) {
	text = strings.TrimSpace(strings.TrimLeftFunc(text, isBlank))
	switch {
	case text == "":
		return nil, errEmpty
	case strings.Contains(text, "\x00"):
		return nil, errNUL
	case isConnectionString(text):
		return parseConnectionString(text)
	case strings.Contains(text, `\`):
		return nil, errBackslash
	}
	list, shared, err := cutFailover(text)
	if err != nil {
		return nil, err
	}
	urls := split(list)
	var all []Endpoint
	for _, one := range urls {
		if len(urls) > 1 && strings.TrimRight(one, separators) != one { // it may or may not end a password
			return nil, errSeparator
		}
		found, err := parseURL(one, maps.Clone(shared))
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// isConnectionString reports whether text starts with KEY=, and one of its keys is Endpoint.
func isConnectionString(text string) bool {
	var keys []string
	for part := range strings.SplitSeq(text, ";") {
		key, _, _ := strings.Cut(part, "=")
		keys = append(keys, strings.ToLower(strings.TrimSpace(key)))
	}
	return consistsOf(keys[0], letters) && slices.Contains(keys, "endpoint")
}

// consistsOf reports whether text is not empty and has only the given characters.
func consistsOf(text, characters string) bool {
	return text != "" && strings.Trim(text, characters) == ""
}

// isBlank reports whether r is white space, or invisible like a byte order mark.
func isBlank(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }

// checkCharacters refuses what is no part of a URL, but easily copied with one. The text is what follows the
// scheme. White space can stand around a comma between hosts.
func checkCharacters(text string) error {
	if strings.Contains(text, `"`) {
		return errQuote
	}
	authority := text[:strings.IndexAny(text+"/", "/?")]
	for _, part := range strings.SplitN(text, ",", strings.Count(authority, ",")+1) {
		if strings.ContainsFunc(strings.TrimSpace(part), func(r rune) bool { return isBlank(r) || unicode.IsControl(r) }) {
			return errBlank
		}
	}
	return nil
}

// hasDamagedScheme reports whether a URL goes on, after a separator, with amqp:/ or amqp// instead of amqp://.
func hasDamagedScheme(text string) bool {
	for _, part := range strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(separators, r) })[1:] {
		for _, slashes := range []string{":/", "//"} {
			if scheme, _, found := strings.Cut(strings.TrimSpace(part), slashes); found && new(Endpoint).setScheme(scheme) {
				return true
			}
		}
	}
	return false
}

// split returns the URLs of a list. A separator counts only before a scheme: any other is between
// hosts, or in a password or virtual host.
func split(list string) (urls []string) {
	start := 0
	for at := range len(list) {
		if !strings.HasPrefix(list[at:], "://") {
			continue
		}
		before := strings.TrimRight(list[start:at], letters+"+")
		one := strings.TrimRightFunc(before, isBlank)
		if strings.TrimRight(one, separators) != one {
			one = one[:len(one)-1]
		}
		if one != before && strings.Contains(one, "://") {
			urls, start = append(urls, strings.TrimSpace(one)), start+len(before)
		}
	}
	return append(urls, strings.TrimSpace(list[start:]))
}

// holdsURL reports whether the hosts and path of a URL contain another AMQP URL.
func holdsURL(text string) bool {
	text = strings.ToLower(text)
	return strings.Contains(text, "amqp://") || strings.Contains(text, "amqps://") || strings.Contains(text, "amqp+ssl://")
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
		list, closed = strings.CutSuffix(list, ")")
		if !closed {
			return "", nil, Refusal("want failover:(URL,URL)[?OPTIONS]")
		}
	}
	return list, shared, cmp.Or(checkCharacters("?"+query), shared.read(list, query))
}

// parseURL returns an endpoint for each host of a URL, whose options it adds to o.
func parseURL(text string, o options) ([]Endpoint, error) {
	var e Endpoint
	scheme, authority, ok := strings.Cut(text, "://")
	switch {
	case !ok || scheme == "":
		return nil, errNoScheme
	case !consistsOf(scheme, letters+"0123456789+-.:"):
		return nil, errPrefix
	}
	supported := e.setScheme(scheme)
	if !supported {
		return nil, errScheme
	}
	if strings.HasPrefix(authority, "/") || hasDamagedScheme(text) {
		return nil, errSlashes
	}
	if err := checkCharacters(authority); err != nil {
		return nil, err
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
	e.VirtualHost, err = url.PathUnescape(path)
	if err != nil || strings.ContainsAny(path, "=,") {
		return nil, errVirtualHost
	}
	hosts := strings.LastIndex(authority, "@") + 1
	if holdsURL(authority[hosts:] + "/" + path) {
		return nil, errJoined
	}
	login, err := url.Parse("amqp://" + authority[:hosts] + "host")
	if err != nil {
		return nil, errUser
	}
	var found []Endpoint
	for host := range strings.SplitSeq(authority[hosts:], ",") {
		host = strings.TrimSpace(host)
		if host == "" && strings.Contains(authority[hosts:], ",") {
			return nil, errComma
		}
		u, err := url.Parse("amqp://" + host)
		if err != nil {
			return nil, errAddress
		}
		if err := errors.Join(e.setAddress(u.Hostname(), u.Port()), o.apply(&e, login.User)); err != nil {
			return nil, err
		}
		found = append(found, e)
	}
	return found, nil
}

// parseConnectionString reads KEY=VALUE;KEY=VALUE, in which nothing is percent-encoded.
func parseConnectionString(text string) ([]Endpoint, error) {
	e := Endpoint{Secure: true, ServiceBus: true}
	var address, user, password string
	for i, part := range strings.Split(text, ";") {
		key, value, _ := strings.Cut(part, "=")
		key, value = strings.ToLower(strings.TrimSpace(key)), strings.TrimSpace(value)
		switch {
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
			return nil, fmt.Errorf("part %d of the connection string is not supported: %s", i+1, wantConnectionString)
		}
	}
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "sb" || strings.ContainsAny(address, "@?#") || len(u.Path) > 1 ||
		user == "" && password != "" || strings.Contains(user, "=") {
		return nil, wantConnectionString
	}
	if err := e.setAddress(u.Hostname(), u.Port()); err != nil {
		return nil, wantConnectionString
	}
	if password != "" {
		e.SetUser(url.UserPassword(user, password))
	} else if user != "" {
		e.SetUser(url.User(user))
	}
	return []Endpoint{e}, nil
}
