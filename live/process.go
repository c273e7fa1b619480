package live

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/child"
	"github.com/lockproof/lockproof/subjects/program"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// Process is the program of one client, a child process with its own group. It implements
// program.Transport.
type Process struct {
	cmd    *exec.Cmd
	stdin  *os.File
	stdout *os.File
	lines  *protocol.LineReader
	stderr child.Tail
	gone   chan struct{} // closed when the process has ended
	result error         // how; valid once gone is closed

	mu      sync.Mutex
	stops   int  // without a Continue so far
	killed  bool // by Kill or Close
	closing sync.Once
}

var _ program.Transport = (*Process)(nil)

const (
	// writeTimeout is how long a program may leave its input unread while the pipe is full.
	writeTimeout = 10 * time.Second
	// leaveTimeout is how long a program may take to end after its input has ended. After that
	// it is killed.
	leaveTimeout = time.Second
)

// StartProcess starts a program. The goroutine behind it ends with the process, which Close or Kill
// must end.
func StartProcess(command []string) (*Process, error) {
	if len(command) == 0 {
		return nil, errors.New("live: no command")
	}
	p := &Process{cmd: exec.Command(command[0], command[1:]...), gone: make(chan struct{})}
	stdin, in, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("live: %w", err)
	}
	out, stdout, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("live: %w", err), stdin.Close(), in.Close())
	}
	p.stdin, p.stdout, p.lines = in, out, protocol.NewLineReader(out)
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr, p.cmd.WaitDelay = stdin, stdout, &p.stderr, leaveTimeout
	ownGroup(p.cmd)
	err = child.Start(p.cmd, func(err error) {
		p.result = err
		close(p.gone)
	})
	_, _ = stdin.Close(), stdout.Close() // the process has its own
	if err != nil {
		return nil, errors.Join(fmt.Errorf("the program cannot be started: %w", err), in.Close(), out.Close())
	}
	return p, nil
}

// Send implements program.Transport.
func (p *Process) Send(line []byte) error {
	if err := p.stdin.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := p.stdin.Write(line)
	return err
}

// Receive implements program.Transport.
func (p *Process) Receive() ([]byte, error) {
	line, err := p.lines.Next()
	if err == nil {
		return line, nil
	}
	defer p.stdout.Close()
	p.mu.Lock()
	killed := p.killed
	p.mu.Unlock()
	if killed {
		return nil, program.ErrStopped
	}
	if !errors.Is(err, io.EOF) {
		return nil, p.explained(fmt.Errorf("wrote what cannot be read: %w", err))
	}
	select {
	case <-p.gone:
	case <-time.After(leaveTimeout):
		return nil, p.explained(errors.New("closed its standard output"))
	}
	if p.result == nil {
		return nil, p.explained(errors.New("ended by itself"))
	}
	return nil, p.explained(fmt.Errorf("ended by itself: %w", p.result))
}

// explained adds what the program wrote last to standard error.
func (p *Process) explained(err error) error {
	if said := p.stderr.String(); said != "" {
		return fmt.Errorf("%w; it said:\n%s", err, said)
	}
	return err
}

// Close implements program.Transport: it ends the program's input and waits until it is gone. A program that
// does not end by itself is killed.
func (p *Process) Close() {
	p.mu.Lock()
	p.killed = true
	p.mu.Unlock()
	_ = p.stdin.Close()
	timer := time.NewTimer(leaveTimeout)
	defer timer.Stop()
	select {
	case <-p.gone:
	case <-timer.C:
	}
	p.Kill()
}

// Kill kills the program and all that it has started, and waits until it is gone. It may be
// called more than once.
func (p *Process) Kill() {
	p.mu.Lock()
	p.killed = true
	p.mu.Unlock()
	p.closing.Do(func() {
		p.signal(kill)
		_ = p.stdin.Close()
	})
	<-p.gone
}

// Stop stops the program until Continue was called as often.
func (p *Process) Stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stops++; p.stops == 1 {
		p.signal(stop)
	}
}

// Continue undoes a Stop.
func (p *Process) Continue() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stops--; p.stops == 0 {
		p.signal(resume)
	}
}

// Stopped reports whether the program is stopped, and so cannot answer.
func (p *Process) Stopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stops > 0
}

// Done returns a channel that is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.gone }

// PID returns the number of the process.
func (p *Process) PID() int { return p.cmd.Process.Pid }
