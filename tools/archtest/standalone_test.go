package archtest

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
)

// standalone lists the trees that are useful without the harness, and can be read without it.
var standalone = []string{"fault", "history", "sim", "linearizability"}

// checkStandalone reports the imports from the harness, which is all of internal/, in a standalone
// tree. There are four exceptions. internal/humanize only formats numbers and text, internal/textfile
// only decodes them, and internal/intervals only searches lists. internal/oracle is data that the checker
// shares with the harness, and must not be public.
func checkStandalone(s *source) (found []string) {
	if !s.inDirs(standalone...) || s.isTest() {
		return nil
	}
	exceptions := []string{"internal/humanize", "internal/textfile", "internal/intervals", "internal/oracle"}
	for _, spec := range s.tree.Imports {
		dir, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module+"/")
		if ours && within(dir, "internal") && !slices.Contains(exceptions, dir) {
			found = append(found, s.at(spec, "%s must import nothing of the harness, such as %s", s.dir(), dir))
		}
	}
	return found
}

func TestStandalone(t *testing.T) {
	for _, s := range goFiles(load(t)) {
		report(t, checkStandalone(s))
	}
}

func TestStandaloneFindsViolations(t *testing.T) {
	check := func(file, imported string) []string {
		text := fmt.Sprintf("package %s\n\nimport _ %q\n", path.Base(path.Dir(file)), module+"/"+imported)
		return checkStandalone(bad(t, file, text))
	}
	for _, file := range []string{"fault/x.go", "history/x.go", "sim/x.go", "linearizability/internal/safety/x.go"} {
		wantFinding(t, check(file, "internal/redact"), file, "nothing of the harness")
	}
	report(t, check("history/x.go", "internal/humanize"))
	report(t, check("linearizability/x.go", "linearizability/internal/safety"))
	report(t, check("sim/x_test.go", "internal/slow"))
}
