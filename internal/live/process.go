package live

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/live/lastwords"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

// Process is a client that runs as a child process in its own process group. It implements
// program.Transport.
type Process struct {
	cmd    *exec.Cmd
	stdin  *os.File
	stdout *os.File
	lines  *protocol.LineReader
	output child.Tail    // standard error and stray lines
	done   chan struct{} // closed when the process has exited
	result error         // from Wait; valid once done is closed

	// groups has the program's process group and those of its descendants: a wrapper like timeout(1)
	// creates its own. It is set when the program sends its first message.
	groups atomic.Pointer[[]int]
	// family has the program's descendants, even those that have detached.
	family *child.Family
	// sweep calls family.Kill, but only once.
	sweep    func()
	orphaned atomic.Bool

	mu      sync.Mutex
	stops   int    // calls of Stop not yet undone by Continue
	killed  bool   // by Kill or Close
	stray   string // the first line that was no message
	closing sync.Once
}

var _ program.Transport = (*Process)(nil)

const (
	// writeTimeout is how long a program may leave its input unread while the pipe is full.
	writeTimeout = 10 * time.Second
	// exitTimeout is how long a program may take to exit after its input is closed, before it is
	// killed.
	exitTimeout = time.Second
	// maxStray is how many bytes of a stray line are shown.
	maxStray = 1000
)

// StartProcess starts a program that speaks the subject protocol. The caller must call Close or Kill.
func StartProcess(command []string) (*Process, error) { return Launcher{}.StartProcess(command) }

// StartProcess is like the function [StartProcess], with the tracing that l asks for.
func (l Launcher) StartProcess(command []string) (*Process, error) {
	if len(command) == 0 {
		return nil, errors.New("live: no command")
	}
	if l.Env == nil {
		l.Env = os.Environ()
	}
	p := newProcess(command, l.Env)
	stdin, in, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("live: %w", err)
	}
	out, stdout, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("live: %w", err), stdin.Close(), in.Close())
	}
	p.stdin, p.stdout, p.lines = in, out, protocol.NewLineReader(out)
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr, p.cmd.WaitDelay = stdin, stdout, &p.output, exitTimeout
	err = p.start(l, func() {})
	_, _ = stdin.Close(), stdout.Close() // the child has its own copies
	if err != nil {
		return nil, errors.Join(err, in.Close(), out.Close())
	}
	return p, nil
}

// newProcess returns a process that has not started, with a family and a process group of its own.
func newProcess(command, env []string) *Process {
	p := &Process{cmd: exec.Command(command[0], command[1:]...), done: make(chan struct{}), family: child.NewFamily()}
	p.cmd.Env = slices.Concat(env, []string{p.family.Variable()})
	setProcessGroup(p.cmd)
	return p
}

// start starts the process so that none of its descendants outlives this one. Once the process has
// exited, start's goroutine calls exited, and then closes p.done.
func (p *Process) start(l Launcher, exited func()) error {
	guarded := make(chan struct{})
	defer close(guarded)
	err := l.start(p.cmd, func(err error) {
		<-guarded
		p.result = err
		exited()
		close(p.done)
	})
	if err != nil {
		return fmt.Errorf("the program cannot be started: %w", err)
	}
	p.family.Adopt(p.PID())
	p.sweep = sync.OnceFunc(p.family.Kill)
	return nil
}

// Send implements program.Transport.
func (p *Process) Send(line []byte) error {
	if err := p.stdin.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return err
	}
	_, err := p.stdin.Write(line)
	return err
}

// Receive implements program.Transport. It skips output that is no message: see Stray.
func (p *Process) Receive() ([]byte, error) {
	m, err := p.receive()
	return m.line, err
}

// message is a line that claims to be part of the protocol.
type message struct {
	line    []byte
	channel int64
}

func (p *Process) receive() (message, error) {
	for {
		line, err := p.lines.Next()
		stray, m := splitLine(line)
		if err != nil && len(stray) == 0 { // other output may have any length
			return message{}, p.readError(err)
		}
		p.keepStray(stray)
		if m.line == nil {
			continue
		}
		if p.groups.Load() == nil {
			p.groups.Store(new(p.findGroups()))
		}
		return m, nil
	}
}

// splitLine separates other output from the message at the end of a line. Either may be absent.
func splitLine(line []byte) (stray []byte, m message) {
	var header struct {
		Type    protocol.ResponseType
		ID      any
		Channel int64
	}
	_ = json.Unmarshal(line, &header) // leaves Type empty unless the line is an object that has one
	// A logger's JSON may have a type too. With an id or a channel, an unknown one is an error of the adapter.
	known := []protocol.ResponseType{protocol.OK, protocol.Held, protocol.Lost, protocol.Error, protocol.Renewing, protocol.Renewed}
	addressed := header.ID != nil || header.Channel != 0
	if slices.Contains(known, header.Type) || header.Type != "" && addressed {
		return nil, message{line, header.Channel}
	}
	// A log line may end in JSON of its own, so only a valid response counts after other text.
	start := max(0, bytes.Index(line, []byte(`{"`)))
	response, err := protocol.DecodeResponse(line[start:])
	if err != nil {
		return line, message{}
	}
	return line[:start], message{line[start:], response.Channel}
}

func (p *Process) keepStray(text []byte) {
	text = bytes.TrimSpace(text)
	if len(text) == 0 {
		return
	}
	if len(text) > maxStray {
		text = []byte(redact.FromProcess().Slice(string(text), 0, maxStray) + "...")
	}
	fmt.Fprintf(&p.output, "(stdout) %s\n", text)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stray == "" {
		p.stray = string(text)
	}
}

// Output returns the program's last output: standard error, and the stray lines that Receive has skipped.
func (p *Process) Output() string { return p.output.String() }

// Quote returns the program's last lines and its message, for the end of an error; see lastwords.Quote.
func (p *Process) Quote(whose string) string { return p.output.Quote(whose) }

// Stray returns the first line on standard output that was no protocol message, or "".
func (p *Process) Stray() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stray
}

// readError closes the program's output, and explains why reading it failed with err.
func (p *Process) readError(err error) error {
	defer p.stdout.Close()
	p.mu.Lock()
	killed := p.killed
	p.mu.Unlock()
	if killed {
		return program.ErrStopped
	}
	if !errors.Is(err, io.EOF) {
		return p.withOutput(fmt.Errorf("wrote unreadable output: %w", err))
	}
	select {
	case <-p.done:
	case <-time.After(exitTimeout):
		return p.withOutput(errors.New("closed its standard output"))
	}
	if p.result == nil {
		return p.withOutput(errors.New("exited unexpectedly"))
	}
	return p.withOutput(fmt.Errorf("exited unexpectedly: %w", p.result))
}

// withOutput appends the program's own message to err. If the program has printed more than that, such
// as a stack trace, its last lines follow.
func (p *Process) withOutput(err error) error {
	message := lastwords.Cut(p.output.Message())
	if message != "" {
		err = fmt.Errorf("%w; stderr:\n%s", err, message)
	}
	if p.Output() != message {
		err = fmt.Errorf("%w%s", err, p.Quote("program"))
	}
	return err
}

// Close closes the program's input and waits for it to exit, killing it if it does not.
func (p *Process) Close() {
	p.mu.Lock()
	p.killed = true
	p.mu.Unlock()
	_ = p.stdin.Close()
	select {
	case <-p.done:
	case <-time.After(exitTimeout):
	}
	p.Kill()
}

// Kill kills the program and its descendants, and waits for the program to exit. It is idempotent.
func (p *Process) Kill() {
	p.mu.Lock()
	p.killed = true
	p.mu.Unlock()
	p.closing.Do(func() {
		select {
		case <-p.done: // its ID may have been reused
		default:
			p.freeze()
			p.groups.Store(new(slices.Concat(p.processGroups(), p.findGroups()))) // it may have started more
		}
		p.signal(kill)
		p.sweep()
		_ = p.stdin.Close()
	})
	<-p.done
}

// Stop pauses the program. Calls nest: each needs a matching Continue.
func (p *Process) Stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stops++
	if p.stops == 1 {
		p.freeze()
		p.signal(stop)
	}
}

// Continue undoes a Stop.
func (p *Process) Continue() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stops--
	if p.stops == 0 {
		p.signal(resume)
	}
}

// Stopped reports whether the program is paused.
func (p *Process) Stopped() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stops > 0
}

// Done returns a channel that is closed when the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// processGroups returns the IDs of the program's process groups.
func (p *Process) processGroups() []int {
	if groups := p.groups.Load(); groups != nil {
		return *groups
	}
	return p.findGroups()
}

// PID returns the process ID.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Memory returns the bytes of memory that the program and its descendants use, or 0 if that is unknown.
func (p *Process) Memory() uint64 { return child.Memory(p.Group()) }
