// Package scripts_test runs the built commands and the example modules as a user would.
// The scripts take many minutes, so they run only on request:
//
//	go test ./tests/e2e/scripts -count=1 -timeout=1h -scripts=smoke
//	go test ./tests/e2e/scripts -count=1 -timeout=1h -scripts=examples -run=/vaultlock
//
// They are in the language of package testscript. $ROOT is the checkout, locksim is on
// the PATH, and "exits N COMMAND..." requires an exact exit status. The condition
// [server:NAME] holds if that server is available; LOCKPROOF_REQUIRE can demand it.
package scripts_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lockproof/lockproof/internal/servers/require"
)

var scripts = flag.String("scripts", "", "directory in testdata whose scripts to run: smoke, examples or kits")

func TestScripts(t *testing.T) {
	if *scripts == "" {
		t.Skip("needs -scripts")
	}
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-o", bin, "./cmd/locksim", "./cmd/lockbench", "./cmd/lockproof-full")
	build.Dir = root
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	testscript.Run(t, testscript.Params{
		Dir:  filepath.Join("testdata", *scripts),
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"exits": exits},
		Condition: func(cond string) (bool, error) {
			name, ok := strings.CutPrefix(cond, "server:")
			if !ok {
				return false, fmt.Errorf("unknown condition %q", cond)
			}
			err := exec.CommandContext(t.Context(), filepath.Join(bin, "locksim"), "doctor", "--install", name).Run()
			if require.Required(name) {
				return true, err
			}
			return err == nil, require.Validate()
		},
		Setup: func(env *testscript.Env) error {
			// The go command and the servers need the user's caches and proxy settings.
			env.Vars = append(env.Vars, os.Environ()...)
			env.Setenv("ROOT", root)
			env.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
			return nil
		},
	})
}

// exits implements "exits N COMMAND...".
func exits(ts *testscript.TestScript, negated bool, args []string) {
	if negated || len(args) < 2 {
		ts.Fatalf("usage: exits N COMMAND...")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	got := 0
	err = ts.Exec(args[1], args[2:]...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		got = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	if got != want {
		ts.Fatalf("exit status %d, want %d", got, want)
	}
}
