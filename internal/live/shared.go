package live

import (
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

// Shared is a process that hosts many clients, each on a Channel. Its program must have
// protocol.CanHostMany. Killing or closing the process ends the Shared and its goroutines.
type Shared struct {
	process *Process

	mu       sync.Mutex
	channels map[int64]*Channel // those that are open
	last     int64              // the number of the newest channel
	unsent   []byte
	sendable sync.Cond // signaled when unsent grows or err is set
	err      error
}

// Share takes over the input and output of p. The caller must still call p.Close or p.Kill.
func Share(p *Process) *Shared {
	s := &Shared{process: p, channels: map[int64]*Channel{}}
	s.sendable.L = &s.mu
	go s.read()
	go s.write()
	return s
}

// Open returns the transport of a new client.
func (s *Shared) Open() *Channel {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	c := &Channel{shared: s, number: s.last}
	c.receivable.L = &s.mu
	s.channels[c.number] = c
	return c
}

// Err returns why the process is unusable, or nil. The message completes the sentence "the program ...".
// A process that hangs has no error: only its clients can tell that it does not respond.
func (s *Shared) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.err
}

// read delivers the program's messages until there is an error, and then fails all channels.
func (s *Shared) read() {
	var err error
	for err == nil {
		err = s.deliverNext()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err = err
	s.sendable.Signal()
	for _, c := range s.channels {
		c.receivable.Broadcast()
	}
}

// deliverNext queues the next message for its channel, or discards it if the channel is closed.
func (s *Shared) deliverNext() error {
	m, err := s.process.receive()
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.channel < 1 || m.channel > s.last {
		return s.process.withOutput(fmt.Errorf("sent a message without the channel of a client: %.200q", redact.String(string(m.line))))
	}
	if c := s.channels[m.channel]; c != nil {
		c.received = append(c.received, m.line)
		c.receivable.Signal()
	}
	return nil
}

// write is the only writer of the program's input, so that no client waits for a full pipe.
func (s *Shared) write() {
	// A paused program may leave its input unread for any time.
	_ = s.process.stdin.SetWriteDeadline(time.Time{})
	for lines := s.takeUnsent(); lines != nil; lines = s.takeUnsent() {
		// If this fails, the reader learns why or the requests time out.
		_, _ = s.process.stdin.Write(lines)
	}
}

// takeUnsent waits for lines to send. It returns nil once the process is unusable.
func (s *Shared) takeUnsent() []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.unsent == nil && s.err == nil {
		s.sendable.Wait()
	}
	lines := s.unsent
	s.unsent = nil
	return lines
}

// Channel is one client of a Shared. It implements program.Transport.
type Channel struct {
	shared *Shared
	number int64

	// Guarded by shared.mu:
	received   [][]byte
	receivable sync.Cond // signaled when received grows, closed is set or shared.err is set
	closed     bool
}

var _ program.Transport = (*Channel)(nil)

// Send implements program.Transport. The line must begin with the brace of a request.
func (c *Channel) Send(line []byte) error {
	c.shared.mu.Lock()
	defer c.shared.mu.Unlock()
	return c.sendLocked(line)
}

func (c *Channel) sendLocked(line []byte) error {
	s := c.shared
	if c.closed {
		return program.ErrStopped
	}
	if s.err != nil {
		return s.err
	}
	s.unsent = append(s.unsent, `{"channel":`...)
	s.unsent = strconv.AppendInt(s.unsent, c.number, 10)
	s.unsent = append(s.unsent, ',')
	s.unsent = append(s.unsent, line[1:]...)
	s.sendable.Signal()
	return nil
}

// Receive implements program.Transport. It returns the messages that came before a failure of the process.
func (c *Channel) Receive() ([]byte, error) {
	s := c.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(c.received) == 0 && !c.closed && s.err == nil {
		c.receivable.Wait()
	}
	if c.closed {
		return nil, program.ErrStopped
	}
	if len(c.received) == 0 {
		return nil, s.err
	}
	line := c.received[0]
	c.received = c.received[1:]
	return line, nil
}

// Close drops the client, without waiting for the program. The caller must already have cut the client's
// connections, because the program may go on to release its leases. Close is idempotent.
func (c *Channel) Close() {
	c.shared.mu.Lock()
	defer c.shared.mu.Unlock()
	_ = c.sendLocked([]byte(`{"type":"` + protocol.Drop + `"}` + "\n")) // fails only if there is nothing to drop
	c.closed = true
	c.received = nil
	delete(c.shared.channels, c.number)
	c.receivable.Broadcast()
}

// Stopped reports whether the process is paused.
func (c *Channel) Stopped() bool { return c.shared.process.Stopped() }

// Output returns the last output of the process, which may be that of other clients.
func (c *Channel) Output() string { return c.shared.process.Output() }
