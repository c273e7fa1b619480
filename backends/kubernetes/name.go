package kubernetes

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation"
)

const (
	// maxKey limits a key, in bytes. Each byte may take four in the annotation that
	// stores the key.
	maxKey = 1024
	// maxObjectName limits an object's name (an RFC 1123 subdomain).
	maxObjectName = 253
	// maxAnnotationName limits the part of an annotation key after the slash.
	maxAnnotationName = 63
	// marker precedes the hash in a hashed name.
	marker = "-x-"
	// hashLength is 130 bits in base 32.
	hashLength = 26
)

// hashDigits is the lower-case base32hex alphabet. Object names may not contain
// upper-case letters.
const hashDigits = "0123456789abcdefghijklmnopqrstuv"

// quoteKey quotes an arbitrary key as printable ASCII, for the annotation next to
// the record.
func quoteKey(key string) string { return strconv.QuoteToASCII(key) }

// objectName maps a key to an object name. A key that is a valid name, and does not
// look like a hashed one, is unchanged. Any other becomes a readable prefix, "-x-"
// and a hash of the key. The key is stored next to the record, so a hash collision
// is detected.
func objectName(key string) string {
	if isSubdomain(key) && !looksHashed(key) {
		return key
	}
	return hashedName(key, maxObjectName, lower)
}

// annotationName is like objectName, for the part of an annotation key after the
// slash, where upper-case letters and "_" are allowed.
func annotationName(key string) string {
	if isQualifiedName(key) && !looksHashed(key) {
		return key
	}
	return hashedName(key, maxAnnotationName, alphanumeric)
}

// hashedName returns a name of at most limit bytes. Its prefix keeps the allowed
// characters of key and replaces each run of others with "-".
func hashedName(key string, limit int, allowed func(byte) bool) string {
	limit -= len(marker) + hashLength
	var b strings.Builder
	for i := 0; i < len(key) && b.Len() < limit; i++ {
		c := key[i]
		if 'A' <= c && c <= 'Z' && !allowed(c) {
			c += 'a' - 'A'
		}
		if allowed(c) {
			b.WriteByte(c)
		} else if b.Len() > 0 && !strings.HasSuffix(b.String(), "-") {
			b.WriteByte('-')
		}
	}
	return cmp.Or(strings.Trim(b.String(), "-"), "lock") + marker + hash(key)
}

// hash returns a hash of s that is valid in names and as the value of a label.
func hash(s string) string {
	sum := sha256.Sum256([]byte(s))
	return base32.NewEncoding(hashDigits).WithPadding(base32.NoPadding).EncodeToString(sum[:])[:hashLength]
}

// looksHashed reports whether name ends like a result of hashedName.
func looksHashed(name string) bool {
	at := len(name) - len(marker) - hashLength
	if at < 0 || name[at:at+len(marker)] != marker {
		return false
	}
	return strings.Trim(name[at+len(marker):], hashDigits) == ""
}

// isSubdomain reports whether s is a valid object name.
func isSubdomain(s string) bool { return len(validation.IsDNS1123Subdomain(s)) == 0 }

// isQualifiedName reports whether s is valid as the part of an annotation key after the slash.
func isQualifiedName(s string) bool { return len(content.IsLabelKey(prefixRecord+s)) == 0 }

func lower(c byte) bool { return 'a' <= c && c <= 'z' || '0' <= c && c <= '9' }

func alphanumeric(c byte) bool { return lower(c) || 'A' <= c && c <= 'Z' }
