// Package wasm builds WebAssembly programs (WASI preview 1) for the simulator with the go
// command, and turns them into subjects. It also provides the NATS server and the
// reference lock as such programs.
package wasm

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/faketime"
)

// Build compiles the main package in dir to the WebAssembly file, with the given build tags.
// The user's GOPROXY, GOFLAGS and the like apply. The error explains which packages do not
// compile for WASI.
//
// netPatched reports whether the program's package net reaches the simulated network. It is
// false for a version of Go that this package cannot patch; the program must then dial with
// sim/wasi/network.
func Build(ctx context.Context, dir, file string, tags ...string) (netPatched bool, err error) {
	return buildWASI(ctx, dir, file, tags, nil)
}

func buildWASI(ctx context.Context, dir, file string, tags, env []string) (netPatched bool, err error) {
	patch, err := netPatch(ctx, dir)
	if err != nil {
		return false, err
	}
	var flags []string
	if len(tags) > 0 {
		flags = append(flags, "-tags="+strings.Join(tags, ","))
	}
	return patch != nil, goBuild(ctx, dir, file, patch, flags, append(env, "GOOS=wasip1", "GOARCH=wasm"), explain)
}

// BuildNative compiles the main package in dir for the host into file.
//
// timePatched reports whether clock faults reach the program's time.Now. It is false on systems other
// than Linux, and for an installation of Go that this package cannot patch.
func BuildNative(ctx context.Context, dir, file string) (timePatched bool, err error) {
	patch, err := timePatch(ctx, dir)
	if err != nil {
		return false, err
	}
	return patch != nil, goBuild(ctx, dir, file, patch, nil, nil, func(output string) string { return output })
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
	return faketime.GoOverlay(env.GOROOT)
}

// killGrace is how long the go command may take to exit after it is interrupted.
const killGrace = 5 * time.Second

func goBuild(ctx context.Context, dir, file string, patch overlay, flags, env []string, explain func(string) string) error {
	if patch != nil {
		work, err := os.MkdirTemp("", "lockproof-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(work)
		flag, err := patch.write(work)
		if err != nil {
			return err
		}
		flags = append(flags, flag)
	}
	output, err := runGo(ctx, dir, file, flags, env)
	if err != nil && outsideWorkspace.Match(output) {
		output, err = runGo(ctx, dir, file, flags, append(slices.Clone(env), "GOWORK=off"))
	}
	if err != nil && ctx.Err() == nil && len(output) > 0 {
		return fmt.Errorf("%s does not compile:\n%s", dir, explain(string(output)))
	}
	return err
}

func runGo(ctx context.Context, dir, file string, flags, env []string) (output []byte, err error) {
	args := append([]string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", file}, flags...)
	cmd := exec.CommandContext(ctx, "go", append(args, ".")...)
	cmd.Dir, cmd.WaitDelay = dir, killGrace
	cmd.Env = append(os.Environ(), env...)
	output, err = cmd.CombinedOutput()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return output, err
}

var (
	// outsideWorkspace matches go's error for a module inside a workspace's directory that the
	// workspace does not use.
	outsideWorkspace = regexp.MustCompile(`not one of the workspace modules|main modules? \(.*\) does not contain package`)
	// excluded matches go's error for a package with no files for the platform.
	excluded = regexp.MustCompile(`build constraints exclude all Go files in (\S+)`)
	// undefined matches the compiler's error for a name that the platform lacks.
	undefined = regexp.MustCompile(`undefined: ((?:syscall|unix|os|signal)\.\w+)`)
)

// explain appends to the go command's output a list of what WASI lacks.
func explain(output string) string {
	var reasons []string
	note := func(reason string) {
		if !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	for _, found := range excluded.FindAllStringSubmatch(output, -1) {
		note(found[1] + " has no files for wasip1: it needs an operating system, or cgo")
	}
	for _, found := range undefined.FindAllStringSubmatch(output, -1) {
		note("WASI has no " + found[1])
	}
	if len(reasons) == 0 {
		return output
	}
	return output + "\nWhy:\n  " + strings.Join(reasons, "\n  ") +
		"\nMove that code to a file with //go:build !wasip1, or replace the offending module in go.mod."
}

// simulatedNet is the file that the overlay adds to package net.
//
//go:embed simulated.go.txt
var simulatedNet []byte

// socketFunction matches the signature of the function in net_fake.go that creates every
// socket.
var socketFunction = regexp.MustCompile(`(?m)^func socket\(ctx context\.Context, net string, family, sotype, proto int, ipv6only bool, laddr, raddr sockaddr, .*\) \(\*netFD, error\) \{$`)

const socketHook = `
	if fd, ok, err := simulated(ctx, net, family, sotype, laddr, raddr); ok {
		return fd, err
	}`

// netPatch returns a patch of package net, or nil if this version of it cannot be patched.
func netPatch(ctx context.Context, dir string) (overlay, error) {
	env, err := goEnv(ctx, dir)
	if err != nil {
		return nil, err
	}
	fake := filepath.Join(env.GOROOT, "src", "net", "net_fake.go")
	text, err := os.ReadFile(fake)
	if err != nil {
		return nil, err
	}
	at := socketFunction.FindIndex(text)
	if at == nil {
		return nil, nil
	}
	return overlay{
		fake: slices.Concat(text[:at[1]], []byte(socketHook), text[at[1]:]),
		filepath.Join(filepath.Dir(fake), "simulated_wasip1.go"): simulatedNet,
	}, nil
}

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
