//go:build !lite

package servers

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/tempdir"
)

const (
	// installedStartTimeout bounds a start whose context has no earlier deadline.
	installedStartTimeout = 60 * time.Second
	// installedStopTimeout bounds how long a server may take to end in order.
	installedStopTimeout = 30 * time.Second
	// installedPoll is how often a starting server is asked.
	installedPoll = 20 * time.Millisecond
	// installedTries is how many ports are tried: these servers cannot choose a free
	// one themselves, and somebody may take one that was free a moment ago.
	installedTries = 5
)

// Process is a server that a system's package manager installs, started here as a
// child process on 127.0.0.1, with its data in a temporary directory. Its methods may
// be called from any goroutine.
type Process struct {
	name string // for messages
	dir  *tempdir.Dir
	// command is the server on a port. It stays in the foreground.
	command func(port int) (*exec.Cmd, error)
	// answers returns nil if the server at an address answers and is this process: on a
	// port that somebody else took first, another one may answer.
	answers func(ctx context.Context, address string, pid int) error
	quit    os.Signal // upon which it ends in order

	port atomic.Int64 // fixed by the first start

	mu      sync.Mutex
	local   *childProcess // nil while shut down
	stopped bool
}

// newestRelease returns the program of the newest release that is in one of the places, or "".
func newestRelease(places []string) string {
	best, newest := "", -1.0
	for _, place := range places {
		found, _ := filepath.Glob(place) // the patterns are right
		for _, program := range found {
			release := 0.0 // the last number in the path
			for _, number := range regexp.MustCompile(`\d+(\.\d+)?`).FindAllString(program, -1) {
				release, _ = strconv.ParseFloat(number, 64)
			}
			if release > newest {
				best, newest = program, release
			}
		}
	}
	return best
}

// Address is host:port of the server.
func (i *Process) Address() string { return loopback(int(i.port.Load())) }

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// Start starts a server that was shut down, on the same port and data. It does nothing
// to a server that runs, and fails after Stop.
func (i *Process) Start(ctx context.Context) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case i.stopped:
		return fmt.Errorf("servers: the %s server was stopped for good", i.name)
	case i.local != nil:
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, installedStartTimeout)
	defer cancel()
	var err error
	for range installedTries {
		port, again := int(i.port.Load()), false
		if port == 0 {
			free, err := freePorts(1)
			if err != nil {
				return err
			}
			port, again = free[0], true
		}
		if err = i.launch(ctx, port); err == nil {
			i.port.Store(int64(port))
			return nil
		}
		if !again || ctx.Err() != nil {
			break
		}
	}
	return fmt.Errorf("servers: %s did not start: %w", i.name, err)
}

// launch is called with i.mu held.
func (i *Process) launch(ctx context.Context, port int) error {
	cmd, err := i.command(port)
	if err != nil {
		return err
	}
	local, err := startChild(cmd)
	if err != nil {
		return err
	}
	tick := time.NewTicker(installedPoll)
	defer tick.Stop()
	for {
		err := i.answers(ctx, loopback(port), cmd.Process.Pid)
		if ended := local.ended(); ended != nil {
			return ended
		}
		if err == nil {
			i.local = local
			return nil
		}
		select {
		case <-tick.C:
		case <-local.done:
		case <-ctx.Done():
			local.quit(i.quit, installedStopTimeout)
			return fmt.Errorf("%w; it said:\n%s", err, local.out)
		}
	}
}

// Shutdown stops the server in an orderly way and keeps its port and data for Start.
// Clients see their connections close. It does nothing to a server that is not running.
func (i *Process) Shutdown() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.shutdown()
	return nil
}

// shutdown is called with i.mu held.
func (i *Process) shutdown() {
	if i.local != nil {
		i.local.quit(i.quit, installedStopTimeout)
		i.local = nil
	}
}

// Kill ends the server at once, as a crash would, and keeps its port and data for Start.
func (i *Process) Kill() {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.local != nil {
		i.local.stop()
		i.local = nil
	}
}

// Stop ends the server for good, with its data. It returns when the process is gone and
// may be called more than once.
func (i *Process) Stop() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.shutdown()
	i.stopped = true
	return i.dir.Remove()
}
