package wasm

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/checkout"
)

// Node is a program of this module that runs in the simulator.
type Node struct {
	name string // of its directory in testbed/wasm
	what string
	// sources are the files whose change makes it another program, as patterns below the module.
	sources []string
}

// The nodes.
var (
	// NATS is the NATS server.
	NATS = Node{"natsnode", "the NATS server", []string{"../backends/nats/*.go"}}
	// Reference is the reference lock on NATS. The others are the same on other stores.
	Reference = Node{"locknode", "the reference lock", []string{
		"../sim/wasi/network/*.go", "../backends/*/*.go", "../backends/internal/*/*.go", "../lock/*.go", "../history/*.go",
		"../subjects/*.go", "../subjects/*/*.go", "../locktest/guest/*.go", "../live/*.go",
	}}
	ReferenceOnDynamoDB   = Node{"locknode/dynamodb", Reference.what, Reference.sources}
	ReferenceOnKubernetes = Node{"locknode/kubernetes", Reference.what, Reference.sources}
)

// Load returns the program. The first time it is compiled, from the source that this program was compiled
// from; then it is in the user's cache directory. progress is told before something takes long.
func (n Node) Load(ctx context.Context, progress func(line string)) ([]byte, error) {
	module, err := moduleDir()
	if err != nil {
		return nil, err
	}
	sum, err := sumOf(module, append([]string{"go.mod", "go.sum", "wasm/" + n.name + "/*.go", "wasm/build.go", "wasm/overlay.go", "wasm/*.txt"}, n.sources...)...)
	if err != nil {
		return nil, err
	}
	user, err := os.UserCacheDir()
	if err != nil {
		return nil, fmt.Errorf("no place to keep %s: %w", n.what, err)
	}
	dir := filepath.Join(user, "lockproof")
	name := strings.ReplaceAll(n.name, "/", "-")
	file := filepath.Join(dir, name+"-"+sum+".wasm")
	if wasm, err := os.ReadFile(file); !errors.Is(err, fs.ErrNotExist) {
		return wasm, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	work, err := os.MkdirTemp(dir, "."+name+"-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(work)
	progress("compiling " + n.what + " for the simulator; the first time this takes some minutes")
	built := filepath.Join(work, name+".wasm")
	// Before a release the modules of a checkout find each other by its workspace, whatever the user's is.
	main := filepath.Join(module, "wasm", filepath.FromSlash(n.name))
	if connected, err := buildForWASI(ctx, main, built, []string{"-tags=lite"}, []string{"GOWORK="}); err != nil {
		return nil, err
	} else if !connected {
		return nil, fmt.Errorf("%s needs the network of the simulator, which cannot be built into programs of this version of Go; use %s", n.what, runtime.Version())
	}
	wasm, err := os.ReadFile(built)
	if err != nil {
		return nil, err
	}
	return wasm, os.Rename(built, file)
}

// moduleDir returns the directory of the module that contains this package.
func moduleDir() (string, error) {
	_, file, _, _ := runtime.Caller(0)
	dir := filepath.Dir(filepath.Dir(file))
	if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil && filepath.IsAbs(dir) {
		return dir, nil
	}
	// It was compiled with -trimpath, or its source is gone.
	if dir, found := checkout.Find("testbed/wasm/natsnode/main.go"); found {
		return filepath.Join(dir, "testbed"), nil
	}
	return "", errors.New("the programs of the simulator are compiled from the source of this program, which is no longer there; run this in a checkout of the repository")
}

// sumOf names the state of the files that match patterns below dir.
func sumOf(dir string, patterns ...string) (string, error) {
	h := sha256.New()
	fmt.Fprintln(h, runtime.Version())
	for _, pattern := range patterns {
		files, err := filepath.Glob(filepath.Join(dir, filepath.FromSlash(pattern)))
		if err != nil {
			return "", err
		}
		slices.Sort(files)
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				return "", err
			}
			fmt.Fprintln(h, filepath.Base(file), len(text))
			_, _ = h.Write(text)
		}
	}
	return hex.EncodeToString(h.Sum(nil))[:16], nil
}
