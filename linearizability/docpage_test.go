package linearizability

import (
	"flag"
	"os"
	"strings"
	"testing"
)

var updatePages = flag.Bool("update", false, "rewrite the generated sections of the documentation")

// checkPage fails the test unless want is the text between these two lines of the page at path:
//
//	<!-- generated: SECTION -->
//	<!-- /generated -->
//
// With -update it writes want there instead.
func checkPage(t testing.TB, path, section, want string) {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	begin, end := "<!-- generated: "+section+" -->\n", "<!-- /generated -->\n"
	before, rest, _ := strings.Cut(string(page), begin)
	got, after, found := strings.Cut(rest, end)
	want = "\n" + strings.TrimSpace(want) + "\n\n"
	switch {
	case !found:
		t.Errorf("%s has no section between %q and %q", path, begin, end)
	case got == want:
	case *updatePages:
		if err := os.WriteFile(path, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Error(err)
		}
	default:
		t.Errorf("%s is stale; run this test with -update, and see git diff", path)
	}
}
