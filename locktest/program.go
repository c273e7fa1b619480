package locktest

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/subjects"
)

// Program returns the lock that a program is, in any language (docs/subject-protocol.md), for Run with
// On. The program is started for each client, and once before that to ask what it promises; if it
// cannot be asked, the test fails.
func Program(t testing.TB, command ...string) subjects.Subject {
	t.Helper()
	s, err := harness.Command(t.Context(), scenario.CommandPrefix+strings.Join(command, " "), command...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}
