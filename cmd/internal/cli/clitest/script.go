// Package clitest provides helpers for testing commands.
package clitest

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/slow"
)

// ScriptParams returns the parameters for running the scripts in testdata/script. They add
// the commands exits and rejects, and the conditions [slow] and [skips], which holds if --fast-forward works here.
func ScriptParams() testscript.Params {
	return testscript.Params{
		Dir:                filepath.Join("testdata", "script"),
		RequireUniqueNames: true,
		Cmds:               map[string]func(*testscript.TestScript, bool, []string){"exits": cmdExits, "rejects": cmdRejects},
		Condition: func(name string) (bool, error) {
			switch name {
			case "slow":
				return slow.Enabled(), nil
			case "skips":
				return faketime.CanSkip() == nil, nil
			}
			return false, fmt.Errorf("unknown condition %q", name)
		},
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOME", filepath.Join(env.WorkDir, ".tmp"))
			env.Setenv("LOCKPROOF_DOCKER", "off")
			env.Setenv("GORACE", "atexit_sleep_ms=0")
			return nil
		},
	}
}

// cmdExits runs a program and checks its exit code. There may be several, as for a benchmark
// in real time, whose result is unknown on a busy host:
//
//	exits CODE[,CODE...] PROGRAM [ARG...]
func cmdExits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE PROGRAM [ARG...]")
	}
	wantExit(ts, args[0], args[1:])
}

func wantExit(ts *testscript.TestScript, want string, command []string) {
	got, err := 0, ts.Exec(command[0], command[1:]...)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		got, err = exit.ExitCode(), nil
	}
	ts.Check(err)
	if !slices.Contains(strings.Split(want, ","), strconv.Itoa(got)) {
		ts.Fatalf("exit code %d, want %s", got, want)
	}
}

// cmdRejects checks that a command is rejected cleanly: it exits with code 3, creates no
// files, and prints only one line, on standard error, which contains every TEXT. On a slow
// host, lines of progress may come first, and so may the name of the user's server.
//
//	rejects PROGRAM [ARG...] => TEXT...
func cmdRejects(ts *testscript.TestScript, neg bool, args []string) {
	arrow := slices.Index(args, "=>")
	if neg || arrow < 1 {
		ts.Fatalf("usage: rejects PROGRAM [ARG...] => TEXT...")
	}
	before := scriptFiles(ts)
	wantExit(ts, "3", args[:arrow])
	stderr := WithoutProgress(ts.ReadFile("stderr"))
	if ts.ReadFile("stdout") != "" || !regexp.MustCompile(`^(using your server: .*\n)?`+args[0]+`: .*\n$`).MatchString(stderr) {
		ts.Fatalf("want one line on standard error and no other output")
	}
	for _, text := range args[arrow+1:] {
		if !strings.Contains(stderr, text) {
			ts.Fatalf("the error does not contain %q", text)
		}
	}
	if after := scriptFiles(ts); !slices.Equal(before, after) {
		ts.Fatalf("files changed from %q to %q", before, after)
	}
}

// scriptFiles lists the script's current directory recursively, except for $TMPDIR.
func scriptFiles(ts *testscript.TestScript) (paths []string) {
	ts.Check(fs.WalkDir(os.DirFS(ts.MkAbs(".")), ".", func(path string, _ fs.DirEntry, err error) error {
		if path == ".tmp" {
			return fs.SkipDir
		}
		paths = append(paths, path)
		return err
	}))
	return paths
}
