package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/internal/live/child"
)

// A workspace is a checkout of the repository, and the directory where libraries are installed.
type workspace struct {
	root, cache string
	commit      string
	programs    map[string]string // the paths of the commands that have been built
}

// openWorkspace returns the workspace of the checkout that contains the working directory.
func openWorkspace(ctx context.Context) (*workspace, error) {
	root, found := findCheckout("adapters/libraries/README.md")
	if !found {
		return nil, errors.New("run it in a checkout of the repository")
	}
	cache, err := os.UserCacheDir()
	cache = filepath.Join(cache, "lockproof", "scorecard")
	return &workspace{root, cache, describe(ctx, root), map[string]string{}}, err
}

// describe returns the commit of a checkout, with "-dirty" if code that is measured differs from it.
func describe(ctx context.Context, root string) string {
	commit, err1 := output(ctx, root, "git", "rev-parse", "--short", "HEAD")
	changed, err2 := output(ctx, root, "git", "status", "--porcelain", "--", ".", ":!results", ":!tools", ":!*.md", ":!*_test.go")
	switch {
	case err1 != nil || err2 != nil:
		return "unknown"
	case changed != "":
		return strings.TrimSpace(commit) + "-dirty"
	}
	return strings.TrimSpace(commit)
}

// path returns a setting of PATH that begins with the commands that were built, and the programs that came
// with servers and applications.
func (w *workspace) path() string {
	dirs, _ := filepath.Glob(filepath.Join(filepath.Dir(w.cache), "*", "bin")) // fails only for a bad pattern
	return "PATH=" + strings.Join(slices.Concat([]string{w.cache}, dirs, []string{os.Getenv("PATH")}), string(filepath.ListSeparator))
}

// program returns the path of the command cmd/NAME, which it builds the first time.
// Without the commit in it, it is not linked again unless its code has changed.
func (w *workspace) program(ctx context.Context, name string) (string, error) {
	if w.programs[name] == "" {
		file := filepath.Join(w.cache, name)
		if _, err := output(ctx, w.root, "go", "build", "-buildvcs=false", "-o", file, "./cmd/"+name); err != nil {
			return "", err
		}
		w.programs[name] = file
	}
	return w.programs[name], nil
}

// stopTimeout is how long a command may take to stop its servers and clients.
const stopTimeout = 30 * time.Second

// output runs a command in dir and returns its standard output. An error has the end of all output.
func output(ctx context.Context, dir string, words ...string) (string, error) {
	var stdout strings.Builder
	var tail child.Tail
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir, cmd.WaitDelay = dir, stopTimeout
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.Stdout, cmd.Stderr = io.MultiWriter(&stdout, &tail), &tail
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w\n%s", strings.Join(words, " "), err, tail.String())
	}
	return stdout.String(), nil
}
