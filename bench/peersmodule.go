package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/internal/checkout"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// PeersDir is the directory of the peers module in a checkout. The module is outside the
// workspace, so that its requirements do not affect the other modules.
const PeersDir = "bench/peers"

// FindPeersModule returns the path of PeersDir in the checkout that contains the working
// directory.
func FindPeersModule() (string, error) {
	if dir, found := checkout.Find(PeersDir + "/go.mod"); found {
		module := filepath.Join(dir, filepath.FromSlash(PeersDir))
		b, err := os.ReadFile(filepath.Join(module, "go.mod"))
		if err == nil && bytes.HasPrefix(b, []byte("module github.com/lockproof/lockproof/"+PeersDir)) {
			return module, nil
		}
	}
	return "", errors.New("cannot find " + PeersDir + " in this directory or above; run this in a checkout of github.com/lockproof/lockproof")
}

// RunPeersModule builds the peers command in the directory module and runs it with args. If
// ctx is canceled, it interrupts the command and returns its partial result, if any, marked
// Incomplete. It does not use `go run`, which would not forward the interrupt.
func RunPeersModule(ctx context.Context, module string, stderr io.Writer, args ...string) (*result.Result, error) {
	dir, err := tempdir.New("peers")
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Remove() }() // the next run removes leftovers
	program := filepath.Join(dir.Path(), "peers")
	build := exec.CommandContext(ctx, "go", "build", "-o", program, ".")
	build.Dir, build.Env = module, append(os.Environ(), "GOWORK=off")
	if output, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the peers: %w: %s", err, bytes.TrimSpace(output))
	}
	var stdout bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = module, &stdout, stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = time.Minute
	runErr := cmd.Run()
	r, err := result.Read(stdout.Bytes())
	switch {
	case ctx.Err() != nil && err == nil:
		r.Incomplete = true
		return r, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case runErr != nil:
		return nil, fmt.Errorf("measure the peers: %w", runErr)
	}
	return r, err
}
