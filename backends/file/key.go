package file

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

const (
	recordSuffix = ".record"
	lockName     = ".lockproof-lock"
	floorName    = ".lockproof-floor"
	tempPrefix   = ".lockproof-temp-"

	// maxPlain is the length of the longest encoded key that is used as a file name
	// in full. With the suffix that is 143 bytes, the lowest limit of any common file
	// system (eCryptfs); most allow 255.
	maxPlain = 143 - len(recordSuffix)
	// readablePrefix is how much of a longer name is kept.
	readablePrefix = 60
)

const hexDigits = "0123456789abcdef"

// fileName maps a key to a unique file name. Lower-case letters, digits, "-", "_"
// and any dot but a leading one are unchanged; every other byte becomes "=" and two
// hexadecimal digits. For example, "team.report" becomes team.report.record and
// "team/A" becomes team=2f=41.record. Upper-case letters are escaped because some
// file systems are case-insensitive.
//
// A name that is too long is truncated and ends in "~" and the SHA-256 of the key.
// The record holds the full key, so even a hash collision is detected.
func fileName(key string) string {
	var b strings.Builder
	b.Grow(len(key) + len(recordSuffix))
	for i := range len(key) {
		c := key[i]
		if unreserved(c) || c == '.' && i > 0 {
			b.WriteByte(c)
			continue
		}
		b.WriteByte('=')
		b.WriteByte(hexDigits[c>>4])
		b.WriteByte(hexDigits[c&0xf])
	}
	name := b.String()
	if len(name) > maxPlain {
		sum := sha256.Sum256([]byte(key))
		name = name[:readablePrefix] + "~" + hex.EncodeToString(sum[:])
	}
	return name + recordSuffix
}

// unreserved reports whether c never needs escaping.
func unreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || '0' <= c && c <= '9' || c == '-' || c == '_'
}
