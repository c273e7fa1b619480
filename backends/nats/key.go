package nats

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/lockproof/lockproof/lock"
)

// maxEncodedKey limits an encoded key, in bytes. By default a server accepts 4096
// bytes for a protocol line, which holds two subjects.
const maxEncodedKey = 1024

// encodeKey maps a key to a unique, valid NATS key. Letters, digits, "-", "_", "/"
// and interior dots are unchanged; every other byte becomes "=" and two hexadecimal
// digits. For example, "team/report" is unchanged and "a b" becomes "a=20b".
//
// A dot separates tokens for wildcards and permissions, so it is escaped if it is
// first, last or follows another dot.
func encodeKey(key string) (string, error) {
	if key == "" {
		return "", fmt.Errorf("%w: the key is empty", lock.ErrRefused)
	}
	var b strings.Builder
	b.Grow(len(key))
	for i := range len(key) {
		c := key[i]
		if unreserved(c) || c == '.' && i > 0 && i < len(key)-1 && key[i-1] != '.' {
			b.WriteByte(c)
			continue
		}
		fmt.Fprintf(&b, "=%02X", c)
	}
	if b.Len() > maxEncodedKey {
		return "", fmt.Errorf("%w: the key takes %d bytes once encoded, more than %d", lock.ErrRefused, b.Len(), maxEncodedKey)
	}
	return b.String(), nil
}

// decodeKey is the inverse of encodeKey. It reports false for a name that encodeKey
// cannot produce, which another application must have written.
func decodeKey(name string) (key string, ok bool) {
	key, err := url.PathUnescape(strings.ReplaceAll(name, "=", "%"))
	if err != nil {
		return "", false
	}
	again, err := encodeKey(key)
	return key, err == nil && again == name
}

// unreserved reports whether c never needs escaping.
func unreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_' || c == '/'
}
