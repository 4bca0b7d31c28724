package main

import (
	"io"
	"regexp"
	"slices"
	"strings"
)

// A redactor hides passwords, as errors repeat an argument that is in the wrong place.
//
// If an error quotes a misplaced argument, it hides the password in a URL, in USER:PASSWORD@HOST, or in a setting such as
// --password=… or password: ….
type redactor struct {
	io.Writer
	rules []redaction
}

// A redaction replaces what a pattern matches.
type redaction struct {
	pattern *regexp.Regexp
	with    string
}

const (
	urlUser    = `(//[^\s:/\[]*:)`
	secretName = `(?:password|SharedAccessKey|SharedAccessSignature)\s*=`
	// secretOption matches such a name in a URL or connection string, but not in a selector.
	secretOption = `(?:[?&;]\s*[\w.]*|//\S*?|jms\.)` + secretName + `|SharedAccess(?:Key|Signature)=`
	// secretWord ends the name of a flag, a variable or a property that holds a secret.
	secretWord = `(?:pass(?:word|wd|phrase)?|pwd|secret|token|SharedAccess(?:Key|Signature))`
)

var (
	// An option has no certain end, so it hides the rest of its line, and any password before a host too.
	inURLs = []redaction{
		{regexp.MustCompile(`(?i)` + urlUser + `.*` + secretName + `.*|(` + secretOption + `).*`), "${1}${2}xxxxx"},
		{regexp.MustCompile(urlUser + `.*@`), "${1}xxxxx@"},
		{regexp.MustCompile(urlUser + `.*"…`), `${1}xxxxx"…`}, // errors cut a long argument, perhaps before its @
	}
	inSettings = redaction{regexp.MustCompile(`(?i)(` + secretWord + `\s*=).*`), "${1}xxxxx"}

	userInURL  = regexp.MustCompile(`://[^\s"']*@|://[\w.-]*:`) // a login or host such as "token" is no key
	secretFlag = regexp.MustCompile(`(?i)^-[\w.-]*` + secretWord + `$`)
	// bareLogin matches USER:PASSWORD@HOST without a scheme, innerLogin the same inside other text, and
	// secretKey a setting of YAML or JSON. The group is the text before the secret.
	bareLogin  = regexp.MustCompile(`(?s)^[^:]*?((?:\w+|[[:graph:]])?:)[^ \n].*@`)
	innerLogin = regexp.MustCompile(`(\w+:)[^\s"]+@`)
	secretKey  = regexp.MustCompile(`(?i)(` + secretWord + `)['"]?\s*:`)

	// notSelector matches one word, a login, and a setting whose name is that of a flag, a property or a variable.
	notSelector = regexp.MustCompile(`^\S*$|^\s*(?:export\s|\w*[.-][\w.-]*\s*=|[A-Z\d]+_[A-Z\d_]+=|[\w.@/-]*:|\{)`)
)

// newRedactor returns a redactor for the errors of a command line. It looks for a secret after a colon only with a
// user or key from there, as brokers' errors have colons and @ too.
func newRedactor(w io.Writer, args []string) redactor {
	var afterColon []redaction
	hide := func(kept, rest string) {
		afterColon = append(afterColon, redaction{regexp.MustCompile(`(` + kept + `)` + rest), "${1}xxxxx"})
	}
	for _, arg := range args {
		beforeURL, _, _ := strings.Cut(arg, "://")
		for _, m := range append(innerLogin.FindAllStringSubmatch(beforeURL, -1), bareLogin.FindAllStringSubmatch(beforeURL, 1)...) {
			hide(regexp.QuoteMeta(m[1]), `[^ \n].*`)
		}
		for _, m := range secretKey.FindAllStringSubmatch(userInURL.ReplaceAllString(arg, "://"), -1) {
			hide(m[1]+`\\?['"]?\s*:`, `.*`)
		}
	}
	return redactor{w, slices.Concat(afterColon, inURLs, []redaction{inSettings})}
}

func (r redactor) Write(b []byte) (int, error) {
	hidden := b
	for _, rule := range r.rules {
		hidden = rule.pattern.ReplaceAll(hidden, []byte(rule.with))
	}
	if _, err := r.Writer.Write(hidden); err != nil {
		return 0, err
	}
	return len(b), nil
}

// A constantError repeats nothing of the command line. It is printed without redaction, which would take advice
// such as "amqp://[USER:PASSWORD@]HOST" for a password and hide it.
type constantError string

func (e constantError) Error() string { return string(e) }

// about returns streams for printing err.
func (s streams) about(err error) streams {
	_, constant := err.(constantError) // not errors.As: an error that wraps one can add a secret
	r, redacts := s.stderr.(redactor)
	if constant && redacts {
		s.stderr = r.Writer
	}
	return s
}

// aboutSelector returns streams for an error that repeats a selector, in which "resetPassword = TRUE" is no secret.
func (s streams) aboutSelector(text string) streams {
	if r, ok := s.stderr.(redactor); ok && !notSelector.MatchString(text) {
		s.stderr = redactor{r.Writer, inURLs}
	}
	return s
}
