package program

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// Client is a client whose lock is a program.
type Client struct {
	env  subjects.Env
	link Transport
	can  []protocol.Capability

	mu     sync.Mutex // never held over a call of env or link
	asked  int64      // the last ID
	calls  map[int64]*call
	leases map[int64]*lease // that were not released
	ended  error
	// unasked counts the messages that nobody asked for since the clock read since.
	unasked int
	since   time.Duration
}

// call is a request in progress.
type call struct {
	request protocol.Request
	sent    instant

	// Guarded by Client.mu:
	answer *protocol.Response
	lease  *lease // granted by this Acquire
	wake   context.CancelFunc
}

// Patience: a running program must answer every request within this time, except those that
// wait for the lock or the server. It is measured in slices, because the program or the machine
// may stand still during one of them.
const (
	patienceSlice  = 500 * time.Millisecond
	patienceSlices = 20
)

// mostUnasked is the maximum number of messages in a second that nobody asked for.
const mostUnasked = 10_000

// answers are the answers to each request.
var answers = map[protocol.RequestType][]protocol.ResponseType{
	protocol.Describe: {protocol.OK, protocol.Error},
	protocol.Init:     {protocol.OK, protocol.Error},
	protocol.Acquire:  {protocol.OK, protocol.Held, protocol.Error},
	protocol.Check:    {protocol.OK, protocol.Lost},
	protocol.Renew:    {protocol.OK, protocol.Lost, protocol.Error},
	protocol.Release:  {protocol.OK, protocol.Lost, protocol.Error},
	protocol.Close:    {protocol.OK, protocol.Error},
	protocol.Clock:    {protocol.OK},
}

func newClient(env subjects.Env, link Transport) *Client {
	return &Client{env: env, link: link, calls: map[int64]*call{}, leases: map[int64]*lease{}}
}

func (c *Client) able(a protocol.Capability) bool { return slices.Contains(c.can, a) }

// ask sends a request and returns the call with its answer. prompt: the program must answer
// without waiting for anything. When ctx ends, an Acquire is cancelled and still answered; any
// other call is left alone.
func (c *Client) ask(ctx context.Context, r protocol.Request, prompt bool) (*call, error) {
	k, err := c.call(r)
	if k == nil {
		return nil, err
	}
	// Where nothing can be sent, the task that reads soon learns what became of the program.
	err = c.wait(ctx, k, prompt || err != nil)
	if err != nil && r.Type == protocol.Acquire && ctx.Err() != nil {
		if err := c.send(protocol.Request{Type: protocol.Cancel, ID: k.request.ID}); err != nil {
			return nil, err
		}
		err = c.wait(context.WithoutCancel(ctx), k, true)
	}
	return k, err
}

// call sends a request that the program has to answer. It returns nil if the client has ended, and an
// error besides the call if the request could not be sent.
func (c *Client) call(r protocol.Request) (*call, error) {
	k := &call{sent: c.now()}
	c.mu.Lock()
	if c.ended != nil {
		defer c.mu.Unlock()
		return nil, c.ended
	}
	c.asked++
	r.ID = c.asked
	k.request = r
	c.calls[r.ID] = k
	c.mu.Unlock()
	return k, c.send(r)
}

// send sends a request. If it fails, the task that reads learns what became of the program.
func (c *Client) send(r protocol.Request) error {
	line, err := protocol.Encode(r)
	if err == nil {
		err = c.link.Send(line)
	}
	if err != nil {
		return fmt.Errorf("send %q to the program: %w", r.Type, err)
	}
	return nil
}

// wait waits until the call is answered or ctx ends.
func (c *Client) wait(ctx context.Context, k *call, prompt bool) error {
	slice := patienceSlice
	if !prompt {
		slice = time.Hour
	}
	for silent := 0; silent < patienceSlices; {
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
	err := &Error{fmt.Errorf("did not answer %q within %s", k.request.Type, patienceSlices*patienceSlice)}
	c.end(err)
	return err
}

// pending reports whether a call may still be answered, and if so sets what wakes its caller.
// Otherwise err is nil if it was answered.
func (c *Client) pending(k *call, wake context.CancelFunc) (waiting bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k.wake = wake
	if k.answer != nil {
		return false, nil
	}
	return c.ended == nil, c.ended
}

// stopped reports whether the world has stopped the program, which can then not answer.
func (c *Client) stopped() bool {
	l, ok := c.link.(interface{ Stopped() bool })
	return ok && l.Stopped()
}

// end ends the client with an error, which all calls in progress return.
func (c *Client) end(err error) {
	c.mu.Lock()
	first := c.ended == nil
	if first {
		c.ended = err
	}
	for _, id := range slices.Sorted(maps.Keys(c.calls)) {
		if wake := c.calls[id].wake; wake != nil {
			wake()
		}
	}
	c.mu.Unlock()
	var mistake *Error
	if first && errors.As(err, &mistake) && !errors.Is(err, ErrStopped) && c.env.Fail != nil {
		c.env.Fail(err)
	}
}

// read takes the program's messages until there are no more.
func (c *Client) read() {
	for {
		line, err := c.link.Receive()
		if err != nil {
			c.end(&Error{err})
			return
		}
		if err := c.take(line); err != nil {
			c.end(&Error{fmt.Errorf("%w: %s", err, shortened(line))})
			return
		}
	}
}

// mostQuoted is the maximum length of a line that an error quotes.
const mostQuoted = 200

func shortened(line []byte) string {
	if len(line) > mostQuoted {
		return fmt.Sprintf("%q...", line[:mostQuoted])
	}
	return fmt.Sprintf("%q", line)
}

// take handles a message of the program.
func (c *Client) take(line []byte) error {
	a, err := protocol.DecodeResponse(line)
	if err != nil {
		return fmt.Errorf("wrote a line that is no message (%w)", err)
	}
	now := c.now()
	if a.ID == 0 {
		return c.takeUnasked(a, now)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.calls[a.ID]
	switch {
	case k == nil && a.ID <= c.asked:
		return errors.New("answered a request for the second time")
	case k == nil:
		return errors.New("answered a request that was never sent")
	}
	if !slices.Contains(answers[k.request.Type], a.Type) {
		return fmt.Errorf("answered %q with", k.request.Type)
	}
	delete(c.calls, a.ID)
	if k.request.Type == protocol.Acquire && a.Type == protocol.OK {
		k.lease = c.grant(k, a, now)
	} else if l := c.leases[k.request.Lease]; l != nil {
		l.heard(a, k.sent, now)
		if k.request.Type == protocol.Release && a.Type != protocol.Error {
			delete(c.leases, k.request.Lease)
		}
	}
	k.answer = &a
	if k.wake != nil {
		k.wake()
	}
	return nil
}

// takeUnasked handles news of a lease, which may just have been released.
func (c *Client) takeUnasked(a protocol.Response, now instant) error {
	c.mu.Lock()
	if now.local-c.since >= time.Second {
		c.unasked, c.since = 0, now.local
	}
	c.unasked++
	flood, known, l := c.unasked > mostUnasked, a.Lease <= c.asked, c.leases[a.Lease]
	c.mu.Unlock()
	switch {
	case flood:
		return fmt.Errorf("sent more than %d messages in a second that nobody asked for, the last", mostUnasked)
	case !known:
		return errors.New("spoke of a lease that was never granted")
	case l == nil:
		return nil
	}
	l.heard(a, l.lastHeard(), now)
	switch a.Type {
	case protocol.Renewing:
		c.env.Observe.RenewInvoked(l.self())
	case protocol.Renewed:
		c.env.Observe.RenewReturned(l.self(), renewal(a), a.Definite)
	}
	return nil
}
