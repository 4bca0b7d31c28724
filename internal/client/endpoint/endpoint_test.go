package endpoint

import (
	"cmp"
	"fmt"
	"net/url"
	"os/exec"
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
		for _, f := range [][2]string{{"user", e.User().Username()}, {"password", password}, {"path", e.VirtualHost}, {"name", e.HostName}, {"id", e.ClientID}, {"sasl", strings.Join(e.Mechanisms, "+")}} {
			if f[1] != "" {
				line += " " + f[0] + "=" + f[1]
			}
		}
		if e.IdleTimeout != 0 {
			line += " idle=" + e.IdleTimeout.String()
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, " | ")
}

func validURLs() map[string]string {
	return map[string]string{
		"amqp://h":                   "h:5672",
		"amqp://h:/?":                "h:5672",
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

		"amqp://u@h?jms.password=a%3Bx%3A%2F%2Fy": "h:5672 user=u password=a;x://y",

		"amqp://amqp":           "amqp:5672",
		"amqp://amqp:/v":        "amqp:5672 path=v",
		"amqp://a,amqp/v":       "a:5672 path=v | amqp:5672 path=v",
		"amqp://a ,\n amqp:1/v": "a:5672 path=v | amqp:1 path=v",

		"failover:(amqp://a?amqp.vhost=v,amqp://b)?jms.clientID=c": "a:5672 name=v id=c | b:5672 id=c",
		"failover:(amqp://a)?failover.nested.amqp.vhost=v":         "a:5672 name=v",
		"failover:(amqp://a)?jms.username=u&jms.password=+%2B=)":   "a:5672 user=u password= +=)",

		"amqp://h?amqp.saslMechanisms=":                 "h:5672",
		"amqp://a?amqp.saslMechanisms=A-1,+B,amqp://b":  "a:5672 sasl=A-1+B | b:5672",
		"failover:(amqp://a)?amqp.saslMechanisms=PLAIN": "a:5672 sasl=PLAIN",
		"amqp://h/amqp%3A%2F%2Fb":                       "h:5672 path=amqp://b",

		"amqp://a:5672/;amqp://b:5672/":           "a:5672 | b:5672",
		"amqp://a/ amqp://b/\r\n\tAMQPS://c":      "a:5672 | b:5672 | c:5671 TLS",
		"amqp://a/v | amqp://b/\u00a0amqp://c":    "a:5672 path=v | b:5672 | c:5672",
		"failover:(amqp://a/;amqp://u:p;q@b)":     "a:5672 | b:5672 user=u password=p;q",
		"amqp://a?jms.clientID=c amqp://b":        "a:5672 id=c | b:5672",
		"amqp://a/;\n\ufeffamqp://b/":             "a:5672 | b:5672",
		"amqp://h/a;b%20c|":                       "h:5672 path=a;b c|",
		"amqp://u:it's@h/v\r\n":                   "h:5672 user=u password=it's path=v",
		"\ufeffamqp://h":                          "h:5672",
		"\u200b failover:(amqp://h)":              "h:5672",
		"\ufeffEndpoint=sb://h/":                  "h:5671 TLS",
		"amqp://h?amqp.idleTimeout=120000":        "h:5672 idle=2m0s",
		"amqp://h?amqp.idleTimeout=0":             "h:5672 idle=-1ms",
		"amqp://h:1?jms.username=me@corp.example": "h:1 user=me@corp.example",
		"amqp://h?jms.password=":                  "h:5672",

		"failover:(amqp://a)?failover.maxReconnectAttempts=-1&failover.randomize=false": "a:5672",
		"failover:(amqp://u@a)?jms.password=p@q&randomize=False":                        "a:5672 user=u password=p@q",
		"failover:(amqps://a)?failover.nested.transport.verifyHost=true":                "a:5671 TLS",

		"Endpoint=sb://h/;SharedAccessKeyName=app;SharedAccessKey=ab+c/d=": "h:5671 TLS user=app password=ab+c/d=",
		"entitypath=q; endpoint=sb://h;UseDevelopmentEmulator=true;":       "h:5672",
	}
}

func invalidURLs() map[string]string {
	return map[string]string{
		"":                       "is empty",
		"u:hunter2@h":            "does not start with a scheme",
		"tcp://u:hunter2@h":      "AMQP port",
		"amqp://u:hunter2":       "invalid host or port",
		"amqp://u:hunter2:5672":  "invalid host or port",
		"amqp://h:65536":         "port up to",
		"amqp://a,,b":            "remove the comma",
		"amqp://u:1/hunter2@h":   "percent-encode",
		"amqp://u:1?hunter2=@h":  "percent-encode",
		"amqp://u:1#hunter2@h":   "percent-encode",
		"amqp://a/\\\namqp://b/": "backslash",
		"amqp://u@a?jms.password=hunter2,\\\n amqp://b":    "backslash",
		"amqp://u@a?jms.password=hunter2,\\\t\r\namqp://b": "backslash",
		"amqp://h;password=hunter2":                        "invalid host or port",
		"amqp://h/&password=hunter2":                       "in its virtual host",
		"amqp://h?hunter2":                                 "NAME=VALUE",
		"amqp://h?password=hunter2":                        "option password",
		"amqp://h/%ff":                                     "UTF-8",
		"amqp://h/a?amqp.vhost=b":                          "one virtual host",
		"failover:(amqp://u:hunter2@h":                     "want failover:(",
		`"amqp://u:hunter2@h"`:                             "text before its scheme",
		"'failover:(amqp://h)'":                            "text before its scheme",
		"(amqp://a,amqp://b)":                              "text before its scheme",
		"amqp://h?failover.randomize=":                     "remove it",

		"amqp://a/amqp://b":                    "commas between",
		"amqp://a/AMQPS://b:1":                 "commas between",
		"amqp://amqp://b":                      "commas between",
		"amqp://h?amqp.saslMechanisms=hunter2": "upper case",

		"amqp://a/;tcp://b":                 "AMQP port",
		"amqp://a/ & amqp://b":              "invisible character",
		"\u201camqp://u:hunter2@h\u201d":    "text before its scheme",
		"\u00abamqp://h\u00bb":              "text before its scheme",
		"`amqp://h`":                        "text before its scheme",
		"<amqp://h>":                        "text before its scheme",
		`amqp\://u\:hunter2@h\:5672`:        "backslash",
		`amqp://h\:5672`:                    "backslash",
		`amqp:\/\/h`:                        "backslash",
		`amqp://h?jms.clientID\=c`:          "backslash",
		`Endpoint\=sb\://h/`:                "backslash",
		"amqp://a,\\\n amqp://b":            "backslash",
		"amqp://h\u200b":                    "invisible character",
		"\xff\xfe/\x00/\x00h\x00":           "UTF-16",
		"amqp%3A%2F%2Fu%3Ahunter2%40h":      "does not start with a scheme",
		"broker.url=amqp://u:hunter2@h":     "text before its scheme",
		"URL=amqp://u:hunter2@h":            "text before its scheme",
		"amqp://h?randomize=true":           "only false",
		"amqp://h?transport.trustAll=true":  "only false",
		"amqp://h?amqp.idleTimeout=30s":     "milliseconds",
		"amqp://h?jms.clientID=hunter2@h":   "percent-encode",
		"amqp://h?jms.username=u:hunter2@h": "percent-encode",

		"amqp://h?jms.clientID=c&amp;amqp.vhost=v":           "want ",
		"amqp://u:1?jms.username=hunter2@h:5672":             "percent-encode",
		"amqp://u:1?hunter2=&jms.username=a@h":               "percent-encode",
		"amqp://u@h?jms.password=a&randomize=false&hunter2=": "after the password",

		"amqp:/u:hunter2@h":                "does not start with a scheme",
		"AMQPS:u:hunter2@h\r\n":            "does not start with a scheme",
		"amqp//u:hunter2@h":                "does not start with a scheme",
		"amqp+ssl:///u:hunter2@h":          "two slashes",
		"failover:(amqp:/u:hunter2@h)":     "does not start with a scheme",
		"amqp://a,amqp:/u:hunter2@b":       "two slashes",
		"amqp://u:hunter2@h\r:1":           "invisible character",
		"amqp://u:hunter2\r@h":             "invisible character",
		"amqp://u\t:hunter2@h":             "invisible character",
		"amqp://a\namqp://u:hunter2\r\n@b": "invisible character",
		"Endpoint=sb://h\r/":               "want Endpoint=",
		"amqp://a\namqp://b:x\r\n":         "invalid host or port",

		"//u:hunter2@h":                                 "does not start with a scheme",
		"h:5672":                                        "does not start with a scheme",
		"export URL=amqp://u:hunter2@h":                 "text before its scheme",
		"url: amqp://u:hunter2@h":                       "text before its scheme",
		"URL=failover:(amqp://u:hunter2@h)":             "text before its scheme",
		"URL=Endpoint=sb://h/;SharedAccessKey=hunter2":  "text before its scheme",
		`"Endpoint=sb://h/;SharedAccessKey=hunter2"`:    "text before its scheme",
		"ENDPOINT=amqp://u:hunter2@h":                   "nothing before its scheme",
		`amqp://u:hunter2@h"`:                           "quote",
		`amqp://u:hunter2@h/shop"`:                      "quote",
		"amqp://u:hunter2 x@h":                          "white space",
		"amqp://u:hunter2@h/shop\u200b":                 "invisible character",
		"amqp://u:hunter2@h/shop\nsecond line":          "line break",
		"failover:(amqp://u@h)?jms.password=hunter2\nx": "line break",
		"amqp://u@a?jms.password=hunter2 or amqp://b":   "white space",
		"amqp://u:hunter2%@h":                           "in its user or password",
		"amqp://u:hunter2^é@h":                          "in its user or password",
		"amqp://u@h?jms.password=hunter2#":              "percent-encode",
		"amqp://a/;amqp://b/;":                          "ends with a separator",
		"amqp://u@a?jms.password=hunter2;;amqp://b":     "ends with a separator",
		"amqp://a|amqp://u@b?jms.password=hunter2|":     "ends with a separator",

		"amqp://u@h?jms.password=hunter2;x://y":    "percent-encode",
		"amqp://h?jms.clientID=a|x://y":            "percent-encode",
		"amqp://a,amqp:/b":                         "two slashes",
		"amqp://a,amqp//b":                         "two slashes",
		"amqp://a, AMQPS:/b":                       "two slashes",
		"amqp://a/;amqp:/b":                        "two slashes",
		"amqp://a?jms.clientID=c,amqp//b":          "two slashes",
		"amqp://u@h?jms.password=hunter2,\nb":      "line break",
		"amqp://u@h?jms.password=hunter2, b":       "white space",
		"failover:(amqp://u@h)?jms.password=a,\nb": "line break",
		"amqp://a,b /v":                            "white space",
		"amqp://h/v\x01":                           "invisible character",
		"amqp://h?jms.clientID=c\x7f":              "invisible character",
		"amqp://h:5672,":                           "remove the comma",
		"amqp://u:hunter2@":                        "invalid host or port",

		"amqp://h?jms.password=hunter2":                  "without a user",
		"amqp://u:p@h?jms.password=hunter2":              "contradicts",
		"amqp://u@h?jms.password=a&hunter2=":             "after the password",
		"amqp://u@h?jms.password=a&amqp.drainTimeout=1":  "option amqp.drainTimeout",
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
	for _, before := range []string{"", "1/", "1?", "#", "@", ",", ")?", "&", ";", "%", ",//", "1,//", "1;", "1 ", "1;//", "@&", "&randomize=false&"} {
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

// A program that imports the library pays nothing for regular expressions, in size or at its start.
func TestLibraryDoesNotLinkRegexp(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "../../..").Output()
	require.NoError(t, err)
	require.Contains(t, string(out), "internal/client/endpoint")
	require.NotContains(t, strings.Fields(string(out)), "regexp")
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

func TestBackupInheritsMechanisms(t *testing.T) {
	all, err := Parse("amqp://u:p@a?amqp.saslMechanisms=SCRAM-SHA-256,amqp://b,amqp://c?amqp.saslMechanisms=PLAIN")
	require.NoError(t, err)
	all[1].Inherit(all[0])
	all[2].Inherit(all[0])
	require.Equal(t, "b:5672 user=u password=p sasl=SCRAM-SHA-256 | c:5672 user=u password=p sasl=PLAIN", describe(all[1:]...))
}
