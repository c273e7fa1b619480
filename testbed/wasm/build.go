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
	work, err := os.MkdirTemp("", "lockproof-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(work)
	flag, netPatched, err := overlay(ctx, dir, work)
	if err != nil {
		return false, err
	}
	var flags []string
	if len(tags) > 0 {
		flags = append(flags, "-tags="+strings.Join(tags, ","))
	}
	if netPatched {
		flags = append(flags, flag)
	}
	return netPatched, goBuild(ctx, dir, file, flags, append(env, "GOOS=wasip1", "GOARCH=wasm"), explain)
}

// BuildNative compiles the main package in dir for the host into file.
func BuildNative(ctx context.Context, dir, file string) error {
	return goBuild(ctx, dir, file, nil, nil, func(output string) string { return output })
}

// killGrace is how long the go command may take to exit after it is interrupted.
const killGrace = 5 * time.Second

func goBuild(ctx context.Context, dir, file string, flags, env []string, explain func(output string) string) error {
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
	tool, err := exec.LookPath("go")
	if err != nil {
		return nil, errors.New("no go command in PATH; install Go (https://go.dev/dl)")
	}
	args := append([]string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", file}, flags...)
	cmd := exec.CommandContext(ctx, tool, append(args, ".")...)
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

// overlay writes a patch of package net to the directory work, and returns the go build flag
// that applies it. known is false if this version of package net cannot be patched.
func overlay(ctx context.Context, dir, work string) (flag string, known bool, err error) {
	root, err := goRoot(ctx, dir)
	if err != nil {
		return "", false, err
	}
	fake := filepath.Join(root, "src", "net", "net_fake.go")
	text, err := os.ReadFile(fake)
	if err != nil {
		return "", false, err
	}
	at := socketFunction.FindIndex(text)
	if at == nil {
		return "", false, nil
	}
	patched := string(text[:at[1]]) + socketHook + string(text[at[1]:])
	files := map[string]string{}
	for name, text := range map[string]string{"net_fake.go": patched, "simulated_wasip1.go": string(simulatedNet)} {
		file := filepath.Join(work, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			return "", false, err
		}
		files[filepath.Join(filepath.Dir(fake), name)] = file
	}
	list, err := json.Marshal(map[string]any{"Replace": files})
	if err != nil {
		return "", false, err
	}
	file := filepath.Join(work, "overlay.json")
	return "-overlay=" + file, true, os.WriteFile(file, list, 0o600)
}

// goRoot returns the GOROOT of the toolchain that builds dir, which its go.mod may select.
func goRoot(ctx context.Context, dir string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", "env", "GOROOT")
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go env GOROOT: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}
