package wasm

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// simulatedNet is a file that package net gets.
//
//go:embed simulated.go.txt
var simulatedNet []byte

// socketFunction matches the beginning of the function of package net that makes every socket, in the file
// that pretends to have a network.
var socketFunction = regexp.MustCompile(`(?m)^func socket\(ctx context\.Context, net string, family, sotype, proto int, ipv6only bool, laddr, raddr sockaddr, .*\) \(\*netFD, error\) \{$`)

const simulatedFirst = `
	if fd, ok, err := simulated(ctx, net, family, sotype, laddr, raddr); ok {
		return fd, err
	}`

// overlay returns the flag of go build that connects package net to the simulated network. The files that
// it needs are written to work. known is false if the package is another one than this knows; then programs
// need sim/wasi/network.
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
	patched := string(text[:at[1]]) + simulatedFirst + string(text[at[1]:])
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

// goRoot returns the directory of the Go that builds what is in dir, which a go.mod can choose.
func goRoot(ctx context.Context, dir string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", "env", "GOROOT")
	cmd.Dir = dir
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go env GOROOT: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}
