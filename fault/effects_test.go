package fault

import (
	"os"
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// The compiler cannot tell whether each constant has a row in the table.
func TestEveryConstantIsInTheTable(t *testing.T) {
	source, err := os.ReadFile("effects.go")
	if err != nil {
		t.Fatal(err)
	}
	var constants []Effect
	for _, m := range regexp.MustCompile(`Effect = "(.*)"`).FindAllSubmatch(source, -1) {
		constants = append(constants, Effect(m[1]))
	}
	if diff := cmp.Diff(constants, Effects()); diff != "" {
		t.Errorf("(-constants +table):\n%s", diff)
	}
}
