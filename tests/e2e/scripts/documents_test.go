package scripts_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/tests/internal/origin"
)

// TestDocuments runs the README, the tutorial and each guide as a reader would, in an empty directory
// beside which the checkout is ../lockproof. The go command gets the checkout when it fetches Lockproof.
// For the guides, which include the pages about the reference lock, the programs are already installed.
//
// In a block of the language "console", a line that begins with "$ " is a command, and the lines after
// it are its standard output. Numbers and spacing may differ, and "..." stands for any text. The exit
// status must be 1 if a line begins with VIOLATION or "--- FAIL", 2 if it begins with UNKNOWN, and 0 otherwise. A command that names a
// package in ./cmd runs in the checkout. A block that follows <!-- file NAME --> is written to that file.
// Commands that cannot run here are in a block of the language "sh" that begins with "# Needs".
func TestDocuments(t *testing.T) {
	if *scripts != "smoke" {
		t.Skip("needs -scripts=smoke")
	}
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	env := origin.Serve(t, root).Env
	run := func(t *testing.T, bin string, steps ...step) {
		t.Helper()
		dir := t.TempDir()
		if err := os.Symlink(root, filepath.Join(dir, "..", "lockproof")); err != nil {
			t.Fatal(err)
		}
		for _, s := range steps {
			s.run(t, root, dir, bin, env)
		}
	}
	for _, name := range []string{"readme", "tutorial"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, t.TempDir(), readSteps(t, filepath.Join(root, documents[name]))...)
		})
	}
	t.Run("guides", func(t *testing.T) {
		t.Parallel()
		bin := t.TempDir()
		install := "go install"
		for _, program := range []string{"locksim", "lockbench", "lockrun", "lockproof-full"} {
			install += " " + origin.Module + "/cmd/" + program + "@latest"
		}
		run(t, bin, step{command: install})
		guides, _ := filepath.Glob(filepath.Join(root, documents["guides"])) // the patterns are valid
		lock, _ := filepath.Glob(filepath.Join(root, documents["lock"]))
		for _, page := range slices.Concat(guides, lock) {
			t.Run(filepath.Base(page), func(t *testing.T) { run(t, bin, readSteps(t, page)...) })
		}
	})
}

var documents = map[string]string{"readme": "README.md", "tutorial": "docs/tutorial/*.md", "guides": "docs/guides/*.md", "lock": "docs/lock/*.md"}

// testCommand is the one command that TestDocuments leaves out, since .ci/run runs it.
const testCommand = "go test ./..."

// A step is a command with its output, or a file with its contents.
type step struct{ command, file, text string }

var codeBlock = regexp.MustCompile("(?s)\n(?:<!-- file (\\S+) -->\n)?```(\\w*)\n(.*?\n)```")

// readSteps returns the steps of the pages that match a pattern, in the order of their names.
func readSteps(t *testing.T, pattern string) (steps []step) {
	t.Helper()
	pages, _ := filepath.Glob(pattern) // the pattern is valid
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range codeBlock.FindAllStringSubmatch(string(text), -1) {
			switch file, language, body := m[1], m[2], m[3]; {
			case file != "":
				steps = append(steps, step{file: file, text: body})
			case language == "console":
				for _, part := range strings.Split("\n"+body, "\n$ ")[1:] {
					command, output, _ := strings.Cut(part, "\n")
					steps = append(steps, step{command: command, text: output})
				}
			case language == "sh" && strings.HasPrefix(body, "# Needs "):
			case !slices.Contains([]string{"go", "json", "lua", "text", "yaml"}, language):
				t.Errorf("%s has a block that would not be run; mark it as console:\n%s", page, body)
			}
		}
	}
	return steps
}

func (s step) run(t *testing.T, root, dir, bin string, env []string) {
	t.Helper()
	if s.file != "" {
		if err := os.WriteFile(filepath.Join(dir, s.file), []byte(s.text), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if strings.HasPrefix(s.command, testCommand) {
		return
	}
	t.Log(s.command)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", s.command)
	cmd.Dir = dir
	if strings.Contains(s.command, " ./cmd/") {
		cmd.Dir = root
	}
	cmd.Env = slices.Concat(env, []string{"PWD=" + cmd.Dir, "GOBIN=" + bin, "PATH=" + bin + string(os.PathListSeparator) + os.Getenv("PATH")})
	var stderr strings.Builder
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	want := 0
	if strings.Contains("\n"+s.text, "\nVIOLATION") || strings.Contains("\n"+s.text, "\n--- FAIL") {
		want = 1
	} else if strings.HasPrefix(s.text, "UNKNOWN") {
		want = 2
	}
	if got := cmd.ProcessState.ExitCode(); got != want || !quotes(s.text, string(stdout)) {
		t.Errorf("%s\nexit status %d, want %d. The document has:\n%s\nThe command printed:\n%s%s", s.command, got, want, s.text, stdout, &stderr)
	}
}

// number matches what varies between runs: numbers, durations, and random IDs in base64.
var number = regexp.MustCompile(`\S+==|\d[\d.,]*\d(ns|µs|ms|s)?|\d(ns|µs|ms|s)?`)

// quotes reports whether quote is output, apart from numbers, spacing and omissions.
func quotes(quote, output string) bool {
	mask := func(s string) string { return strings.Join(strings.Fields(number.ReplaceAllString(s, "N")), "") }
	parts := strings.Split(quote, "...")
	for i, part := range parts {
		parts[i] = regexp.QuoteMeta(mask(part))
	}
	return regexp.MustCompile("^" + strings.Join(parts, ".*") + "$").MatchString(mask(output))
}

func TestQuotes(t *testing.T) {
	for _, c := range []struct {
		quote, output string
		want          bool
	}{
		{"took 1.5s\n", "took   980ms", true},
		{"OK  7 probes...\n...\nend", "OK 1,204 probes; 1 limitation\na\nend\n", true},
		{"up to 7...", "up to 7s.", true},
		{"SET vic2== nx", "SET a/vic2+g== nx", true},
		{"up to 7s.\n...\n", "up to 7s.\nmore\n", true},
		{"", "", true},
		{"", "a warning", false},
		{"OK ...", "VIOLATION, not OK", false},
		{"a\n...\nb\n...", "b\na\n", false},
		{"GET then DEL", "GET then SET", false},
	} {
		if got := quotes(c.quote, c.output); got != c.want {
			t.Errorf("quotes(%q, %q) = %v", c.quote, c.output, got)
		}
	}
}

func TestDocumentsHaveSteps(t *testing.T) {
	for name, pattern := range documents {
		if steps := readSteps(t, filepath.Join("..", "..", "..", pattern)); len(steps) < 2 {
			t.Errorf("%s has %d steps", name, len(steps))
		}
	}
}
