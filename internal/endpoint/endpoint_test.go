package endpoint

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func describe(all ...Endpoint) string {
	var lines []string
	for _, e := range all {
		line := e.Address()
		if e.Secure {
			line += " TLS"
		}
		password, _ := e.User().Password()
		for _, f := range [][2]string{{"user", e.User().Username()}, {"password", password}, {"path", e.VirtualHost}, {"name", e.HostName}, {"id", e.ClientID}} {
			if f[1] != "" {
				line += " " + f[0] + "=" + f[1]
			}
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, " | ")
}

func validURLs() map[string]string {
	return map[string]string{
		"amqp://h":                   "h:5672",
		"//h":                        "h:5672",
		"amqp://h:/?#":               "h:5672",
		" AMQPS://h\n":               "h:5671 TLS",
		"amqp+ssl://[fe80::1%25x]:1": "[fe80::1%x]:1 TLS",
		"amqp://u:a,b@h/":            "h:5672 user=u password=a,b",
		"amqp://u:p@a,v:q@b":         "b:5672 user=u password=p@a,v:q",
		"amqp://u:(a=;+%2F)@h":       "h:5672 user=u password=(a=;+/)",
		"amqp://h/%2F":               "h:5672 path=/",
		"amqp://u:p@a:1, b/shop":     "a:1 user=u password=p path=shop | b:5672 user=u password=p path=shop",
		"amqp://u:a,b@a, amqps://b":  "a:5672 user=u password=a,b | b:5671 TLS",
		"failover:amqp://a,amqp://b": "a:5672 | b:5672",
		"Failover://(amqp://u:)@a)":  "a:5672 user=u password=)",

		"failover:(amqp://a?amqp.vhost=v,amqp://b)?jms.clientID=c": "a:5672 name=v id=c | b:5672 id=c",
		"failover:(amqp://a)?failover.nested.amqp.vhost=v":         "a:5672 name=v",
		"failover:(amqp://a)?jms.username=u&jms.password=+%2B=)":   "a:5672 user=u password= +=)",

		"Endpoint=sb://h/;SharedAccessKeyName=app;SharedAccessKey=ab+c/d=": "h:5671 TLS user=app password=ab+c/d=",
		"entitypath=q; endpoint=sb://h;UseDevelopmentEmulator=true;":       "h:5672",
	}
}

func invalidURLs() map[string]string {
	return map[string]string{
		"":                             "want amqp://",
		"u:hunter2@h":                  "want amqp://",
		"tcp://u:hunter2@h":            "AMQP port",
		"amqp://u:hunter2":             "want amqp://",
		"amqp://u:hunter2:5672":        "want amqp://",
		"amqp://h:65536":               "port up to",
		"amqp://a,,b":                  "want amqp://",
		"amqp://u:1/hunter2@h":         "percent-encode",
		"amqp://u:1?hunter2=@h":        "percent-encode",
		"amqp://u:1#hunter2@h":         "percent-encode",
		"amqp://h;password=hunter2":    "want amqp://",
		"amqp://h/&password=hunter2":   "want amqp://",
		"amqp://h?hunter2":             "NAME=VALUE",
		"amqp://h?password=hunter2":    "option password",
		"amqp://h/%ff":                 "UTF-8",
		"amqp://h/a?amqp.vhost=b":      "one virtual host",
		"failover:(amqp://u:hunter2@h": "want failover:(",
		`"amqp://u:hunter2@h"`:         "without quotes",
		"'failover:(amqp://h)'":        "without quotes",
		"(amqp://a,amqp://b)":          "failover:(URL,URL)",
		"amqp://h?failover.randomize=": "remove it",

		"amqp://h?jms.password=hunter2":                  "without a user",
		"amqp://u:p@h?jms.password=hunter2":              "contradicts",
		"amqp://u@h?jms.password=a&hunter2=":             "after the password",
		"amqp://u@h?jms.password=a&amqp.idleTimeout=1":   "option amqp.idleTimeout",
		"amqp://u@h?jms.clientID=a;jms.password=hunter2": "& before",
		"Endpoint=sb://h/;hunter2=":                      "part 2",
		"Endpoint=sb://h/SharedAccessKey=hunter2":        "want Endpoint=",
		"Endpoint=sb://h/;SharedAccessSignature=hunter2": "part 2",

		"failover:(amqp://u@h?heartbeat=1)?jms.password=hunter2":     "option heartbeat",
		"amqp://u@h?jms.password=hunter2&jms.clientID=c&heartbeat=1": "option heartbeat",
		"failover:(amqp://u@h?jms.password=a)?hunter2=)":             "after the password",
		"amqp://u@h/&jms.password=a?hunter2=":                        "after the password",
	}
}

func TestParse(t *testing.T) {
	for text, want := range validURLs() {
		got, err := Parse(text)
		assert.NoError(t, err, text)
		assert.Equal(t, want, describe(got...), text)
	}
}

func TestParseErrors(t *testing.T) {
	for text, want := range invalidURLs() {
		if _, err := Parse(text); assert.ErrorContains(t, err, want, text) {
			assert.NotContains(t, err.Error(), "hunter2", text)
		}
	}
}

// Whatever parses survives being written as a URL, and a plain URL means what it does to go-amqp.
func FuzzParse(f *testing.F) {
	for _, table := range []map[string]string{validURLs(), invalidURLs()} {
		for text := range table {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		all, err := Parse(text)
		require.Equal(t, err != nil, len(all) == 0)
		for _, e := range all {
			again, err := Parse(e.URL())
			require.NoError(t, err, e.URL())
			require.Equal(t, describe(e), describe(again...))
		}
		if u, err := url.Parse(text); err == nil && len(all) == 1 && u.Scheme == "amqp" && u.RawQuery == "" {
			want := Endpoint{Host: strings.TrimSpace(u.Hostname()), Port: cmp.Or(u.Port(), "5672"), VirtualHost: all[0].VirtualHost}
			want.SetUser(u.User)
			require.Equal(t, describe(want), describe(all...))
		}
	})
}

// A password that is not encoded appears in no error, and in nothing printable of an Endpoint.
func FuzzParseHidesPassword(f *testing.F) {
	for _, before := range []string{"", "1/", "1?", "#", "@", ",", ")?", "&", ";", "%", ",//", "1,//"} {
		for _, after := range []string{"", "=", "/", ",//", "=,//"} {
			f.Add(before, after)
		}
	}
	startsOption := regexp.MustCompile(`[&?](jms|amqp|transport|failover|provider)\.`)
	f.Fuzz(func(t *testing.T, before, after string) {
		password := before + "hunter2" + after
		for _, form := range []string{
			"amqp://u:%s@h", "amqp://a,amqp://u:%s@h/v", "failover:(amqp://u:%s@h,amqp://b)?jms.clientID=c",
			"amqp://u@h?jms.password=%s", "failover:(amqp://u@h?jms.password=%s)", "failover:(amqp://u@h)?jms.password=%s",
			"Endpoint=sb://h/;SharedAccessKeyName=u;SharedAccessKey=%s",
		} {
			// A password that spells out a further URL or option cannot be told from one.
			if strings.Contains(password, "://") || startsOption.MatchString(before) {
				password = url.QueryEscape(password)
			}
			all, err := Parse(fmt.Sprintf(form, password))
			require.NotContains(t, fmt.Sprintf("%#v %v", all, err), "hunter2", fmt.Sprintf(form, password))
		}
	})
}

func TestRedirect(t *testing.T) {
	for want, info := range map[string]map[string]any{
		"b:1 TLS path=v":                {"network-host": "b", "port": uint16(1)},
		"[::1]:2 path=v":                {"network-host": "[::1]", "port": "2", "scheme": "amqp"},
		`unsupported scheme "wss"`:      {"network-host": "b", "scheme": "wss"},
		`invalid host "" or port ""`:    nil,
		`invalid host "b\n" or port ""`: {"network-host": "b\n"},
		`invalid host "b" or port "-1"`: {"network-host": "b", "port": -1},
	} {
		if e, err := (Endpoint{Secure: true, VirtualHost: "v"}).Redirect(info); err != nil {
			assert.EqualError(t, err, want)
		} else {
			assert.Equal(t, want, describe(e))
		}
	}
}
