// Package redact removes passwords and tokens from error messages and server
// descriptions before they are printed or recorded.
//
// It masks text that has the form of a credential, such as the password in a URL.
// That alone is not enough: a client library that fails to parse a URL quotes pieces
// of it as a host, a port or a path. So it also masks the secrets that the process was
// given, in whole and in pieces, wherever they appear.
//
// Code that shortens text must do so with [Redactor.Slice] or [Redactor.Abbreviate], or mask
// the text first, because the remains of a secret cannot be recognized later.
package redact

import (
	"encoding/json"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Mask replaces a secret, as in url.URL.Redacted.
const Mask = "xxxxx"

// tokenSchemes are the URL schemes in which a user name without a password is a token.
const tokenSchemes = `(?:nats|tls|wss?|https?|rediss?)://`

// secretKey matches the name of a parameter whose value is secret.
const secretKey = `(?:password|passwd|secret|(?:access|auth|session)_token)`

// In each of these, the first group is the secret.
var (
	urlPassword = regexp.MustCompile(`://[^\s:/@]*:([^\s@]+(?:@[^\s,@]*)*)@`)
	urlToken    = regexp.MustCompile(`(?i)\b` + tokenSchemes + `([^\s:/@]+)@`)
	parameter   = regexp.MustCompile(`(?i)(?:` + secretKey + `\s*=\s*|--` + secretKey + `\s+|AWS_SESSION_TOKEN:)('(?:\\.|[^'])*'?|"[^"]*"|(?:\\.|\S)+)`)
	// net/url quotes the three bytes at a stray percent sign.
	badEscape = regexp.MustCompile(`invalid URL escape "((?:\\.|[^"])+)"`)
	// A key that was given in place of the name of its file.
	armored  = regexp.MustCompile(`(?s)-----BEGIN [A-Z ]+-----(.+)-----END`)
	nkeySeed = regexp.MustCompile(`\b(S[OAU][A-Z2-7]{56})\b`)
	// What Abbreviate leaves of a secret.
	aliased = regexp.MustCompile(`(` + Mask + `~[0-9a-f]{4})`)
)

var (
	secretVariable = regexp.MustCompile(`(PASSWORD|PASSWD|_PASS|_PWD|CLI_AUTH|(^|_)(SECRET|TOKEN)|(SECRET|SECRET_ACCESS|API|PRIVATE)_?KEY(_BASE)?)$`)
	// randomKey matches a value that looks generated. Other keys, such as that of a lock, must stay readable.
	randomKey = regexp.MustCompile(`^[\w+/=-]{16,}$`)
	// argumentName matches a flag or a variable up to its value, and argumentValue that.
	argumentName    = regexp.MustCompile(`([\w.-]+)(=| +)`)
	argumentValue   = regexp.MustCompile(`^(?:"([^"]*)"|'([^']*)'|([^\s;&|'"]+))`)
	addressVariable = regexp.MustCompile(`_(URL|URI|DSN|ENDPOINTS?)$`)
	scheme          = regexp.MustCompile(`^\s*[A-Za-z][A-Za-z0-9+.-]*://`)
	tokenScheme     = regexp.MustCompile(`(?i)` + tokenSchemes)
	words           = regexp.MustCompile(`%[[:xdigit:]]{2}|([[:alnum:]]+)`)
	// badPort matches a host and a colon, followed by something other than a port.
	badPort = regexp.MustCompile(`^[^:/?#\[]*:(\d*[^\d,/?#\s].*)`)
	// strayWords matches the words after a secret parameter that are not parameters.
	strayWords = regexp.MustCompile(`(?i)` + secretKey + `\s*=\s*\S+\s([^=]*?)(?:\S+\s*=|$)`)
	nextURL    = regexp.MustCompile(`(?i),\s*` + tokenSchemes)
)

// Redactor masks secrets in text. The zero value masks only what has the form of a
// credential. It is safe for concurrent use.
type Redactor struct {
	mu    sync.RWMutex
	whole map[string]bool // the secrets that are recognized only as a whole
	parts map[string]bool // every run of partSize bytes in the other secrets
}

// partSize is the length from which a part of a secret is masked by itself. That finds a secret which a
// program has wrapped, cut or escaped in its own way. Shorter parts, such as "postgres", occur by chance.
const partSize = 12

// New returns a Redactor for the secrets in environment variables, given as
// NAME=VALUE, and in the value of --server among command-line arguments.
func New(environ, args []string) *Redactor {
	r := new(Redactor)
	r.AddVariables(environ)
	r.addArguments(args)
	return r
}

// asVariable returns the name of a flag or a variable in the form of API_KEY.
func asVariable(name string) string {
	return strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(name))
}

// isSecret reports whether the value of a flag or a variable is a secret as a whole.
func isSecret(name, value string) bool {
	name = asVariable(name)
	if strings.HasSuffix(name, "_KEY") && randomKey.MatchString(value) && strings.ContainsAny(value, "0123456789") {
		return true
	}
	return secretVariable.MatchString(name)
}

// AddVariables adds the secrets in environment variables, given as NAME=VALUE.
func (r *Redactor) AddVariables(environ []string) {
	env := map[string]string{}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
		switch {
		case name == "LOCKPROOF_TOKEN": // a fencing token
		case isSecret(name, value), strings.HasSuffix(name, "KUBECONFIG") && strings.Contains(value, "\n"): // the file, not its name
			r.Add(value)
		case addressVariable.MatchString(asVariable(name)):
			r.addAddress(value)
		}
	}
	if env["NATS_PASSWORD"] == "" {
		r.Add(env["NATS_USER"]) // a token
	}
	_, password, _ := strings.Cut(env["ETCDCTL_USER"], ":")
	r.Add(password)
}

func (r *Redactor) addArguments(args []string) {
	for i, arg := range args {
		if address, ok := strings.CutPrefix(arg, "--server="); ok || i > 0 && args[i-1] == "--server" {
			r.addAddress(address)
		}
	}
}

// AddCommand adds the secrets in another program's command line, with a shell's quotes: passwords in URLs, bearer
// tokens, and the values of flags and variables whose names suggest one, such as --api-key.
func (r *Redactor) AddCommand(line string) {
	for _, m := range argumentName.FindAllStringSubmatchIndex(line, -1) {
		name, match := line[m[2]:m[3]], argumentValue.FindStringSubmatch(line[m[1]:])
		if len(match) < 4 || strings.HasPrefix(match[3], "--") {
			continue
		}
		value := match[1] + match[2] + match[3]
		isArgument := line[m[4]] == '=' || name[0] == '-'
		isAuthScheme := name == "Bearer" || name == "Basic"
		if isAuthScheme || isArgument && isSecret(name, value) {
			r.Add(value)
		}
	}
	for _, password := range urlPassword.FindAllStringSubmatch(line, -1) {
		r.Add(password[1])
	}
}

// process has the secrets of this process, and the environment that was last added to them.
var process struct {
	sync.Mutex
	secrets Redactor
	environ []string
}

// FromProcess returns the one Redactor of this process. It has the secrets in the environment and the
// arguments, and those that any caller has added. It never forgets one.
func FromProcess() *Redactor {
	process.Lock()
	defer process.Unlock()
	if environ := os.Environ(); process.environ == nil || !slices.Equal(environ, process.environ) {
		process.environ = environ
		process.secrets.AddVariables(environ)
		process.secrets.addArguments(os.Args)
	}
	return &process.secrets
}

// String is short for FromProcess().String(text).
func String(text string) string { return FromProcess().String(text) }

// HasCredential reports whether text contains something in the form of a credential.
func HasCredential(text string) bool { return new(Redactor).String(text) != text }

// Add adds a secret, along with its lines and its escaped forms. It ignores "".
func (r *Redactor) Add(secret string) {
	if secret == "" {
		return
	}
	// A variable may name the file that has the secret. Other paths begin like that one.
	_, err := os.Stat(secret)
	isFile := err == nil
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.whole == nil {
		r.whole, r.parts = map[string]bool{}, map[string]bool{}
	}
	for _, form := range forms(secret) {
		if len(form) < partSize || isFile {
			r.whole[form] = true
			continue
		}
		for i := range len(form) - partSize + 1 {
			r.parts[form[i:i+partSize]] = true
		}
	}
}

// forms returns the ways in which a secret, or one of its lines, is commonly written.
func forms(secret string) []string {
	const minLine = 4 // a shorter line is punctuation, such as the brace of a JSON object
	unquoted := func(s string) string { return s[1 : len(s)-1] }
	inJSON, _ := json.Marshal(secret) // a string cannot fail
	all := []string{
		secret, unquoted(string(inJSON)), unquoted(strconv.QuoteToASCII(secret)), url.QueryEscape(secret), url.User(secret).String(),
		strings.ReplaceAll(secret, "'", "''"), strings.ReplaceAll(secret, "/", `\/`), strings.Join(strings.Fields(secret), " "),
	}
	for line := range strings.Lines(secret) {
		line = strings.TrimSpace(line)
		if len(line) >= minLine {
			all = append(all, line)
		}
	}
	for _, form := range all { // an error or a request log may quote any of them
		all = append(all, unquoted(strconv.Quote(form)))
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(form string) bool { return form == "" })
}

// addAddress adds the secrets in a URL, a list of URLs or a connection string. It
// does not use net/url, because malformed addresses are the ones that get quoted.
func (r *Redactor) addAddress(address string) {
	for _, match := range parameter.FindAllStringSubmatch(address, -1) {
		r.addPieces(match[1])
	}
	for _, match := range strayWords.FindAllStringSubmatch(address, -1) {
		r.addPieces(strings.TrimSpace(match[1])) // the rest of a password that lacks quotes
	}
	prefix := scheme.FindString(address)
	takesToken := prefix == "" || tokenScheme.MatchString(prefix)
	for _, rest := range nextURL.Split(address[len(prefix):], -1) {
		userinfo := rest[:max(0, strings.LastIndexByte(rest, '@'))]
		user, password, hasPassword := strings.Cut(userinfo, ":")
		switch port := badPort.FindStringSubmatch(rest); {
		case prefix != "" && userinfo == "" && port != nil: // user:password, and the @ is missing
			r.addPieces(port[1])
		case takesToken && (!hasPassword || strings.Contains(user, "@")):
			r.addPieces(userinfo)
		case password != user: // masking the user name would give such a password away
			r.addPieces(password)
		}
	}
}

// addPieces adds a secret from an address, and the pieces into which a parser may
// split it.
func (r *Redactor) addPieces(secret string) {
	isDelimiter := func(c rune) bool { return c <= ' ' || strings.ContainsRune(`:/?#[]@,;&=+'"\`, c) }
	for _, piece := range append(strings.FieldsFunc(secret, isDelimiter), secret) {
		r.Add(piece)
		r.Add(strings.ToLower(piece)) // as a scheme, host or option name
		if decoded, err := url.PathUnescape(piece); err == nil {
			r.Add(decoded)
		}
	}
	// Letters and digits survive any other way of splitting and escaping.
	for _, word := range words.FindAllStringSubmatch(secret, -1) {
		if len(word[1]) >= minEmbedded {
			r.Add(word[1])
		}
	}
}

// minEmbedded is the length from which a secret is masked even inside a longer word.
// Shorter ones, such as "test" or "local", occur there by chance.
const minEmbedded = 8

// String returns text with each secret replaced by Mask.
func (r *Redactor) String(text string) string {
	return replace(text, r.find(text), func(_, _ int) string { return Mask })
}

// find reports for each byte of text whether it belongs to a secret. Secrets may overlap, so all must be
// found before any is replaced.
func (r *Redactor) find(text string) []bool {
	hidden := make([]bool, len(text))
	hide := func(from, to int) {
		for i := from; i < to; i++ {
			hidden[i] = true
		}
	}
	for _, pattern := range patternsFor(text) {
		for _, match := range pattern.FindAllStringSubmatchIndex(text, -1) {
			hide(match[2], match[3])
		}
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	for from := range len(text) - partSize + 1 {
		if r.parts[text[from:from+partSize]] {
			hide(from, from+partSize)
		}
	}
	for secret := range r.whole {
		for from := index(text, secret, 0); from >= 0; from = index(text, secret, from+1) {
			to := from + len(secret)
			isWord := !insideWord(text, from) && !insideWord(text, to)
			if isWord || len(secret) >= minEmbedded {
				hide(from, to)
			}
		}
	}
	return hidden
}

// patternsFor returns the patterns of credentials, without the slow ones that cannot match text. A proxy
// waits for them at each long request.
func patternsFor(text string) []*regexp.Regexp {
	patterns := []*regexp.Regexp{urlPassword, badEscape, armored, aliased}
	if strings.Contains(text, "SO") || strings.Contains(text, "SA") || strings.Contains(text, "SU") {
		patterns = append(patterns, nkeySeed)
	}
	if strings.Contains(text, "@") {
		patterns = append(patterns, urlToken)
	}
	lower := strings.ToLower(text)
	if strings.Contains(lower, "passw") || strings.Contains(lower, "secret") || strings.Contains(lower, "_token") {
		patterns = append(patterns, parameter)
	}
	return patterns
}

// index returns the offset of the first instance of s in text at or after from, or -1.
func index(text, s string, from int) int {
	if i := strings.Index(text[from:], s); i >= 0 {
		return from + i
	}
	return -1
}

// replace returns text with each run of hidden bytes replaced by the result of mask.
func replace(text string, hidden []bool, mask func(from, to int) string) string {
	var b strings.Builder
	for from, to := 0, 0; from < len(text); from = to {
		for to < len(text) && hidden[to] == hidden[from] {
			to++
		}
		if hidden[from] {
			b.WriteString(mask(from, to))
		} else {
			b.WriteString(text[from:to])
		}
	}
	return b.String()
}

// insideWord reports whether there is a letter or digit on both sides of offset i.
func insideWord(text string, i int) bool {
	return i > 0 && i < len(text) && isAlphanumeric(text[i-1]) && isAlphanumeric(text[i])
}

func isAlphanumeric(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

// Error returns an error that wraps err and has a redacted message, or nil if err is nil.
func (r *Redactor) Error(err error) error {
	if err == nil {
		return nil
	}
	return &redactedError{r.String(err.Error()), err}
}

type redactedError struct {
	message string
	cause   error
}

func (e *redactedError) Error() string { return e.message }
func (e *redactedError) Unwrap() error { return e.cause }
