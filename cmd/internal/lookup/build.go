package lookup

// This file builds lockproof-full from the clone in which this program was built, if the user has not installed it.

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// Clone returns the directory of this program's source, or "". Tests replace it, so that they build nothing.
var Clone = cli.SourceDir

// builtPath returns where the [Full] of the clone is kept, in the user's cache. It returns "" if there is no clone,
// or if the clone has changed since this program was built, so that the two programs would not match.
func builtPath() string {
	clone := Clone()
	if clone == "" || !isOwn(clone) || !isOwn(filepath.Join(clone, "go.mod")) {
		return ""
	}
	cache, err := os.UserCacheDir()
	if err != nil || checkAge(clone) != nil {
		return ""
	}
	name := Full
	if runtime.GOOS == "windows" {
		name += ".exe"
	}
	hash := sha256.Sum256([]byte(clone))
	return filepath.Join(cache, "lockproof", fmt.Sprintf("%s-%x", Full, hash[:8]), name)
}

// isOwn reports whether this user owns the file, or the link if it is one. Another user may have made a directory with the
// clone's name after the clone was removed, and must not choose what this user runs.
func isOwn(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && tempdir.IsOwn(info)
}

// findBuilt returns the path of what buildFull has built, or "" if that is missing or out of date.
func findBuilt() string {
	path := builtPath()
	built, err := os.Stat(path)
	if err != nil || checkAge(Clone(), path) != nil {
		return ""
	}
	// This program may have been built again for a change that checkAge cannot see, such as to an embedded file.
	self, _ := os.Executable()
	if info, err := os.Stat(self); err != nil || built.ModTime().Before(info.ModTime()) {
		return ""
	}
	return path
}

// needFull is like FindFull, but builds [Full] if there is none and it can.
func needFull(ctx context.Context) (string, error) {
	path, missing := FindFull(ctx)
	if missing == nil || ctx.Err() != nil {
		return path, missing
	}
	if _, err := exec.LookPath("go"); err != nil || builtPath() == "" {
		return "", missing
	}
	fmt.Fprintf(cli.StatusOf(ctx).Stderr(), "building %s, which has the stores' SDKs; the first build takes several minutes\n", Full)
	path = builtPath()
	return path, buildFull(ctx, Clone(), path)
}

// buildFull compiles [Full] into the file at path. The error continues "... needs".
func buildFull(ctx context.Context, clone, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return fmt.Errorf("%s, which cannot be built: %w", Full, err)
	}
	// Build it under another name, since another process may run or build it meanwhile.
	temp := fmt.Sprintf("%s.%d", path, os.Getpid())
	defer os.Remove(temp)
	defer cli.StatusOf(ctx).Begin("building", cli.Progress{What: Full}).End()
	began := time.Now()
	cmd := exec.CommandContext(ctx, "go", "build", "-o", temp, "./cmd/"+Full)
	cmd.Dir = clone
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOOS="+runtime.GOOS, "GOARCH="+runtime.GOARCH)
	cmd.Stderr = cli.StatusOf(ctx).Stderr()
	cmd.Stdout = cmd.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that it stops its compilers
	cmd.WaitDelay = 5 * time.Second
	err := cmd.Run()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err == nil {
		// A file that was changed during the build must count as newer.
		err = errors.Join(os.Chtimes(temp, began, began), os.Rename(temp, path))
	}
	if err != nil {
		return fmt.Errorf("%s, whose build has failed (%w); %s", Full, err, installAdvice())
	}
	return nil
}
