package lookup

// This file builds lockproof-full from the source of this program, if the user has not installed it. That source
// is the clone in which this program was built, or the module that the go command has downloaded.

import (
	"context"
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/lockproof/lockproof/cmd/internal/cli"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// Clone returns the directory of this program's source, or "". Tests replace it, so that they build nothing.
var Clone = cli.SourceDir

// downloaded is replaced by tests.
var downloaded = cli.Downloaded

// builtPath returns where the [Full] of this program's source is kept, in the user's cache. It returns "" if that source
// is unknown, or is a clone that has changed since this program was built, so that the two programs would not match.
func builtPath() string {
	source := downloaded().Sum
	if clone := Clone(); clone != "" && isOwn(clone) && isOwn(filepath.Join(clone, "go.mod")) && checkAge(clone) == nil {
		source = clone
	}
	cache, err := os.UserCacheDir()
	if err != nil || source == "" {
		return ""
	}
	name := Full
	if runtime.GOOS == "windows" {
		name += ".exe"
	}
	hash := sha256.Sum256([]byte(source))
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
	if err != nil {
		return ""
	}
	if Clone() == "" {
		return path // a downloaded module never changes
	}
	// This program may have been built again for a change that checkAge cannot see, such as to an embedded file.
	self, _ := os.Executable()
	if info, err := os.Stat(self); err != nil || built.ModTime().Before(info.ModTime()) || checkAge(Clone(), path) != nil {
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
	path = builtPath()
	if _, err := exec.LookPath("go"); err != nil || path == "" {
		return "", missing
	}
	fmt.Fprintf(cli.StatusOf(ctx).Stderr(), "building %s, with the stores' SDKs; the first build takes minutes\n", Full)
	defer cli.StatusOf(ctx).Begin("building", cli.Progress{What: Full}).End()
	err := buildFull(ctx, path)
	if ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	if err != nil {
		return "", fmt.Errorf("%s, whose build has failed (%w); %s", Full, err, installAdvice())
	}
	return path, nil
}

// buildFull compiles [Full] into the file at path.
func buildFull(ctx context.Context, path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	// Build it elsewhere, since another process may run or build it meanwhile.
	scratch, err := os.MkdirTemp(filepath.Dir(path), "build")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	began, temp := time.Now(), filepath.Join(scratch, filepath.Base(path))
	source, args := Clone(), []string{"build", "-o", temp}
	if source == "" {
		// "go install" with a version would ask the repository again, which takes the settings of the installation.
		if source, err = moduleDir(ctx, downloaded(), scratch); err != nil {
			return err
		}
		args = append(args, "-mod=readonly", "-buildvcs=false", "-ldflags=-w "+cli.VersionFlag(downloaded().Version))
	}
	if err := goCommand(ctx, source, append(args, "./cmd/"+Full)...).Run(); err != nil {
		return err
	}
	// A file that was changed during the build must count as newer.
	return errors.Join(os.Chtimes(temp, began, began), os.Rename(temp, path))
}

// moduleDir returns the directory of m in the module cache. It downloads m only if the cache has been cleaned.
// The go command runs in the empty directory scratch, so that it changes no module of the user's.
func moduleDir(ctx context.Context, m debug.Module, scratch string) (string, error) {
	if err := os.WriteFile(filepath.Join(scratch, "go.mod"), []byte("module scratch\n"), 0o644); err != nil {
		return "", err
	}
	cmd := goCommand(ctx, scratch, "mod", "download", "-json", m.Path+"@"+m.Version)
	// The checksum database does not know a private repository, and this program knows the checksum.
	cmd.Env = append(cmd.Env, "GONOSUMDB="+m.Path)
	out, err := cmd.Output()
	var found struct{ Dir, Sum, Error string }
	switch unreadable := json.Unmarshal(out, &found); {
	case found.Error != "":
		return "", errors.New(found.Error)
	case err != nil:
		return "", err
	case unreadable != nil:
		return "", unreadable
	case found.Sum != m.Sum:
		return "", fmt.Errorf("%s is not the source from which this program was built", found.Dir)
	}
	return found.Dir, nil
}

// goCommand returns a go command that builds for this host, and ignores any workspace of the user's around dir.
func goCommand(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "GOWORK=off", "GOOS="+runtime.GOOS, "GOARCH="+runtime.GOARCH)
	cmd.Stderr = cli.StatusOf(ctx).Stderr()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that it stops its compilers
	cmd.WaitDelay = 5 * time.Second
	return cmd
}
