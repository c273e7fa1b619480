package nats

import (
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/lock"
)

// maxEncodedKey limits an encoded key, in bytes. By default a server accepts 4096
// bytes for a protocol line, which holds two subjects.
const maxEncodedKey = 1024

const hexDigits = "0123456789ABCDEF"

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
		b.WriteByte('=')
		b.WriteByte(hexDigits[c>>4])
		b.WriteByte(hexDigits[c&0xF])
	}
	if b.Len() > maxEncodedKey {
		return "", fmt.Errorf("%w: the key takes %d bytes once encoded, more than %d", lock.ErrRefused, b.Len(), maxEncodedKey)
	}
	return b.String(), nil
}

// decodeKey is the inverse of encodeKey. It reports false for a name that encodeKey
// cannot produce, which another application must have written.
func decodeKey(name string) (key string, ok bool) {
	var b strings.Builder
	for i := 0; i < len(name); i++ {
		if name[i] != '=' {
			b.WriteByte(name[i])
			continue
		}
		if i+2 >= len(name) {
			return "", false
		}
		high, low := strings.IndexByte(hexDigits, name[i+1]), strings.IndexByte(hexDigits, name[i+2])
		if high < 0 || low < 0 {
			return "", false
		}
		b.WriteByte(byte(high<<4 | low))
		i += 2
	}
	again, err := encodeKey(b.String())
	return b.String(), err == nil && again == name
}

// unreserved reports whether c never needs escaping.
func unreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_' || c == '/'
}
