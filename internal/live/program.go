package live

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/internal/live/child"
)

// escape matches a terminal's control sequence, such as one for a color.
var escape = regexp.MustCompile(`\x1b\[[0-9;?]*[A-Za-z]`)

// StartProgram starts a program that speaks no protocol, with exactly the environment env. On Linux its output goes
// to a terminal, so that it is not buffered. onLine gets each line of standard output and standard error, on one
// goroutine. Once the program has exited, its descendants are killed, and Done is closed after the last line. The
// caller must call Kill.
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
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		p.readLines(ours, onLine)
	}()
	err = p.start(l, func() {
		for p.spares() && len(p.family.Marked()) > 0 {
			time.Sleep(orphanPoll)
		}
		p.signal(kill)
		p.sweep()
		_ = ours.SetReadDeadline(time.Now().Add(exitTimeout)) // in case a descendant has escaped
		<-drained
	})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// maxOutputLine is the length from which a line of output is split.
const maxOutputLine = 1 << 20

// readLines passes on the lines of output until its end, and closes it.
func (p *Process) readLines(output *os.File, onLine func(string)) {
	defer output.Close()
	r := bufio.NewReaderSize(output, chunkSize)
	var text []byte
	for {
		b, more, err := r.ReadLine()
		text = append(text, b...)
		if more && len(text) < maxOutputLine {
			continue
		}
		if err != nil && len(text) == 0 {
			return
		}
		line := strings.Trim(escape.ReplaceAllString(string(text), ""), "\r")
		text = text[:0]
		fmt.Fprintln(&p.output, line)
		onLine(line)
	}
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
