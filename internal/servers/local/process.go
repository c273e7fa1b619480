package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/live/faketime"
	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/locktest/subject"
)

const (
	// processStartTimeout bounds a start whose context has no earlier deadline.
	processStartTimeout = 2 * time.Minute
	// processStopTimeout bounds a graceful shutdown.
	processStopTimeout = 30 * time.Second
	// processPoll is how often a starting server is probed.
	processPoll = 20 * time.Millisecond
	// processTries is how many ports to try. These servers cannot pick a free port, and
	// another process may take the one that we picked.
	processTries = 5
)

// Process is a server running as a child process on 127.0.0.1, with its data in a temporary
// directory. It is safe for concurrent use.
type Process struct {
	// Access has the credentials of a client. Other local users may know them, so they give no right to
	// run commands or to write files.
	Access subject.Credentials

	name    string // for messages
	dir     *tempdir.Dir
	scratch *tempdir.Dir // for what is not data; may be nil
	sockets []string     // that the server creates elsewhere, and leaves behind
	needs   *Process     // started before this one, and stopped after it; may be nil
	// command returns the command that runs the server on a port, in the foreground.
	command func(port int) (*exec.Cmd, error)
	options []string // appended to that command
	// confined is set if no option keeps a client from choosing where the server writes.
	confined bool
	// ping describes the server at address. It fails unless that responds and is c, rather than
	// another that took the port first.
	ping func(ctx context.Context, address string, c *childProcess) (description string, err error)
	// create creates a namespace. It is nil if clients need none.
	create func(ctx context.Context, address, namespace string) error
	// clear implements Clear. It is nil unless a start is costly, and all that a client can leave behind can be found.
	clear func(ctx context.Context, address string, namespaces []string) error
	quit  os.Signal // requests a graceful shutdown
	// abort ends the server without saving its data. It is nil if quit is as quick.
	abort os.Signal
	// now asks the server at address for its wall clock. It is nil if the server cannot tell.
	now func(ctx context.Context, address string) (time.Time, error)

	// The first start fixes these.
	port        atomic.Int64
	description string

	mu      sync.Mutex
	local   *childProcess   // nil while shut down
	starts  int             // how often the server has come up
	clock   *faketime.Clock // nil unless FakeClock has succeeded
	ports   reservation
	portErr error // of extraPort
	stopped bool
}

// newestRelease returns the path with the highest version that matches one of the patterns, or
// "".
func newestRelease(patterns []string) string {
	best, newest := "", -1.0
	for _, pattern := range patterns {
		found, _ := filepath.Glob(pattern) // the patterns are well-formed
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

// extraPort reserves a port that the server needs besides that for clients. If there is none, Start fails.
func (p *Process) extraPort() int {
	port, err := p.ports.reserve()
	p.portErr = cmp.Or(p.portErr, err)
	return port
}

// Describe returns a short description of the server, such as its name and version.
func (p *Process) Describe() string { return p.description }

// Dir returns the directory of the server's data.
func (p *Process) Dir() string { return p.dir.Path() }

// DataDir is like Dir, but for a server that keeps its data in another, as Kubernetes does in etcd, it returns that one's.
func (p *Process) DataDir() string { return cmp.Or(p.needs, p).Dir() }

// CreateNamespace creates a table or a namespace, on servers whose clients do not create their own.
func (p *Process) CreateNamespace(ctx context.Context, name string) error {
	if p.create == nil {
		return nil
	}
	return p.create(ctx, p.Address(), name)
}

// Clear removes the given namespaces, and returns nil only if clients then find the server as it was when it
// started. The server must have no clients. After an error it is fit only to be stopped.
//
// Only a Kubernetes API server can be cleared, and only if it was never shut down.
func (p *Process) Clear(ctx context.Context, namespaces ...string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.clear == nil:
		return fmt.Errorf("servers: clear %s: %w", p.name, errors.ErrUnsupported)
	case p.local == nil || p.starts > 1 || p.local.exitError() != nil:
		return fmt.Errorf("servers: clear %s: it has been down", p.name)
	}
	if err := p.clear(ctx, p.Address(), namespaces); err != nil {
		return fmt.Errorf("servers: clear %s: %w", p.name, err)
	}
	return nil
}

// Address returns the server's host:port.
func (p *Process) Address() string { return loopback(int(p.port.Load())) }

// Start restarts a server that was shut down, with the same port and data. It does nothing to
// a running server, and fails after Stop.
func (p *Process) Start(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.stopped:
		return fmt.Errorf("servers: the %s server was stopped", p.name)
	case p.portErr != nil:
		return p.portErr
	case p.local != nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case p.needs != nil:
		if err := p.needs.Start(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, processStartTimeout)
	defer cancel()
	var err error
	for range processTries {
		port, canRetry := int(p.port.Load()), false
		if port == 0 {
			free, err := p.ports.reserve()
			if err != nil {
				return err
			}
			port, canRetry = free, true
		}
		if err = p.launch(ctx, port); err == nil {
			p.port.Store(int64(port))
			return nil
		}
		if !canRetry || ctx.Err() != nil {
			break
		}
	}
	return fmt.Errorf("servers: %s did not start: %w", p.name, err)
}

// launch is called with p.mu held.
func (p *Process) launch(ctx context.Context, port int) error {
	cmd, err := p.command(port)
	if err != nil {
		return err
	}
	cmd.Args, cmd.Env = append(cmd.Args, p.options...), environ("HOME="+p.Dir())
	if p.confined {
		cmd.Env = append(cmd.Env, "TMPDIR="+p.Dir())
		confine(cmd, p.Dir())
	}
	local, err := startChild(cmd, p.clock)
	if err != nil {
		return err
	}
	tick := time.NewTicker(processPoll)
	defer tick.Stop()
	for {
		description, err := p.ping(ctx, loopback(port), local)
		if exitErr := local.exitError(); exitErr != nil {
			return exitErr
		}
		if err == nil {
			if p.description == "" {
				p.description = description
			}
			p.local = local
			p.starts++
			return nil
		}
		select {
		case <-tick.C:
		case <-local.done:
		case <-ctx.Done():
			p.end(local) // a server that is still starting may not act on p.quit
			return fmt.Errorf("%w%s", err, local.out.Quote("server"))
		}
	}
}

// Shutdown stops the server gracefully and keeps its port and data for Start. Clients see
// their connections close. It does nothing if the server is not running.
func (p *Process) Shutdown() error { return p.ShutdownContext(context.Background()) }

// ShutdownContext is like Shutdown, but once ctx has ended, it does not let the server save its data.
func (p *Process) ShutdownContext(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shutdown(ctx)
	return nil
}

// end stops the server c as quickly as it can be stopped without leaving anything behind.
func (p *Process) end(c *childProcess) {
	if !c.quit(context.Background(), cmp.Or(p.abort, p.quit)) {
		c.stop()
	}
}

// shutdown is called with p.mu held.
func (p *Process) shutdown(ctx context.Context) {
	if p.local != nil && !p.local.quit(ctx, p.quit) {
		p.end(p.local)
	}
	p.local = nil
	if p.needs != nil {
		p.needs.Kill()
	}
}

// Kill kills the server and keeps its port and data for Start.
func (p *Process) Kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.local != nil {
		p.local.stop()
		p.local = nil
	}
}

// Stop stops the server permanently, waits for it to exit and deletes its data. It is
// idempotent.
func (p *Process) Stop() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.local != nil {
		p.end(p.local)
		p.local = nil
	}
	p.stopped = true
	for _, socket := range p.sockets {
		_ = os.Remove(socket) // not every release creates it
	}
	p.sockets = nil
	p.ports.release()
	err := p.dir.Remove()
	if p.scratch != nil {
		err = errors.Join(err, p.scratch.Remove())
	}
	if p.needs != nil {
		err = errors.Join(err, p.needs.Stop())
	}
	return err
}
