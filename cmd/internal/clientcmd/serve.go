package clientcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// server handles the harness's requests for one client of a built-in subject. The harness knows the
// subject, so it sends no describe, and only the requests that lookup declares for it.
type server struct {
	subject subjects.Subject
	clock   *live.Clock
	env     subjects.Env
	skew    protocol.ClockSkew // of clock

	outMu sync.Mutex
	out   io.Writer

	opened chan struct{} // closed when locker is set
	locker subjects.Locker

	mu      sync.Mutex
	calls   map[int64]call // in progress
	leases  map[int64]*heldLease
	openErr error // of the last attempt to open the lock
}

// call is a request that can be canceled.
type call struct {
	kind   protocol.RequestType
	cancel context.CancelFunc
}

// serve handles requests until in is closed. Its goroutines run until the process exits.
func serve(subject subjects.Subject, in io.Reader, out io.Writer) error {
	start := time.Now()
	reading, shared := protocol.Monotonic()
	s := &server{
		subject: subject, out: out, opened: make(chan struct{}),
		calls: map[int64]call{}, leases: map[int64]*heldLease{},
	}
	now := func() time.Duration {
		if shared {
			reading, _ := protocol.Monotonic()
			return reading
		}
		return time.Since(start)
	}
	s.clock = live.NewClock(now, live.ClockConfig{Wall: time.Duration(start.UnixNano()) - reading})
	lines := protocol.NewLineReader(in)
	for {
		line, err := lines.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		r, err := protocol.DecodeRequest(line)
		if err != nil {
			return fmt.Errorf("invalid subject protocol request on standard input: %w", err)
		}
		s.handle(r)
	}
}

// send writes a response with a single Write.
func (s *server) send(a protocol.Response) {
	line, err := protocol.Encode(a)
	if err != nil {
		a = protocol.Response{Type: protocol.Error, ID: a.ID, Message: err.Error()}
		line, _ = protocol.Encode(a)
	}
	s.outMu.Lock()
	_, err = s.out.Write(line)
	s.outMu.Unlock()
	if err != nil {
		os.Exit(0) // the harness is gone
	}
}

// handle handles a request, in a goroutine if it may block.
func (s *server) handle(r protocol.Request) {
	switch r.Type {
	case protocol.Init:
		s.send(s.init(r))
	case protocol.Clock:
		s.setClock(r.Clock)
		s.send(protocol.Response{Type: protocol.OK, ID: r.ID})
	case protocol.Check:
		s.send(s.check(r))
	case protocol.Cancel:
		s.mu.Lock()
		cancel := s.calls[r.ID].cancel
		s.mu.Unlock()
		if cancel != nil {
			cancel()
		}
	case protocol.Acquire:
		go s.acquire(s.beginCall(r), r)
	case protocol.Renew:
		ctx := s.beginCall(r)
		go func() { s.send(s.renew(ctx, r)) }()
	case protocol.Release:
		ctx := s.beginCall(r)
		go func() { s.send(s.release(ctx, r)) }()
	case protocol.Close:
		go func() { s.send(s.close(r)) }()
	default:
		s.send(protocol.Response{Type: protocol.Error, ID: r.ID, Message: fmt.Sprintf("unknown request %q", r.Type), Definite: true})
	}
}

// init starts opening the lock in the background.
func (s *server) init(r protocol.Request) protocol.Response {
	a := protocol.Response{Type: protocol.OK, ID: r.ID, Protocol: protocol.Version}
	if r.Settings == nil || s.env.Runtime != nil {
		return protocol.Response{Type: protocol.Error, ID: r.ID, Message: "init must be sent once, with settings"}
	}
	s.env = subjects.Env{
		Client: r.Client, Owner: r.Owner, Runtime: live.NewRuntime(s.clock), Monotonic: s.clock.Monotonic, Wall: s.clock.Wall,
		Settings: subjects.Settings(*r.Settings), Observe: observer{s}, Fail: fail,
	}
	if r.Server != nil {
		s.env.Server = subjects.Server{
			Address: r.Server.Address, Directory: r.Server.Directory, Namespace: r.Server.Namespace,
			Credentials: subjects.Credentials{User: r.Server.User, Password: r.Server.Password, Token: r.Server.Token, PEM: r.Server.TLS},
		}
	}
	go s.open()
	return a
}

// fail exits because the lock cannot be tested.
func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// Opening the lock is retried every openRetryDelay until openTimeout or 15 ttls have passed,
// whichever is later. No partition lasts that long.
const (
	openRetryDelay = 100 * time.Millisecond
	openTimeout    = 15 * time.Second
)

func (s *server) open() {
	timeout := max(openTimeout, 15*s.env.Settings.TTL)
	for start := time.Now(); ; {
		locker, err := s.subject.New(s.env)
		if err == nil {
			s.locker = locker
			close(s.opened)
			return
		}
		s.mu.Lock()
		s.openErr = err
		s.mu.Unlock()
		if time.Since(start) > timeout {
			fail(fmt.Errorf("the lock could not be opened: %w", err))
		}
		time.Sleep(openRetryDelay)
	}
}

// notOpened explains why an acquire did not reach the lock.
func (s *server) notOpened() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.openErr == nil {
		return "cancelled before the lock was opened"
	}
	return "the lock could not be opened: " + s.openErr.Error()
}

// setClock changes the clock of Env.Runtime and the wall clock.
func (s *server) setClock(to *protocol.ClockSkew) {
	if to == nil {
		return
	}
	s.clock.SetRate(to.RatePPM)
	s.clock.AddOffset(time.Duration(to.Wall - s.skew.Wall))
	s.skew = *to
}

// heldLease is a lease that has not been released.
type heldLease struct {
	subjects.Lease
	id int64
	// lastHeld is the latest time at which the lease was known to be held. It is guarded by
	// server.mu.
	lastHeld time.Duration
	// releaseFailed marks a lease that is kept only so that its release can be retried.
	releaseFailed atomic.Bool
}

func (s *server) acquire(ctx context.Context, r protocol.Request) {
	defer s.endCall(r.ID)
	select {
	case <-s.opened:
	case <-ctx.Done():
		s.send(protocol.Response{Type: protocol.Error, ID: r.ID, Message: s.notOpened(), Definite: true})
		return
	}
	started := callTime()
	lease, err := s.locker.Acquire(ctx, r.Lock, subjects.Options{
		Try: r.Try, Shared: r.Shared, NoRenewal: r.NoRenewal, WaitLimit: time.Duration(r.WaitLimit),
	})
	ended := callTime()
	if err != nil {
		a := errorResponse(r.ID, err)
		a.Started, a.Ended = started, ended
		s.send(a)
		return
	}
	h := &heldLease{Lease: lease, id: r.ID}
	s.mu.Lock()
	s.leases[r.ID] = h
	s.mu.Unlock()
	a := s.state(h)
	a.ID, a.Token, a.Started, a.Ended = r.ID, lease.Token(), started, ended
	if a.Type == protocol.Lost { // already lost, but it was granted
		a.Type, a.Valid, a.Since = protocol.OK, new(int64), 0
	}
	s.send(a)
	go s.watch(h)
}

// callTime reads the clock for Response.Started and Ended. It returns 0 if the harness does not share the
// clock.
func callTime() int64 {
	reading, _ := protocol.Monotonic()
	return int64(reading)
}

// forget removes a lease that has ended.
func (s *server) forget(id int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.leases, id)
}

// beginCall registers a call, and returns its context.
func (s *server) beginCall(r protocol.Request) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[r.ID] = call{r.Type, cancel}
	return ctx
}

// endCall cancels and unregisters a call.
func (s *server) endCall(id int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[id].cancel()
	delete(s.calls, id)
}

// watch reports the loss of a lease. It returns when the lease ends. A lock may cancel Lost because of the
// release, so a loss is not reported once that has returned.
func (s *server) watch(h *heldLease) {
	<-h.Lost().Done()
	a := s.state(h)
	s.mu.Lock()
	defer s.mu.Unlock() // so that the response to the release cannot overtake the message
	if a.Type == protocol.Lost && s.leases[h.id] != nil {
		a.Lease = h.id
		s.send(a)
	}
}

// state returns the current state of a lease.
func (s *server) state(h *heldLease) protocol.Response {
	at := s.clock.True()
	lost := h.Lost()
	if lost.Err() != nil && !errors.Is(context.Cause(lost), lock.ErrReleased) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.timestamp(protocol.Response{Type: protocol.Lost, Since: int64(h.lastHeld)}, s.clock.True())
	}
	s.mu.Lock()
	h.lastHeld = max(h.lastHeld, at)
	s.mu.Unlock()
	a := protocol.Response{Type: protocol.OK}
	if until, bounded := h.ValidUntil(); bounded {
		left := int64(until - s.clock.At(at))
		if end, ok := s.clock.TrueAt(until); ok {
			left = int64(end - at)
		}
		a.Valid = &left
	}
	return s.timestamp(a, at)
}

// timestamp adds the time to a response if the harness shares this process's clock.
func (s *server) timestamp(a protocol.Response, at time.Duration) protocol.Response {
	if _, shared := protocol.Monotonic(); shared {
		a.At = int64(at)
	} else {
		a.Since = 0
	}
	return a
}

// errorResponse returns the response to a request that failed with err.
func errorResponse(id int64, err error) protocol.Response {
	a := protocol.Response{
		Type: protocol.Error, ID: id, Message: err.Error(), Definite: lock.Definite(err),
		Refused: errors.Is(err, lock.ErrRefused), WaitLimit: errors.Is(err, lock.ErrWaitLimit),
	}
	var held *lock.HeldError
	switch {
	case errors.As(err, &held):
		a.Token, a.FreeIn = held.Token, max(0, int64(held.FreeIn))
		if !held.Reserved { // or the owner only waits
			a.Holder = held.Owner
		}
		fallthrough
	case errors.Is(err, lock.ErrHeld):
		a.Type, a.Message = protocol.Held, ""
	case errors.Is(err, lock.ErrLost):
		a.Type = protocol.Lost
	}
	return a
}

// lease returns a lease by its ID, or nil if it was released.
func (s *server) lease(id int64) *heldLease {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leases[id]
}

func (s *server) check(r protocol.Request) protocol.Response {
	h := s.lease(r.Lease)
	if h == nil {
		return s.timestamp(protocol.Response{Type: protocol.Lost, ID: r.ID}, s.clock.True())
	}
	a := s.state(h)
	a.ID = r.ID
	return a
}

func (s *server) renew(ctx context.Context, r protocol.Request) protocol.Response {
	defer s.endCall(r.ID)
	h := s.lease(r.Lease)
	if h == nil {
		return s.timestamp(protocol.Response{Type: protocol.Lost, ID: r.ID}, s.clock.True())
	}
	renewer, ok := h.Lease.(subjects.Renewer)
	if !ok {
		return protocol.Response{Type: protocol.Error, ID: r.ID, Message: "this lock has no explicit renewal", Definite: true, Unsupported: true}
	}
	if err := renewer.Renew(ctx); err != nil {
		return errorResponse(r.ID, err)
	}
	return s.check(r)
}

func (s *server) release(ctx context.Context, r protocol.Request) protocol.Response {
	defer s.endCall(r.ID)
	h := s.lease(r.Lease)
	if h == nil {
		return s.timestamp(protocol.Response{Type: protocol.Lost, ID: r.ID}, s.clock.True())
	}
	started := callTime()
	err := h.Release(ctx)
	ended := callTime()
	if err == nil || errors.Is(err, lock.ErrLost) {
		s.forget(r.Lease)
	} else {
		h.releaseFailed.Store(true)
	}
	a := protocol.Response{Type: protocol.OK, ID: r.ID}
	if err != nil {
		a = errorResponse(r.ID, err)
	}
	a.Started, a.Ended = started, ended
	return a
}

// close closes the lock, or releases its leases if it has no Close.
func (s *server) close(r protocol.Request) protocol.Response {
	s.mu.Lock()
	var leases []*heldLease
	for _, h := range s.leases {
		if !h.releaseFailed.Load() {
			leases = append(leases, h)
		}
	}
	for _, c := range s.calls {
		if c.kind.Grants() {
			c.cancel()
		}
	}
	s.mu.Unlock()
	select {
	case <-s.opened:
	default:
		return protocol.Response{Type: protocol.OK, ID: r.ID}
	}
	var err error
	if closer, ok := s.locker.(subjects.Closer); ok {
		err = closer.Close(context.Background())
	} else {
		for _, h := range leases {
			err = errors.Join(err, h.Release(context.Background()))
		}
	}
	if err != nil {
		return errorResponse(r.ID, err)
	}
	return protocol.Response{Type: protocol.OK, ID: r.ID}
}

// observer reports renewals to the harness.
type observer struct{ s *server }

// find returns the record of l, or nil if its acquire has not returned yet.
func (s *server) find(l subjects.Lease) (h *heldLease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.leases {
		if h.Lease == l && !h.releaseFailed.Load() {
			return h
		}
	}
	return nil
}

// RenewInvoked implements subjects.Observer.
func (o observer) RenewInvoked(l subjects.Lease) {
	if h := o.s.find(l); h != nil {
		o.s.send(o.s.timestamp(protocol.Response{Type: protocol.Renewing, Lease: h.id}, o.s.clock.True()))
	}
}

// RenewReturned implements subjects.Observer.
func (o observer) RenewReturned(l subjects.Lease, err error, lost bool) {
	h := o.s.find(l)
	if h == nil {
		return
	}
	a := o.s.state(h)
	if err != nil || a.Type == protocol.Lost {
		a = o.s.timestamp(protocol.Response{Message: "the lease was lost", Definite: lost}, o.s.clock.True())
	}
	if err != nil {
		a.Message = err.Error()
	}
	a.Type, a.Lease = protocol.Renewed, h.id
	o.s.send(a)
}
