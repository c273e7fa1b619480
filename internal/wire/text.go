package wire

import (
	"encoding/hex"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockproof/lockproof/internal/redact"
)

// Lengths in bytes, chosen so that a request fits in two lines of a terminal.
const (
	maxLine  = 200
	maxPart  = 120 // a statement, a condition or a record
	maxValue = 72  // one of several arguments
	// maxScanned bounds the work for a large value, of which only the beginning is shown.
	maxScanned = 4 << 10
	// idEnds is how many characters are shown at each end of an id. Some ids differ only at their end.
	idEnds = 4
)

var (
	userinfo = regexp.MustCompile(`:\\?/\\?/[^/\s"']*@`) // JSON may escape a slash
	password = regexp.MustCompile(`(?i)((?:password|passwd|secret\w*)\\*["']?\s*[=:]\s*|password\s+e?\B)("[^"]*"?|'(?:[^']|'')*'?|[^\s&,;]+)`)
	// longID matches a UUID, or a word that is too long for a name or a time in nanoseconds.
	longID = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[[:alnum:]]{20,}`)
)

// tidy removes credentials from text, shortens its random ids, and cuts it to limit bytes.
func tidy(s string, limit int) string {
	if strings.Contains(s, "@") {
		s = userinfo.ReplaceAllString(s, "://***@")
	}
	s = cut(s, maxScanned)
	if mentionsCredential(s) {
		s = password.ReplaceAllString(s, "$1***")
	}
	return cut(redact.FromProcess().Abbreviate(s, longID, func(id string) string {
		if !strings.ContainsAny(id, "0123456789") {
			return id
		}
		return abbreviations.abbreviate(id)
	}), limit)
}

// Shorten returns an id as it appears in the text of a request.
func Shorten(id string) string { return line(tidy(id, maxValue)) }

func mentionsCredential(s string) bool {
	s = strings.ToLower(s)
	return strings.Contains(s, "passw") || strings.Contains(s, "secret")
}

// cut returns at most limit bytes of s, and marks an omission. It leaves no part of a secret that could not be masked later.
func cut(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return strings.ToValidUTF8(redact.FromProcess().Slice(s, 0, limit-len("...")), "") + "..."
}

// line returns s as one printable line of bounded length.
func line(s string) string { return lineOf(s, maxLine) }

func lineOf(s string, limit int) string {
	return cut(strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, strings.Join(strings.Fields(cut(s, maxScanned)), " ")), limit)
}

// isText reports whether s is UTF-8 without control characters other than white space.
func isText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) && !unicode.IsSpace(r) })
}

// value shows a key or a value in at most about limit bytes. It is quoted only where its ends would
// be unclear. Binary data is shown in hexadecimal.
func value(s string, limit int) string {
	switch {
	case !isText(s) && len(s) > 2*idEnds:
		return "0x" + abbreviations.abbreviate(hex.EncodeToString([]byte(s[:min(len(s), maxScanned)]+s[len(s)-idEnds:])))
	case !isText(s):
		return "0x" + hex.EncodeToString([]byte(s))
	case s == "" || strings.ContainsFunc(s, unicode.IsSpace) && s[0] != '{':
		return strconv.Quote(tidy(s, limit))
	}
	return tidy(s, limit)
}

// words joins the parts that are not empty.
func words(parts ...string) string {
	return strings.Join(strings.Fields(strings.Join(parts, " ")), " ")
}

// labeled returns label+s, or nothing if s is empty.
func labeled(label, s string) string {
	if s == "" {
		return ""
	}
	return label + s
}
