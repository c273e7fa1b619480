package live

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/internal/live/child"
)

// StartProgram starts a program that speaks no protocol, with exactly the environment env. On Linux its output goes
// to a terminal, so that it is not buffered. onLine gets each line of standard output and standard error, on one
// goroutine. Once the program has exited, its descendants are killed, and Done is closed after the last line. A program
// that prints too much is killed, and its Result wraps [ErrTooMuchOutput]. The caller must call Kill.
func StartProgram(command, env []string, onLine func(string)) (*Process, error) {
	return Launcher{}.StartProgram(command, env, onLine)
}

// StartProgram is like the function [StartProgram], with the tracing that l asks for.
func (l Launcher) StartProgram(command, env []string, onLine func(string)) (*Process, error) {
	p := newProcess(command, env)
	ours, theirs, err := child.OpenTerminal(p.cmd)
	if err != nil {
		return nil, fmt.Errorf("live: %w", err)
	}
	defer theirs.Close() // the child has its own copy
	p.cmd.Stdout, p.cmd.Stderr = theirs, theirs
	started, drained := make(chan bool, 1), make(chan error, 1)
	go func() {
		defer ours.Close()
		err := readLines(ours, outputLimits, func(line string) {
			fmt.Fprintln(&p.output, line)
			onLine(line)
		})
		if err != nil && <-started {
			p.signal(kill)
		}
		drained <- err
	}()
	err = p.start(l, func() {
		for p.spares() && len(p.family.Marked()) > 0 {
			time.Sleep(orphanPoll)
		}
		p.signal(kill)
		p.sweep()
		_ = ours.SetReadDeadline(time.Now().Add(exitTimeout)) // in case a descendant has escaped
		p.result = cmp.Or(<-drained, p.result)
	})
	started <- err == nil
	if err != nil {
		return nil, err
	}
	return p, nil
}

// Terminate sends SIGTERM to the program, but not to its children, as a container runtime does.
func (p *Process) Terminate() { _ = p.cmd.Process.Signal(syscall.SIGTERM) } // it may have exited

// orphanPoll is how soon the exit of the last orphan is noticed.
const orphanPoll = 100 * time.Millisecond

// Orphan kills the program, but not its descendants. Done is closed once they have exited too, or after Kill. On
// other systems than Linux it returns an error that wraps errors.ErrUnsupported.
func (p *Process) Orphan() error {
	if runtime.GOOS != "linux" {
		return fmt.Errorf("orphans can be tracked only on Linux: %w", errors.ErrUnsupported)
	}
	p.orphaned.Store(true)
	_ = p.cmd.Process.Kill() // it may have exited
	return nil
}

// spares reports whether the descendants may outlive the program.
func (p *Process) spares() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.orphaned.Load() && !p.killed
}

// Result returns how the program has ended: nil for exit status 0. Done must be closed.
func (p *Process) Result() error { return p.result }
