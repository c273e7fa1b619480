package faketime

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// BuildGo compiles the main package in dir into file, with the go command. The user's GOPROXY, GOFLAGS
// and the like apply.
//
// patched reports whether a [Clock] reaches the program's time.Now. It is false on systems other than
// Linux, and for an installation of Go that this package cannot patch.
func BuildGo(ctx context.Context, dir, file string) (patched bool, err error) {
	patch, err := timePatch(ctx, dir)
	if err != nil {
		return false, err
	}
	args := []string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", file}
	if patch != nil {
		work, err := os.MkdirTemp("", "lockproof-")
		if err != nil {
			return false, err
		}
		defer os.RemoveAll(work)
		flag, err := patch.write(work)
		if err != nil {
			return false, err
		}
		args = append(args, flag)
	}
	args = append(args, ".")
	output, err := runGo(ctx, dir, args)
	if err != nil && outsideWorkspace.Match(output) {
		output, err = runGo(ctx, dir, args, "GOWORK=off")
	}
	if err != nil && len(output) > 0 {
		return false, fmt.Errorf("%s does not compile:\n%s", dir, output)
	}
	return patch != nil, err
}

// An overlay has files that replace or extend one package of the standard library, by path.
type overlay map[string][]byte

// timePatch returns a patch of package time, or nil if there can be none.
func timePatch(ctx context.Context, dir string) (overlay, error) {
	env, err := goEnv(ctx, dir)
	// The go command refuses to patch a toolchain that it has downloaded into the module cache.
	if err != nil || env.GOOS != "linux" || strings.HasPrefix(env.GOROOT, env.GOMODCACHE+string(filepath.Separator)) {
		return nil, err
	}
	return goOverlay(env.GOROOT)
}

// killGrace is how long the go command may take to exit after it is interrupted.
const killGrace = 5 * time.Second

func runGo(ctx context.Context, dir string, args []string, env ...string) (output []byte, err error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir, cmd.WaitDelay = dir, killGrace
	cmd.Env = append(os.Environ(), env...)
	output, err = cmd.CombinedOutput()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return output, err
}

// outsideWorkspace matches go's error for a module inside a workspace's directory that the
// workspace does not use.
var outsideWorkspace = regexp.MustCompile(`not one of the workspace modules|main modules? \(.*\) does not contain package`)

// write writes the files to the directory work, and returns the go build flag that puts them at their paths.
func (o overlay) write(work string) (flag string, err error) {
	replace := map[string]string{}
	for path, text := range o {
		replace[path] = filepath.Join(work, filepath.Base(path))
		if err := os.WriteFile(replace[path], text, 0o600); err != nil {
			return "", err
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	file := filepath.Join(work, "overlay.json")
	return "-overlay=" + file, os.WriteFile(file, list, 0o600)
}

// toolchain holds variables of go env.
type toolchain struct{ GOROOT, GOMODCACHE, GOOS string }

// goEnv describes the toolchain that builds dir, which its go.mod may select.
func goEnv(ctx context.Context, dir string) (env toolchain, err error) {
	cmd := exec.CommandContext(ctx, "go", "env", "-json", "GOROOT", "GOMODCACHE", "GOOS")
	cmd.Dir = dir
	out, err := cmd.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return env, errors.New("no go command in PATH; install Go (https://go.dev/dl)")
	}
	if err == nil {
		err = json.Unmarshal(out, &env)
	}
	if err != nil {
		return env, fmt.Errorf("go env in %s: %w", dir, err)
	}
	return env, nil
}
