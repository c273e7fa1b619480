//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/tools/internal/meter"
)

// A runner builds the programs that the cases need, and runs the cases.
type runner struct {
	// root is the repository, and dir has the runs, and the programs in bin. Both are absolute.
	root, dir string
	limit     time.Duration
	built     map[string]bool
}

func newRunner(root, dir string, limit time.Duration) (*runner, error) {
	root, rootErr := filepath.Abs(root)
	dir, dirErr := filepath.Abs(dir)
	return &runner{root: root, dir: dir, limit: limit, built: map[string]bool{}}, errors.Join(rootErr, dirErr)
}

// A row is the result of a case.
type row struct {
	speedCase
	// missing is the server or program without which the case was not run.
	missing string
	// used has a figure for each of the case's sizes.
	used []meter.Usage
	// surprises describe the runs that did not end as the case expects.
	surprises []string
	// output is the standard output of the last run, if the case asks for it.
	output string
}

// measure runs a case with each of its sizes.
func (r *runner) measure(ctx context.Context, c speedCase) (measured row, err error) {
	measured.speedCase = c
	if measured.missing, err = r.provide(ctx, c); err != nil || measured.missing != "" {
		return measured, err
	}
	for _, size := range c.sizes() {
		used, output, err := r.runOnce(ctx, c, size)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return measured, err
		}
		measured.used = append(measured.used, used)
		if used.Wall >= r.limit {
			measured.surprises = append(measured.surprises, fmt.Sprintf("interrupted at size %d", size))
		} else if used.Status != c.Exit {
			measured.surprises = append(measured.surprises, fmt.Sprintf("exit code %d at size %d", used.Status, size))
		}
		if c.Quote {
			measured.output = output
		}
	}
	return measured, nil
}

// provide builds our programs that c needs. It returns the name of any other program or server that this host lacks.
func (r *runner) provide(ctx context.Context, c speedCase) (missing string, err error) {
	for _, program := range c.Programs {
		if _, err := os.Stat(filepath.Join(r.root, "cmd", program)); err == nil {
			if err := r.build(ctx, program); err != nil {
				return "", err
			}
		} else if _, err := exec.LookPath(program); err != nil {
			return program, nil
		}
	}
	if c.Backend == "" {
		return "", nil
	}
	if err := r.build(ctx, "locksim"); err != nil {
		return "", err
	}
	state, err := exec.CommandContext(ctx, filepath.Join(r.dir, "bin", "locksim"), "doctor", c.Backend).Output()
	if err != nil {
		return "", fmt.Errorf("locksim doctor %s: %w", c.Backend, err)
	}
	if missingServer.Match(state) {
		return c.Backend, nil
	}
	return "", nil
}

// missingServer matches the line of locksim doctor for a server that is not installed.
var missingServer = regexp.MustCompile(`(?m)^\S+ +missing `)

func (r *runner) build(ctx context.Context, program string) error {
	if r.built[program] {
		return nil
	}
	r.built[program] = true
	cmd := exec.CommandContext(ctx, "go", "build", "-o", filepath.Join(r.dir, "bin", program), "./cmd/"+program)
	cmd.Dir, cmd.Stderr = r.root, os.Stderr
	return cmd.Run()
}

// runOnce prepares an empty folder for a case, and times its command there. It also returns the command's standard output.
func (r *runner) runOnce(ctx context.Context, c speedCase, size int) (used meter.Usage, output string, err error) {
	dir := filepath.Join(r.dir, c.Name, strconv.Itoa(size))
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return used, "", err
	}
	shell := func(script string) *exec.Cmd {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir = dir
		cmd.Env = append(cmd.Environ(), "N="+strconv.Itoa(size), "BACKEND="+c.Backend, "ROOT="+r.root,
			"DATA="+filepath.Join(r.root, "tools", "speed", "testdata"), "PATH="+filepath.Join(r.dir, "bin")+":"+os.Getenv("PATH"))
		return cmd
	}
	if printed, err := shell(c.Prepare).CombinedOutput(); err != nil {
		return used, "", fmt.Errorf("prepare: %w\n%s", err, printed)
	}
	// With exec, an interrupt reaches the command, and not a shell that waits for it.
	if used, err = meter.Run(ctx, shell("exec >output.txt 2>errors.txt; exec "+c.Run), r.limit, func() {}); err != nil {
		return used, "", err
	}
	text, err := os.ReadFile(filepath.Join(dir, "output.txt"))
	return used, string(text), err
}
