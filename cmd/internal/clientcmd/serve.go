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

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// server handles the harness's requests for one client of a built-in subject. The harness knows the
// subject, so it sends no describe, and only the requests that lookup declares for it.
type server struct {
	subject subjects.Subject
	clock   *live.Clock
	env     subject.Env
	skew    protocol.ClockSkew // of clock

	outMu sync.Mutex
	out   io.Writer

	opened chan struct{} // closed when locker is set
	locker subject.Locker

	mu      sync.Mutex
	calls   map[int64]call // in progress
	leases  map[int64]*heldLease
	openErr error // why the lock is not open yet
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
		subject: subject, out: out, opened: make(chan struct{}), openErr: errors.New("cancelled before the lock was opened"),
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

// send writes a response with a single Write. It leaves out the times unless the harness shares this process's clock.
func (s *server) send(a protocol.Response) {
	if _, shared := protocol.Monotonic(); !shared {
		a.At, a.Since, a.Started, a.Ended = 0, 0, 0, 0
	}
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

// reply sends the response to r.
func (s *server) reply(r protocol.Request, a protocol.Response) {
	a.ID = r.ID
	s.send(a)
}

// handle handles a request, in a goroutine if it may block.
func (s *server) handle(r protocol.Request) {
	s.mu.Lock()
	h, cancel := s.leases[r.Lease], s.calls[r.ID].cancel
	s.mu.Unlock()
	needsLease := r.Type == protocol.Check || r.Type == protocol.Renew || r.Type == protocol.Release
	if needsLease && h == nil {
		s.reply(r, protocol.Response{Type: protocol.Lost, At: s.now()})
		return
	}
	switch r.Type {
	case protocol.Init:
		s.reply(r, s.init(r))
	case protocol.Clock:
		s.setClock(r.Clock)
		s.reply(r, outcome(nil))
	case protocol.Check:
		s.reply(r, s.state(h))
	case protocol.Cancel:
		if cancel != nil {
			cancel()
		}
	case protocol.Acquire:
		s.start(r, func(ctx context.Context) { s.acquire(ctx, r) })
	case protocol.Renew:
		s.start(r, func(ctx context.Context) { s.reply(r, s.renew(ctx, h)) })
	case protocol.Release:
		s.start(r, func(ctx context.Context) { s.reply(r, s.release(ctx, h)) })
	case protocol.Close:
		go func() { s.reply(r, outcome(s.close())) }()
	default:
		s.reply(r, protocol.Response{Type: protocol.Error, Message: fmt.Sprintf("unknown request %q", r.Type), Definite: true})
	}
}

// start runs f in a goroutine, as a call that can be canceled.
func (s *server) start(r protocol.Request, f func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[r.ID] = call{r.Type, cancel}
	go func() {
		defer cancel()
		f(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.calls, r.ID)
	}()
}

// init starts opening the lock in the background.
func (s *server) init(r protocol.Request) protocol.Response {
	if r.Settings == nil || s.env.Runtime != nil {
		return protocol.Response{Type: protocol.Error, Message: "init must be sent once, with settings"}
	}
	s.env = subject.Env{
		Client: r.Client, Owner: r.Owner, Runtime: live.NewRuntime(s.clock), Monotonic: s.clock.Monotonic, Wall: s.clock.Wall,
		Settings: subject.Settings(*r.Settings), Observe: s, Fail: fail,
	}
	if r.Server != nil {
		s.env.Server = subject.Server{
			Address: r.Server.Address, Directory: r.Server.Directory, Namespace: r.Server.Namespace,
			User: r.Server.User, Password: r.Server.Password, Token: r.Server.Token, PEM: (*subject.PEM)(r.Server.TLS),
		}
	}
	go s.open()
	return protocol.Response{Type: protocol.OK, Protocol: protocol.Version}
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
		err = fmt.Errorf("the lock could not be opened: %w", err)
		s.mu.Lock()
		s.openErr = err
		s.mu.Unlock()
		if time.Since(start) > timeout {
			fail(err)
		}
		time.Sleep(openRetryDelay)
	}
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
	subject.Lease
	id int64
	// lastHeld is the latest time at which the lease was known to be held. It is guarded by
	// server.mu.
	lastHeld time.Duration
	// releaseFailed marks a lease that is kept only so that its release can be retried.
	releaseFailed atomic.Bool
}

func (s *server) acquire(ctx context.Context, r protocol.Request) {
	select {
	case <-s.opened:
	case <-ctx.Done():
		s.mu.Lock()
		defer s.mu.Unlock()
		s.reply(r, protocol.Response{Type: protocol.Error, Message: s.openErr.Error(), Definite: true})
		return
	}
	started := s.now()
	lease, err := s.locker.Acquire(ctx, r.Lock, subject.Options{
		Try: r.Try, Shared: r.Shared, NoRenewal: r.NoRenewal, WaitLimit: time.Duration(r.WaitLimit),
	})
	ended := s.now()
	if err != nil {
		a := outcome(err)
		a.Started, a.Ended = started, ended
		s.reply(r, a)
		return
	}
	h := &heldLease{Lease: lease, id: r.ID}
	s.mu.Lock()
	s.leases[r.ID] = h
	s.mu.Unlock()
	a := s.state(h)
	a.Token, a.Started, a.Ended = lease.Token(), started, ended
	if a.Type == protocol.Lost { // already lost, but it was granted
		a.Type, a.Valid, a.Since = protocol.OK, new(int64), 0
	}
	s.reply(r, a)
	go s.watch(h)
}

// now reads the clock for the times in a response.
func (s *server) now() int64 { return int64(s.clock.True()) }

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
		return protocol.Response{Type: protocol.Lost, Since: int64(h.lastHeld), At: s.now()}
	}
	s.mu.Lock()
	h.lastHeld = max(h.lastHeld, at)
	s.mu.Unlock()
	a := protocol.Response{Type: protocol.OK, At: int64(at)}
	if until, bounded := h.ValidUntil(); bounded {
		left := int64(until - s.clock.At(at))
		if end, ok := s.clock.TrueAt(until); ok {
			left = int64(end - at)
		}
		a.Valid = &left
	}
	return a
}

// outcome returns the response to a call that returned err.
func outcome(err error) protocol.Response {
	if err == nil {
		return protocol.Response{Type: protocol.OK}
	}
	a := protocol.Response{
		Type: protocol.Error, Message: err.Error(), Definite: lock.Definite(err),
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

func (s *server) renew(ctx context.Context, h *heldLease) protocol.Response {
	renewer, ok := h.Lease.(subject.Renewer)
	if !ok {
		return protocol.Response{Type: protocol.Error, Message: "this lock has no explicit renewal", Definite: true, Unsupported: true}
	}
	if err := renewer.Renew(ctx); err != nil {
		return outcome(err)
	}
	s.mu.Lock()
	released := s.leases[h.id] == nil
	s.mu.Unlock()
	if released {
		return protocol.Response{Type: protocol.Lost, At: s.now()}
	}
	return s.state(h)
}

func (s *server) release(ctx context.Context, h *heldLease) protocol.Response {
	started := s.now()
	err := h.Release(ctx)
	a := outcome(err)
	a.Started, a.Ended = started, s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil || errors.Is(err, lock.ErrLost) {
		delete(s.leases, h.id)
	} else {
		h.releaseFailed.Store(true)
	}
	return a
}

// close closes the lock, or releases its leases if it has no Close.
func (s *server) close() (err error) {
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
		return nil
	}
	if closer, ok := s.locker.(subject.Closer); ok {
		return closer.Close(context.Background())
	}
	for _, h := range leases {
		err = errors.Join(err, h.Release(context.Background()))
	}
	return err
}

// find returns the record of l, or nil if its acquire has not returned yet.
func (s *server) find(l subject.Lease) (h *heldLease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, h := range s.leases {
		if h.Lease == l && !h.releaseFailed.Load() {
			return h
		}
	}
	return nil
}

// RenewInvoked implements subject.Observer.
func (s *server) RenewInvoked(l subject.Lease) {
	if h := s.find(l); h != nil {
		s.send(protocol.Response{Type: protocol.Renewing, Lease: h.id, At: s.now()})
	}
}

// RenewReturned implements subject.Observer.
func (s *server) RenewReturned(l subject.Lease, err error, lost bool) {
	h := s.find(l)
	if h == nil {
		return
	}
	a := s.state(h)
	if err != nil || a.Type == protocol.Lost {
		a = protocol.Response{Message: "the lease was lost", Definite: lost, At: s.now()}
	}
	if err != nil {
		a.Message = err.Error()
	}
	a.Type, a.Lease = protocol.Renewed, h.id
	s.send(a)
}
