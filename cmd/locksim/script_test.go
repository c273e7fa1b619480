package main

import (
	"encoding/json"
	"encoding/xml"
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
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lockproof/lockproof/internal/slow"
)

// TestScript runs the scripts in testdata/script. In addition to testscript's commands and
// the ones below, they can use the condition [slow] and $EXAMPLES, the examples directory.
func TestScript(t *testing.T) {
	examples, err := filepath.Abs("../../examples")
	if err != nil {
		t.Fatal(err)
	}
	testscript.Run(t, testscript.Params{
		Dir:                filepath.Join("testdata", "script"),
		RequireUniqueNames: true,
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits": cmdExits, "rejects": cmdRejects, "edit": cmdEdit, "wellformed": cmdWellFormed,
		},
		Condition: func(name string) (bool, error) {
			if name != "slow" {
				return false, fmt.Errorf("unknown condition %q", name)
			}
			return slow.Enabled(), nil
		},
		Setup: func(env *testscript.Env) error {
			env.Setenv("EXAMPLES", examples)
			env.Setenv("HOME", filepath.Join(env.WorkDir, ".tmp"))
			env.Setenv("LOCKPROOF_DOCKER", "off")
			env.Setenv("GORACE", "atexit_sleep_ms=0")
			return nil
		},
	})
}

// cmdExits runs a program and checks its exit code:
//
//	exits CODE PROGRAM [ARG...]
func cmdExits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE PROGRAM [ARG...]")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	wantExit(ts, want, args[1:])
}

func wantExit(ts *testscript.TestScript, want int, command []string) {
	got, err := 0, ts.Exec(command[0], command[1:]...)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		got, err = exit.ExitCode(), nil
	}
	ts.Check(err)
	if got != want {
		ts.Fatalf("exit code %d, want %d", got, want)
	}
}

// cmdRejects checks that a command is rejected cleanly: it exits with code 3, creates no
// files, and prints only one line, on standard error, which contains every TEXT.
//
//	rejects locksim [ARG...] => TEXT...
func cmdRejects(ts *testscript.TestScript, neg bool, args []string) {
	arrow := slices.Index(args, "=>")
	if neg || arrow < 1 {
		ts.Fatalf("usage: rejects locksim [ARG...] => TEXT...")
	}
	before := scriptFiles(ts)
	wantExit(ts, exitCannotRun, args[:arrow])
	stderr := ts.ReadFile("stderr")
	if ts.ReadFile("stdout") != "" || !regexp.MustCompile(`^locksim: .*\n$`).MatchString(stderr) {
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

// cmdEdit copies a file, replacing the first match of a regular expression:
//
//	edit SRC DST REGEXP REPLACEMENT
func cmdEdit(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 4 {
		ts.Fatalf("usage: edit SRC DST REGEXP REPLACEMENT")
	}
	re, err := regexp.Compile(args[2])
	ts.Check(err)
	text := ts.ReadFile(args[0])
	match := re.FindStringSubmatchIndex(text)
	if match == nil {
		ts.Fatalf("no match for %#q in %s", args[2], args[0])
	}
	edited := re.ExpandString([]byte(text[:match[0]]), args[3], text, match)
	ts.Check(os.WriteFile(ts.MkAbs(args[1]), append(edited, text[match[1]:]...), 0o644))
}

// cmdWellFormed checks that a file, or stdout, holds a JSON value or an XML document:
//
//	wellformed json|xml FILE
func cmdWellFormed(ts *testscript.TestScript, neg bool, args []string) {
	decoders := map[string]func([]byte, any) error{"json": json.Unmarshal, "xml": xml.Unmarshal}
	if neg || len(args) != 2 || decoders[args[0]] == nil {
		ts.Fatalf("usage: wellformed json|xml FILE")
	}
	ts.Check(decoders[args[0]]([]byte(ts.ReadFile(args[1])), &struct{}{}))
}
