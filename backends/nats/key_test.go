package nats

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/lock"
)

// validKey matches the keys that the client library accepts (jetstream/kv.go).
var validKey = regexp.MustCompile(`^[-/_=\.a-zA-Z0-9]+$`)

func valid(encoded string) bool {
	return validKey.MatchString(encoded) && encoded[0] != '.' && encoded[len(encoded)-1] != '.' && !strings.Contains(encoded, "..")
}

func TestEncodeKey(t *testing.T) {
	for key, want := range map[string]string{
		"team/report": "team.report",
		"/a//":        "=.a.=.=",
		"a.b":         "a=2Eb",
		"a b":         "a=20b",
		".a":          "=2Ea",
		"a.":          "a=2E",
		"a..b":        "a=2E=2Eb",
		"..":          "=2E=2E",
		"=2E":         "=3D2E",
		"*":           "=2A",
		">":           "=3E",
		"$":           "=24",
		"é":           "=C3=A9",
		"a\x00b":      "a=00b",
	} {
		if got, err := encodeKey(key); err != nil || got != want {
			t.Errorf("key %q: %q, %v; want %q", key, got, err, want)
		}
	}
}

// Other applications may write keys to the bucket.
func TestDecodeKeyRejectsForeignNames(t *testing.T) {
	for _, name := range []string{"a=", "a=2", "=zz", "=2e", "=41", "a=2Fb", "a/b", "="} {
		if key, ok := decodeKey(name); ok {
			t.Errorf("%q becomes %q", name, key)
		}
	}
}

func TestEncodeKeyLimitsLength(t *testing.T) {
	for _, key := range []string{"", strings.Repeat("a", maxKey+1), strings.Repeat(" ", maxKey+1)} {
		if _, err := encodeKey(key); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("key of %d bytes: %v", len(key), err)
		}
	}
	if _, err := encodeKey(strings.Repeat(" ", maxKey)); err != nil {
		t.Error(err)
	}
}

// checkRoundTrip checks that key encodes to a valid name that decodes to key.
func checkRoundTrip(t interface{ Fatalf(string, ...any) }, key string) {
	encoded, err := encodeKey(key)
	if err != nil {
		if key != "" && len(key) <= maxKey || !errors.Is(err, lock.ErrRefused) {
			t.Fatalf("key %q: %v", key, err)
		}
		return
	}
	if !valid(encoded) {
		t.Fatalf("key %q becomes %q, which is not a valid key", key, encoded)
	}
	if back, ok := decodeKey(encoded); !ok || back != key {
		t.Fatalf("key %q becomes %q, which decodes to %q, %t", key, encoded, back, ok)
	}
}

func TestEncodeKeyNeverCollides(t *testing.T) {
	alphabet := []rune("aA0.=-_/ *>$é2E")
	rapid.Check(t, func(t *rapid.T) {
		first := rapid.StringOfN(rapid.SampledFrom(alphabet), 1, 12, -1).Draw(t, "first")
		second := rapid.StringOfN(rapid.SampledFrom(alphabet), 1, 12, -1).Draw(t, "second")
		checkRoundTrip(t, first)
		checkRoundTrip(t, second)
		a, _ := encodeKey(first)
		b, _ := encodeKey(second)
		if (a == b) != (first == second) {
			t.Fatalf("%q and %q become %q and %q", first, second, a, b)
		}
	})
}

func FuzzEncodeKey(f *testing.F) {
	for _, key := range []string{"", "a", "a.b", "..", "=", "é", "\x00", "$KV.>"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) { checkRoundTrip(t, key) })
}
