//go:build sdk

package kubernetes

import (
	"strconv"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/util/validation"
)

func TestNamesStayReadable(t *testing.T) {
	for key, want := range map[string]string{
		"report":             "report",
		"team.report-2":      "team.report-2",
		"Team/Report":        "team-report-x-",
		"/":                  "lock-x-",
		"a..b":               "a-b-x-",
		"日本":                 "lock-x-",
		"-a-":                "a-x-",
		hashedLookalike("x"): "x-x-",
		"a-x-0123456789":     "a-x-0123456789",
	} {
		if got := objectName(key); got != want && (!strings.HasSuffix(want, marker) || !strings.HasPrefix(got, want)) {
			t.Errorf("%q became the object %q, want %q", key, got, want)
		}
	}
	if got := annotationName("Team_Report"); got != "Team_Report" {
		t.Errorf("an annotation keeps upper case: %q", got)
	}
	if got := annotationName("Team/Report"); !strings.HasPrefix(got, "Team-Report-x-") {
		t.Errorf("an annotation keeps upper case in what it must map: %q", got)
	}
}

// hashedLookalike returns a key that looks like the hashed name of another.
func hashedLookalike(key string) string { return objectName(key + "/") }

func FuzzNames(f *testing.F) {
	for _, key := range []string{"a", "A", "a/b", "a.b", ".", "..", "a..b", "-", "é", "\xff", "a\x00", strings.Repeat("n", 300), "lock" + marker + strings.Repeat("0", hashLength)} {
		f.Add(key, key+"/")
		f.Add(key, hashedLookalike(key))
	}
	f.Fuzz(func(t *testing.T, one, two string) {
		for _, mapping := range []func(string) string{objectName, annotationName} {
			if one != two && mapping(one) == mapping(two) {
				t.Errorf("%q and %q are both %q", one, two, mapping(one))
			}
		}
		if one == "" {
			return
		}
		if problems := validation.IsDNS1123Subdomain(objectName(one)); len(problems) > 0 {
			t.Errorf("object %q for %q: %v", objectName(one), one, problems)
		}
		for _, prefix := range []string{prefixRecord, prefixRevision} {
			if problems := content.IsLabelKey(prefix + annotationName(one)); len(problems) > 0 {
				t.Errorf("annotation %q for %q: %v", annotationName(one), one, problems)
			}
		}
		if back, err := strconv.Unquote(quoteKey(one)); err == nil && back != one && strings.ToValidUTF8(one, "") == one {
			t.Errorf("%q is stored as %q", one, quoteKey(one))
		}
	})
}
