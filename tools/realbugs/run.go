package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/internal/child"
)

// zooKeeper stands for the tcp:// backend of examples/zookeeper. locksim starts the other servers itself.
const zooKeeper = "ZooKeeper"

// A report is what realbugs reads of locksim probe --json.
type report struct {
	ExitCode    int       `json:"exit_code"`
	Message     string    `json:"message"`
	Seconds     float64   `json:"wall_seconds"`
	Planned     int       `json:"planned"`
	Interrupted bool      `json:"interrupted"`
	Findings    []finding `json:"findings"`
	NotTested   []struct {
		What string `json:"what"`
	} `json:"not_tested"`
}

type finding struct {
	ID         string `json:"id"`
	Title      string `json:"title"`
	Probe      string `json:"probe"`
	Limitation bool   `json:"limitation"`
}

func (c *corpus) runCase(ctx context.Context, b bug) (r result, err error) {
	r.bug = b
	if c.collect {
		if r.brokenRuns, err = c.saved(b.id + "-broken"); err == nil {
			r.fixedRuns, err = c.saved(b.id + "-fixed")
		}
		return r, err
	}
	broken, err := c.install(ctx, b.library, b.broken)
	if err != nil {
		return r, err
	}
	fixed, err := c.install(ctx, b.library, b.fixed)
	if err != nil {
		return r, err
	}
	if c.installOnly {
		fmt.Printf("%s broken: %s\n%s fixed:  %s\n", b.id, broken, b.id, fixed)
		return r, nil
	}
	backend := b.library.backend
	if backend == zooKeeper {
		var stop func()
		if backend, stop, err = c.startZooKeeper(ctx); err != nil {
			return r, err
		}
		defer stop()
	}
	if r.brokenRuns, err = c.probe(ctx, b.id+"-broken", backend, broken); err != nil {
		return r, err
	}
	r.fixedRuns, err = c.probe(ctx, b.id+"-fixed", backend, fixed)
	return r, err
}

func (c *corpus) folder(name string, run int) string {
	return filepath.Join(c.cache, "runs", fmt.Sprintf("%s-%d", name, run))
}

// saved reads the reports that probe left in the run folders. There must be at least one.
func (c *corpus) saved(name string) ([]report, error) {
	var reports []report
	for run := 1; ; run++ {
		var r report
		text, err := os.ReadFile(filepath.Join(c.folder(name, run), "summary.json"))
		if run > 1 && errors.Is(err, fs.ErrNotExist) {
			return reports, nil
		}
		if err == nil {
			err = json.Unmarshal(text, &r)
		}
		if err != nil || r.Planned == 0 || r.ExitCode > 1 || r.Interrupted {
			return nil, errors.Join(fmt.Errorf("%s has no verdict", name), err)
		}
		reports = append(reports, r)
	}
}

// probe runs locksim probe c.runs times. A run without a verdict is an error, since the absence of a
// finding would mean nothing.
func (c *corpus) probe(ctx context.Context, name, backend, subject string) ([]report, error) {
	earlier, _ := fs.Glob(os.DirFS(c.cache), "runs/"+name+"-*") // the pattern is valid
	for _, folder := range earlier {
		if err := os.RemoveAll(filepath.Join(c.cache, folder)); err != nil {
			return nil, err
		}
	}
	var reports []report
	for run := 1; run <= c.runs; run++ {
		folder := c.folder(name, run)
		fmt.Fprintf(os.Stderr, "locksim probe --backend %s --subject '%s' --out %s\n", backend, subject, folder)
		text, err := output(ctx, "", c.locksim, "probe", "--backend", backend, "--subject", subject, "--json", "-", "--out", folder)
		var r report
		if bad := json.Unmarshal([]byte(text), &r); bad != nil || r.Planned == 0 || r.ExitCode > 1 {
			return nil, errors.Join(fmt.Errorf("%s has no verdict: %s", name, r.Message), err, bad)
		}
		fmt.Fprintf(os.Stderr, "%s: exit %d, %d probes, %.0f s; %s\n", name, r.ExitCode, r.Planned, r.Seconds, r.ids())
		reports = append(reports, r)
	}
	return reports, nil
}

// startZooKeeper returns the value of --backend, and a function that stops the server.
func (c *corpus) startZooKeeper(ctx context.Context) (backend string, stop func(), err error) {
	read, write, err := os.Pipe()
	if err != nil {
		return "", nil, err
	}
	defer read.Close()
	ctx, cancel := context.WithCancel(ctx)
	cmd := command(ctx, c.root, "bash", "examples/zookeeper/server.sh")
	cmd.Stdout, cmd.Stderr = write, os.Stderr
	child.SetParentDeathSignal(cmd, syscall.SIGTERM)
	ended := make(chan struct{})
	if err := errors.Join(child.Start(cmd, func(error) { close(ended) }), write.Close()); err != nil {
		cancel()
		return "", nil, err
	}
	stop = func() { cancel(); <-ended }
	line, err := bufio.NewReader(read).ReadString('\n')
	if err != nil {
		stop()
		return "", nil, errors.New("ZooKeeper did not start")
	}
	return strings.TrimSpace(line), stop, nil
}

// stopTimeout is how long a command may take to stop its servers and clients.
const stopTimeout = 30 * time.Second

func command(ctx context.Context, dir string, words ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir, cmd.WaitDelay = dir, stopTimeout
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd
}

// output runs a command in dir and returns its standard output. An error has the end of all output.
func output(ctx context.Context, dir string, words ...string) (string, error) {
	var stdout strings.Builder
	var tail child.Tail
	cmd := command(ctx, dir, words...)
	cmd.Stdout, cmd.Stderr = io.MultiWriter(&stdout, &tail), &tail
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w\n%s", strings.Join(words, " "), err, tail.String())
	}
	return stdout.String(), nil
}
