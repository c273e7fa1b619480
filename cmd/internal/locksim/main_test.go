package locksim

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
	"github.com/lockproof/lockproof/cmd/internal/lookup"
	"github.com/lockproof/lockproof/internal/humanize"
)

// commandVariable makes the test binary act as locksim, for Go tests that need a child process.
const commandVariable = "LOCKPROOF_TEST_COMMAND"

func TestMain(m *testing.M) {
	debug.SetGCPercent(400)                          // simulations have a small heap, and allocate a lot
	lookup.FullDirs = func() []string { return nil } // an installed program must not take over
	lookup.Clone = func() string { return "" }
	if dir := os.Getenv(serverVariable); dir != "" {
		serve(dir, os.Args[1])
	}
	if os.Getenv(commandVariable) != "" {
		os.Exit(cli.Run(rootCommand(), os.Args[1:], os.Stdout, os.Stderr))
	}
	testscript.Main(m, map[string]func(){"locksim": func() { os.Exit(Main(os.Args[1:])) }})
}

// locksim runs the command in this process and returns its exit code and output, without the progress.
func locksim(args ...string) (code int, stdout, stderr string) {
	var out, err syncBuffer // the workers of a sweep share standard error
	code = cli.Run(rootCommand(), args, &out, &err)
	return code, out.String(), clitest.WithoutProgress(err.String())
}

// syncBuffer is a buffer that is safe for concurrent use.
type syncBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *syncBuffer) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *syncBuffer) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// files lists the current directory recursively.
func files(t testing.TB) []string {
	t.Helper()
	var names []string
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && path != "." {
			names = append(names, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func write(t testing.TB, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func read(t testing.TB, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// quickRun returns the arguments of a run that takes milliseconds.
func quickRun(more ...string) []string {
	return append([]string{"run", "--duration", "20s", "--seed", "1"}, more...)
}

// wantRejected checks that a command exits with code 3 and prints one line that contains want.
func wantRejected(t *testing.T, want string, args ...string) {
	t.Helper()
	code, _, stderr := locksim(args...)
	if code != exitCannotRun || !strings.Contains(stderr, want) || strings.Count(stderr, "\n") != 1 {
		t.Errorf("%q: exit code %d, want one line with %q:\n%s", args, code, want, stderr)
	}
}

// jsonOutcome and junitOutcome hold the fields that a CI job reads.
type jsonOutcome struct {
	Verdict, Message string
	ExitCode         int `json:"exit_code"`
	Errors           []string
	Interrupted      bool
	Seeds            int
	Replays          []string
	Findings         []jsonFinding
}

type jsonFinding struct {
	Run, Replay string
	Symptom     struct{ Detail string }
}

type junitOutcome struct {
	Tests    int `xml:"tests,attr"`
	Failures int `xml:"failures,attr"`
	Errors   int `xml:"errors,attr"`
}

func outcomeJSON(t testing.TB, text string) (j jsonOutcome) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &j); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return j
}

func outcomeJUnit(t testing.TB, text string) (x junitOutcome) {
	t.Helper()
	if err := xml.Unmarshal([]byte(text), &x); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return x
}

func outcome(t testing.TB, jsonText, junitText string) (jsonOutcome, junitOutcome) {
	t.Helper()
	return outcomeJSON(t, jsonText), outcomeJUnit(t, junitText)
}

// publicCommands returns cmd and its subcommands, except for hidden and generated ones.
func publicCommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() && sub.Name() != "completion" {
			all = append(all, publicCommands(sub)...)
		}
	}
	return all
}

func TestHelpExamplesParse(t *testing.T) {
	for _, cmd := range publicCommands(rootCommand()) {
		if cmd.Example == "" {
			t.Errorf("%s has no example", cmd.CommandPath())
		}
		for line := range strings.Lines(cmd.Example) {
			_, command, _ := strings.Cut(line, "locksim ")
			command, _, _ = strings.Cut(command, "#")
			args, err := lookup.SplitWords(command)
			if err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			sub, args, err := rootCommand().Find(args)
			if err == nil {
				err = cmp.Or(sub.ParseFlags(args), sub.ValidateArgs(sub.Flags().Args()))
			}
			if err != nil {
				t.Errorf("%s: %v", line, err)
			}
		}
	}
}

func TestOutputFits80Columns(t *testing.T) {
	hideServers(t)
	all := [][]string{{"list"}, {"doctor"}}
	for _, cmd := range publicCommands(rootCommand()) {
		all = append(all, append(strings.Fields(cmd.CommandPath())[1:], "--help"))
	}
	for _, args := range all {
		_, stdout, _ := locksim(args...)
		for line := range strings.Lines(stdout) {
			if line = strings.TrimSuffix(line, "\n"); humanize.Columns(line) > 80 {
				t.Errorf("%v: %d columns: %s", args, humanize.Columns(line), line)
			}
		}
	}
}
