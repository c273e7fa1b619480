package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/live/lastwords"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/locktest/subject"
)

// Client is the harness's side of the subject protocol for one program.
type Client struct {
	env       subject.Env
	transport Transport
	can       []protocol.Capability

	mu     sync.Mutex // never held across a call of env or transport
	lastID int64
	calls  map[int64]*call
	leases map[int64]*lease // not yet released
	// released has the latest leases whose release has succeeded, oldest first.
	released []*lease
	err      error
	// unsolicited counts the unsolicited messages received after since.
	unsolicited int
	since       time.Duration
}

// call is a request in progress.
type call struct {
	request protocol.Request
	sent    instant

	// Guarded by Client.mu:
	response *protocol.Response
	received instant
	lease    *lease // granted by this request
	wake     context.CancelFunc
}

// A running program must respond within timeoutSlices times timeoutSlice, unless the request waits
// for the lock or the server. The timeout is counted in slices because the program or the host may
// stall during one.
const (
	timeoutSlice  = 500 * time.Millisecond
	timeoutSlices = 20
)

// maxUnsolicited is the maximum number of unsolicited messages per second.
const maxUnsolicited = 10_000

// maxReleased is how many released leases a client remembers, in case the program reports their loss. A benchmark
// has too many to keep them all.
const maxReleased = 1024

// validResponses lists the valid response types for each request type.
var validResponses = map[protocol.RequestType][]protocol.ResponseType{
	protocol.Describe:  {protocol.OK, protocol.Error},
	protocol.Init:      {protocol.OK, protocol.Error},
	protocol.Acquire:   {protocol.OK, protocol.Held, protocol.Error},
	protocol.Reenter:   {protocol.OK, protocol.Held, protocol.Lost, protocol.Error},
	protocol.Downgrade: {protocol.OK, protocol.Lost, protocol.Error},
	protocol.Check:     {protocol.OK, protocol.Lost},
	protocol.Renew:     {protocol.OK, protocol.Lost, protocol.Error},
	protocol.Release:   {protocol.OK, protocol.Lost, protocol.Error},
	protocol.Close:     {protocol.OK, protocol.Error},
	protocol.Clock:     {protocol.OK},
}

func newClient(env subject.Env, transport Transport) *Client {
	return &Client{env: env, transport: transport, calls: map[int64]*call{}, leases: map[int64]*lease{}}
}

func (c *Client) supports(a protocol.Capability) bool { return slices.Contains(c.can, a) }

// roundTrip sends a request and waits for the response. If prompt is set, the program must respond
// without blocking. When ctx is done, a request that grants, renews or releases a lease is canceled and
// its response still awaited; any other call is abandoned. A renewal or release may ignore that, so its
// wait ends only with the response or the client.
func (c *Client) roundTrip(ctx context.Context, r protocol.Request, prompt bool) (*call, error) {
	k, err := c.call(r)
	if k == nil {
		return nil, err
	}
	// If the send failed, the read loop will soon report why.
	err = c.wait(ctx, k, prompt || err != nil)
	cancelable := r.Type.Grants() || r.Type == protocol.Renew || r.Type == protocol.Release
	if err != nil && cancelable && ctx.Err() != nil {
		if err := c.send(protocol.Request{Type: protocol.Cancel, ID: k.request.ID}); err != nil {
			return nil, err
		}
		err = c.wait(context.WithoutCancel(ctx), k, r.Type.Grants())
	}
	return k, err
}

// call sends a request that needs a response. It returns a nil call if the client has ended, and
// both the call and an error if the send failed.
func (c *Client) call(r protocol.Request) (*call, error) {
	k := &call{sent: c.now()}
	c.mu.Lock()
	if c.err != nil {
		defer c.mu.Unlock()
		return nil, c.err
	}
	c.lastID++
	r.ID = c.lastID
	k.request = r
	c.calls[r.ID] = k
	c.mu.Unlock()
	return k, c.send(r)
}

// send writes a request. If it fails, the read loop reports why.
func (c *Client) send(r protocol.Request) error {
	line, err := protocol.Encode(r)
	if err == nil {
		err = c.transport.Send(line)
	}
	if err != nil {
		return fmt.Errorf("send %q to the program: %w", r.Type, err)
	}
	return nil
}

// wait waits until the call has a response or ctx is done.
func (c *Client) wait(ctx context.Context, k *call, prompt bool) error {
	slice := timeoutSlice
	if !prompt {
		slice = time.Hour
	}
	for silent := 0; silent < timeoutSlices; {
		asleep, wake := context.WithCancel(ctx)
		waiting, err := c.pending(k, wake)
		if waiting {
			err = c.env.Runtime.Sleep(asleep, slice)
			if again, ended := c.pending(k, nil); !again {
				waiting, err = false, ended
			}
		}
		wake()
		if !waiting || err != nil {
			return err
		}
		if prompt && !c.stopped() {
			silent++
		}
	}
	err := c.timeoutError(k.request.Type)
	c.end(err)
	return err
}

// timeoutError describes a request that got no response, with a remedy and the program's last output.
func (c *Client) timeoutError(request protocol.RequestType) error {
	remedy := "it hangs, or does not flush its responses: look for a call that blocks its main thread or event loop"
	if request.Grants() {
		remedy = "the request was canceled, so either the process hangs or the adapter keeps waiting: " +
			"make it return on cancellation, give the library a timeout, or define only try_acquire"
	}
	message := fmt.Sprintf("did not answer %q within %s; %s", request, timeoutSlices*timeoutSlice, remedy)
	if t, ok := c.transport.(interface{ Output() string }); ok {
		message += lastwords.Quote("program", t.Output(), "")
	}
	return &Error{errors.New(message)}
}

// pending reports whether a call is still waiting for its response, and registers wake. If it is
// not, err is nil if the response arrived.
func (c *Client) pending(k *call, wake context.CancelFunc) (waiting bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k.wake = wake
	if k.response != nil {
		return false, nil
	}
	return c.err == nil, c.err
}

// stopped reports whether the program is paused and so cannot respond.
func (c *Client) stopped() bool {
	l, ok := c.transport.(interface{ Stopped() bool })
	return ok && l.Stopped()
}

// end fails the client and all pending calls with err.
func (c *Client) end(err error) {
	c.mu.Lock()
	first := c.err == nil
	if first {
		c.err = err
	}
	for _, id := range slices.Sorted(maps.Keys(c.calls)) {
		if wake := c.calls[id].wake; wake != nil {
			wake()
		}
	}
	c.mu.Unlock()
	var programErr *Error
	if first && errors.As(err, &programErr) && !errors.Is(err, ErrStopped) && c.env.Fail != nil {
		c.env.Fail(err)
	}
}

// ended reports whether the client has failed or been closed.
func (c *Client) ended() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err != nil
}

// readLoop handles the program's messages until an error occurs.
func (c *Client) readLoop() {
	for {
		line, err := c.transport.Receive()
		if err != nil {
			c.end(&Error{err})
			return
		}
		if c.ended() {
			continue // keep reading, or else the program would block when it writes
		}
		if err := c.handle(line); err != nil {
			c.end(&Error{fmt.Errorf("%w: %s", err, quoteLine(line))})
			return
		}
	}
}

// maxQuoted is the maximum length of a line quoted in an error.
const maxQuoted = 200

func quoteLine(line []byte) string {
	text := redact.String(string(line))
	if len(text) > maxQuoted {
		return fmt.Sprintf("%q...", text[:maxQuoted])
	}
	return fmt.Sprintf("%q", text)
}

// handle processes one message from the program.
func (c *Client) handle(line []byte) error {
	a, err := protocol.DecodeResponse(line)
	if err != nil {
		return fmt.Errorf("wrote an invalid message (%w)", err)
	}
	now := c.now()
	if a.ID == 0 {
		return c.handleUnsolicited(a, now)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.calls[a.ID]
	switch {
	case k == nil && a.ID <= c.lastID:
		return errors.New("sent a second response to a request")
	case k == nil:
		return errors.New("responded to a request that was never sent")
	}
	if !slices.Contains(validResponses[k.request.Type], a.Type) {
		return fmt.Errorf("sent an invalid response to %q", k.request.Type)
	}
	delete(c.calls, a.ID)
	if k.request.Type.Grants() && a.Type == protocol.OK {
		k.lease = c.grant(k, a, now)
	} else if l := c.leases[k.request.Lease]; l != nil && !k.request.Type.Grants() {
		// That a Reenter fails is no loss signal: a holder that does not reenter would never get it.
		l.update(a, k.sent, now)
	}
	if l := c.leases[k.request.Lease]; l != nil && k.request.Type == protocol.Release && a.Type == protocol.OK {
		c.released = append(c.released, l)
		c.released = c.released[max(0, len(c.released)-maxReleased):]
	}
	if k.request.Type == protocol.Downgrade || k.request.Type == protocol.Release && a.Type != protocol.Error {
		delete(c.leases, k.request.Lease)
	}
	k.response, k.received = &a, now
	if k.request.Type == protocol.Close {
		// The program may exit right after this response, before closer.Close has ended the client.
		c.err = cmp.Or[error](c.err, &Error{ErrStopped})
	}
	if k.wake != nil {
		k.wake()
	}
	return nil
}

// handleUnsolicited processes a notification about a lease, which may just have been released.
func (c *Client) handleUnsolicited(a protocol.Response, now instant) error {
	c.mu.Lock()
	if now.local-c.since >= time.Second {
		c.unsolicited, c.since = 0, now.local
	}
	c.unsolicited++
	flood, known, l := c.unsolicited > maxUnsolicited, a.Lease <= c.lastID, c.leases[a.Lease]
	released := c.released
	c.mu.Unlock()
	switch {
	case flood:
		return fmt.Errorf("sent more than %d unsolicited messages in a second; the last was", maxUnsolicited)
	case !known:
		return errors.New("reported a lease that was never granted")
	case l == nil:
		if i := slices.IndexFunc(released, func(l *lease) bool { return l.id == a.Lease }); i >= 0 && a.Type == protocol.Lost {
			released[i].loseAfterRelease()
		}
		return nil
	}
	l.update(a, l.lastUpdate(), now)
	switch a.Type {
	case protocol.Renewing:
		c.env.Observe.RenewInvoked(l.self())
	case protocol.Renewed:
		c.env.Observe.RenewReturned(l.self(), renewalError(a), a.Definite)
	}
	return nil
}
