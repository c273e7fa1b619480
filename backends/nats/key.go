package nats

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/lockproof/lockproof/backends/internal/outcome"
)

// maxKey limits a key, in bytes. Encoded, it may take three times as many. By default a server
// accepts 4096 bytes for a protocol line, which also holds an inbox and the bucket's name, twice.
const maxKey = 1024

// emptyToken stands for an empty part of a key, which a subject must not have.
const emptyToken = "="

// encodeKey maps a key to a unique, valid NATS key. Each slash becomes a dot, which separates
// the tokens of a subject, so that a wildcard selects a directory. Letters, digits, "-" and
// "_" are unchanged; every other byte becomes "=" and two hexadecimal digits. For example,
// "team/report" becomes "team.report" and "a.b" becomes "a=2Eb".
func encodeKey(key string) (string, error) {
	if err := outcome.CheckKey(key, maxKey); err != nil {
		return "", err
	}
	var b strings.Builder
	b.Grow(len(key))
	for token := range strings.SplitSeq(key, "/") {
		if b.Len() > 0 {
			b.WriteByte('.')
		}
		if token == "" {
			b.WriteString(emptyToken)
		}
		for _, c := range []byte(token) {
			if unreserved(c) {
				b.WriteByte(c)
			} else {
				fmt.Fprintf(&b, "=%02X", c)
			}
		}
	}
	return b.String(), nil
}

// decodeKey is the inverse of encodeKey. It reports false for a name that encodeKey
// cannot produce, which another application must have written.
func decodeKey(name string) (key string, ok bool) {
	tokens := strings.Split(name, ".")
	for i, token := range tokens {
		if token == emptyToken {
			tokens[i] = ""
		}
	}
	key, err := url.PathUnescape(strings.ReplaceAll(strings.Join(tokens, "/"), "=", "%"))
	if err != nil {
		return "", false
	}
	again, err := encodeKey(key)
	return key, err == nil && again == name
}

// unreserved reports whether c never needs escaping.
func unreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_'
}
