// Package endpoint finds the addresses of brokers in URLs, connection strings and redirects. A
// malformed URL can have its password anywhere, so errors repeat nothing of one but an option's name.
package endpoint

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// An Endpoint says where a broker is, and how to log in.
type Endpoint struct {
	Host, Port  string
	Secure      bool
	ServiceBus  bool
	VirtualHost string // from the path; how to ask for it depends on the product
	HostName    string // for the open frame, exactly as the user gave it
	Alias       string // for the open frame, as a redirect suggests it
	ClientID    string
	IdleTimeout time.Duration // 0 if the URL has none, and negative for no limit
	Mechanisms  []string      // the SASL mechanisms that may be used, or nil for any

	user func() *url.Userinfo // a function, so that no printing can reach the password
}

// Address returns the host and port.
func (e Endpoint) Address() string { return net.JoinHostPort(e.Host, e.Port) }

// SameAddress reports whether both have the same host and port. It resolves no names.
func (e Endpoint) SameAddress(other Endpoint) bool {
	return strings.EqualFold(e.Address(), other.Address())
}

// User returns the user and password, or nil.
func (e Endpoint) User() *url.Userinfo {
	if e.user == nil {
		return nil
	}
	return e.user()
}

// SetUser sets the user and password.
func (e *Endpoint) SetUser(u *url.Userinfo) { e.user = func() *url.Userinfo { return u } }

// URL returns a URL for e, including its password. It does not express ServiceBus and Alias.
func (e Endpoint) URL() string {
	u := url.URL{Scheme: "amqp", User: e.User(), Host: e.Address()}
	if e.Secure {
		u.Scheme = "amqps"
	}
	path := strings.ReplaceAll(url.QueryEscape(e.VirtualHost), "+", "%20")
	query := url.Values{optionClientID: {e.ClientID}, optionHostName: {e.HostName}}
	if e.IdleTimeout != 0 {
		query.Set(optionIdleTimeout, strconv.FormatInt(e.IdleTimeout.Milliseconds(), 10))
	}
	if e.Mechanisms != nil {
		query.Set(OptionMechanisms, strings.Join(e.Mechanisms, ","))
	}
	return u.String() + "/" + path + "?" + query.Encode()
}

// Inherit gives e what it lacks of the first endpoint of its list. A password stays with its scheme.
func (e *Endpoint) Inherit(first Endpoint) {
	if e.User() == nil && e.Secure == first.Secure {
		e.user = first.user
	}
	if e.Mechanisms == nil { // or a backup would get in clear the password that the first URL protects
		e.Mechanisms = first.Mechanisms
	}
	if e.VirtualHost == "" && e.HostName == "" {
		e.VirtualHost, e.HostName = first.VirtualHost, first.HostName
	}
}

// DropEmptyUser makes e anonymous if both its user and its password are empty, as in Qpid JMS. Call
// it after Inherit, or e would get the password of another broker.
func (e *Endpoint) DropEmptyUser() {
	if password, _ := e.User().Password(); e.User().Username()+password == "" {
		e.user = nil
	}
}

// Redirect returns e moved to the place in the info of a redirect [amqp 2.8.16], or in an element of
// failover-server-list. The caller decides whether it may go there.
func (e Endpoint) Redirect(info map[string]any) (Endpoint, error) {
	field := func(key string) string { // brokers differ in the types
		if info[key] == nil {
			return ""
		}
		return fmt.Sprint(info[key])
	}
	scheme := field("scheme")
	supported := scheme == "" || e.setScheme(scheme)
	if !supported {
		return Endpoint{}, fmt.Errorf("unsupported scheme %.20q", scheme)
	}
	host, port := field("network-host"), field("port")
	if err := e.setAddress(strings.Trim(host, "[]"), port); err != nil {
		return Endpoint{}, fmt.Errorf("invalid host %.80q or port %.20q", host, port)
	}
	e.Alias = field("hostname")
	return e, nil
}

// setScheme reports whether go-amqp takes the scheme.
func (e *Endpoint) setScheme(scheme string) bool {
	scheme = strings.ToLower(scheme)
	e.Secure = scheme == "amqps" || scheme == "amqp+ssl"
	return e.Secure || scheme == "amqp"
}

// setAddress sets the host, and the port or the scheme's default. Both appear in logs, so it refuses
// what looks like a misplaced password or option.
func (e *Endpoint) setAddress(host, port string) error {
	if e.Secure {
		port = cmp.Or(port, "5671")
	}
	e.Host, e.Port = host, cmp.Or(port, "5672")
	name := host
	if ip, err := netip.ParseAddr(host); err == nil {
		name = ip.Zone()
	}
	invalid := func(r rune) bool {
		return !unicode.IsPrint(r) || strings.ContainsRune("\ufffd"+` :/?#[]@&=;,()\^|{}<>'`+"`", r)
	}
	if host == "" || len(host) > 255 || strings.ContainsFunc(name, invalid) {
		return errAddress
	}
	if _, err := strconv.ParseUint(e.Port, 10, 16); err != nil {
		return errors.New("want a port up to 65535")
	}
	return nil
}
