package redact

import (
	"regexp"
	"strings"
	"testing"
)

func TestSliceLeavesNoPartOfASecret(t *testing.T) {
	r := New([]string{"A_TOKEN=QWERTYUIOPASDFGHJKLZ", "B_PASSWORD=QWERTY"}, nil)
	const text = "a QWERTYUIOPASDFGHJKLZ b QWERTY c redis://u:POIUY@h d -----BEGIN K-----\nMNBVC\n-----END K-----"
	for from := range len(text) {
		for to := from; to <= len(text); to++ {
			slice := r.Slice(text, from, to)
			shown := r.String(slice)
			if strings.ContainsAny(shown, "QWRTYUOPASFHJLZMVC") || len(slice) > to-from {
				t.Fatalf("%q became %q", text[from:to], shown)
			}
		}
	}
}

func TestSliceKeepsWholeSecrets(t *testing.T) {
	r := New([]string{"DB_PASSWORD=reports"}, nil)
	if got := r.Slice("INSERT INTO reports SELECT reports", 0, 30); got != "INSERT INTO reports SELECT xxx" {
		t.Errorf("got %q", got)
	}
}

func TestAbbreviateKeepsSecretsApart(t *testing.T) {
	r := New([]string{"A_TOKEN=sk-11111111111111111111-a", "B_TOKEN=22222222222222222222"}, nil)
	long := regexp.MustCompile(`\d{20,}`)
	abbreviate := func(text string) string { return r.Abbreviate(text, long, func(id string) string { return id[:2] }) }
	seen := map[string]bool{}
	secrets := []string{"sk-11111111111111111111-a", "22222222222222222222", "222222222222222222227", "222222222222222222228"}
	for _, secret := range secrets {
		got := abbreviate("get:" + secret + ":33333333333333333333")
		seen[got] = true
		if shown := r.String(got); shown != "get:xxxxx:33" {
			t.Errorf("%s became %s, and then %s", secret, got, shown)
		}
	}
	if len(seen) != len(secrets) {
		t.Errorf("got only %v", seen)
	}
}

func TestKeyFilter(t *testing.T) {
	var f KeyFilter
	var got []string
	for _, line := range []string{"a", "log: -----BEGIN EC PRIVATE KEY-----", "log: abc", "d=", "-----END EC PRIVATE KEY-----", "b"} {
		got = append(got, f.Line(line))
	}
	if want := "a,log: -----BEGIN EC PRIVATE KEY-----,xxxxx,xxxxx,-----END EC PRIVATE KEY-----,b"; strings.Join(got, ",") != want {
		t.Errorf("got %q", got)
	}
}
