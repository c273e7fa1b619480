package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A result file may be a stranger's. Its text must not control the terminal.
func TestResultTextIsEscaped(t *testing.T) {
	text := regexp.MustCompile(`("(?:name|unit|value|cpu|advice)": ?"|"notes": ?\[\s*")`)
	for _, name := range []string{"acquire.json", "sweep.json"} {
		original := filepath.Join("..", "..", "bench", "report", "testdata", name)
		b, err := os.ReadFile(original)
		if err != nil {
			t.Fatal(err)
		}
		forged := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(forged, text.ReplaceAll(b, []byte(`$1\u001b`)), 0o644); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"show", forged}, {"compare", original, forged}, {"compare", forged, forged}} {
			if code, stdout, stderr := lockbench(args...); code != exitOK || strings.Contains(stdout, "\x1b") {
				t.Errorf("%q: exit code %d: %.200q %s", args, code, stdout, stderr)
			}
		}
	}
}
