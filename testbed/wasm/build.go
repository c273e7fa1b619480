// Package wasm makes programs for the simulator (WASI preview 1) with the go command.
package wasm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Build compiles the main package in dir for WASI into file, with the given build tags. Settings of the user such as GOPROXY and
// GOFLAGS apply. The error says which packages do not compile, and why.
//
// Package net of the program reaches the simulated network, unless connected is false: the Go command is
// then of a version that this package does not know, and the program needs sim/wasi/network.
func Build(ctx context.Context, dir, file string, tags ...string) (connected bool, err error) {
	var flags []string
	if len(tags) > 0 {
		flags = []string{"-tags=" + strings.Join(tags, ",")}
	}
	return buildForWASI(ctx, dir, file, flags, nil)
}

func buildForWASI(ctx context.Context, dir, file string, flags, env []string) (connected bool, err error) {
	work, err := os.MkdirTemp("", "lockproof-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(work)
	flag, connected, err := overlay(ctx, dir, work)
	if err != nil {
		return false, err
	}
	if connected {
		flags = append(slices.Clone(flags), flag)
	}
	return connected, goBuild(ctx, dir, file, flags, append(env, "GOOS=wasip1", "GOARCH=wasm"), explain)
}

// BuildNative compiles the main package in dir for this machine into file.
func BuildNative(ctx context.Context, dir, file string) error {
	return goBuild(ctx, dir, file, nil, nil, func(output string) string { return output })
}

// killGrace is how long the go command may take to end when it is interrupted.
const killGrace = 5 * time.Second

func goBuild(ctx context.Context, dir, file string, flags, env []string, explain func(output string) string) error {
	said, err := runGo(ctx, dir, file, flags, env)
	if err != nil && outsideWorkspace.Match(said) {
		said, err = runGo(ctx, dir, file, flags, append(slices.Clone(env), "GOWORK=off"))
	}
	if err != nil && ctx.Err() == nil && len(said) > 0 {
		return fmt.Errorf("%s does not compile:\n%s", dir, explain(string(said)))
	}
	return err
}

func runGo(ctx context.Context, dir, file string, flags, env []string) (said []byte, err error) {
	tool, err := exec.LookPath("go")
	if err != nil {
		return nil, errors.New("there is no go command in PATH; install Go (https://go.dev/dl)")
	}
	args := append([]string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-w", "-o", file}, flags...)
	cmd := exec.CommandContext(ctx, tool, append(args, ".")...)
	cmd.Dir, cmd.WaitDelay = dir, killGrace
	cmd.Env = append(os.Environ(), env...)
	said, err = cmd.CombinedOutput()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return said, err
}

var (
	// outsideWorkspace is what go says of a module that is below a workspace, but not a part of it.
	outsideWorkspace = regexp.MustCompile(`not one of the workspace modules|main modules? \(.*\) does not contain package`)
	// excluded is what go says of a package without a file for the platform.
	excluded = regexp.MustCompile(`build constraints exclude all Go files in (\S+)`)
	// undefined is what the compiler says of a name that the platform does not have.
	undefined = regexp.MustCompile(`undefined: ((?:syscall|unix|os|signal)\.\w+)`)
)

// explain adds to the output of the go command what WASI does not have.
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
		"\nPut what needs it into a file with //go:build !wasip1, or replace the module that does in go.mod."
}
