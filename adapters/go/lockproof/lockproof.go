// Package lockproof is Lockproof's adapter kit for Go: it makes a lock library testable by locksim.
//
//	func main() {
//		var client *redis.Client
//		lockproof.Run(lockproof.Adapter[*redislock.Lock]{
//			Lease: "fixed",
//			Connect: func(env lockproof.Env) error {
//				client = redis.NewClient(&redis.Options{Addr: env.Address})
//				return nil
//			},
//			TryAcquire: func(ctx context.Context, call *lockproof.Call) (*redislock.Lock, error) {
//				call.ValidFor(call.TTL)
//				lock, err := redislock.Obtain(ctx, client, call.Key, call.TTL, nil)
//				if errors.Is(err, redislock.ErrNotObtained) {
//					return nil, lockproof.ErrHeld
//				}
//				return lock, err
//			},
//			Release: func(ctx context.Context, lock *redislock.Lock) error { return lock.Release(ctx) },
//		})
//	}
//
// The kit speaks the subject protocol (docs/reference/subject-protocol.md) on standard input and output. From
// Run on, whatever else is written to os.Stdout goes to standard error. It is one file that needs Go
// 1.22 and only the standard library, so it can be copied into any module.
package lockproof

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"
	_ "unsafe" // for go:linkname
)

// Adapter is a lock library under test. L is a lock that is held: whatever Release needs. Each client
// has one adapter.
//
// Set TryAcquire and Release, and of the rest what the library has. An error fails the call and leaves
// its outcome open; a release that failed may be called again.
type Adapter[L any] struct {
	// Name is the library and its version, for reports.
	Name string
	// Lease is the kind of lease: "fixed" if it expires after Env.TTL, "renewed" if it is renewed in the
	// background, "connection" if it lasts as long as the holder's connection or process, or "permanent" if it
	// outlasts a crash for good. Harm that follows from the kind of lease is a violation unless that is declared.
	Lease string
	// SharedByThreads declares that a lock belongs to a client, and does not exclude that client's goroutines.
	// Set it only if the library says so.
	SharedByThreads bool
	// MaxClockSkew is how far the wall clocks of two hosts may differ. Set it only if the library says that it
	// needs synchronized clocks.
	MaxClockSkew time.Duration
	// Connect connects to the server. It is called again until it succeeds.
	Connect func(Env) error
	// TryAcquire tries once to acquire call.Key, and returns ErrHeld if another client holds it. The
	// context ends only if the caller gives up or is gone, so a library may tie its renewals to it.
	TryAcquire func(context.Context, *Call) (L, error)
	// Release returns ErrLost if the library says that the lock was no longer held. The context ends
	// if the caller gives up or is gone.
	Release func(context.Context, L) error

	// Acquire is like TryAcquire, but waits in the library's own way. Without it, the kit polls
	// TryAcquire. ErrHeld means that the library stopped waiting.
	Acquire func(context.Context, *Call) (L, error)
	// LossCallback says that the library reports a loss, and that the adapter then calls Call.Lost.
	LossCallback bool
	// IsValid is the library's "do I still hold it?". True is a claim about now: if another client holds
	// the lock then, that is a violation whatever the fault. A mere flag that a background task sets belongs
	// in the loss callback. A holder that gets an error or no answer does not use the lock.
	IsValid func(context.Context, L) (bool, error)
	// Remaining is the time that the library says is left of the lease. It must not block.
	Remaining func(L) time.Duration
	// Token returns the fencing token, a positive number.
	Token func(L) uint64
	// Shared says that the library has read locks, and that the adapter looks at Call.Shared.
	Shared bool
	// Reenter acquires the lock again as its holder. It returns the inner lock, or ErrHeld.
	Reenter func(context.Context, L, *Call) (L, error)
	// NoReadInWrite says that a writer must not ask for the read lock too. Otherwise, with Shared and
	// Reenter, it does so through TryAcquire.
	NoReadInWrite bool
	// Downgrade turns an exclusive lock into a shared one. After an error, the lock is released.
	Downgrade func(context.Context, L, *Call) (L, error)
	// Permits is the number of holders that a semaphore admits.
	Permits int
	// Close closes the client. Set it only if the library says that this releases its locks.
	Close func() error
	// Disconnect, with RunMany, stops the library's goroutines once the harness has cut this client off
	// for good. It is called only if Connect succeeded. It saves CPU time, and is not tested.
	Disconnect func()
	// NeedsExpiry says that the server must remove keys that have not been written for Env.TTL.
	NeedsExpiry bool
	// SetWallOffset makes the library's wall clock run ahead by offset, or behind if it is negative. It
	// must not block. It is needed only where locksim cannot set a program's clock, as on macOS.
	SetWallOffset func(offset time.Duration)
	// Promises returns what the library promises beyond mutual exclusion, such as {"tokens": true}.
	Promises func(Env) map[string]any
}

var (
	// ErrHeld means that the lock was not acquired because another client holds it.
	ErrHeld = errors.New("the lock is held")
	// ErrLost means that the lease was already over at Release, Reenter or Downgrade.
	ErrLost = errors.New("the lease was lost")
)

// Env is the settings of a run, and how this client reaches the server.
type Env struct {
	Settings `json:"settings"`
	Server   `json:"server"`
	// Client and Owner are this client's number and name.
	Client int    `json:"client"`
	Owner  string `json:"owner"`
}

// Settings are what to configure the library with, where it allows that.
type Settings struct {
	TTL              time.Duration `json:"ttl_ns"`
	RenewEvery       time.Duration `json:"renew_every_ns"`
	PollEvery        time.Duration `json:"poll_every_ns"`
	RequestTimeout   time.Duration `json:"request_timeout_ns"`
	MaxClockDriftPPM int64         `json:"max_clock_drift_ppm"`
}

// Server is how this client reaches the server.
type Server struct {
	// Address is this client's proxy, as host:port, and Host and Port are its parts. No fault reaches
	// a connection to any other address.
	Address    string `json:"address"`
	Host, Port string `json:"-"`
	// Addresses has one proxy for each of several servers.
	Addresses []string `json:"addresses"`
	// Directory is shared by all clients if there is no server.
	Directory string `json:"directory"`
	// Namespace is the bucket or table of this run, or a prefix for keys.
	Namespace string `json:"container"`
	// The credentials are set if the server needs them.
	User     string            `json:"user"`
	Password string            `json:"password"`
	Token    string            `json:"token"`
	TLS      map[string]string `json:"tls"`
}

// Call is one attempt to acquire a lock, and the hold that follows if it succeeds.
type Call struct {
	Env
	// Name is the lock's name. Key is the name within Namespace: use it unless the namespace is a
	// table or bucket.
	Name, Key string
	// Shared asks for a read lock. Renew is false if the lease should not be renewed in the background.
	Shared, Renew bool
	// Caller is a unique name for the caller. If an acquire is not granted, the next one is a retry by the
	// same caller, and has the same name. Pass it to a library that asks for an owner's ID.
	Caller string

	session *session
	*holder

	// Guarded by session.mu:
	began, until, ifGranted time.Time // zero if unknown
	lost                    bool
	released                int64 // the ID of the lease whose successful release has ended the hold
}

// holder is what a read inside a write shares with the outer call.
type holder struct {
	turn   sync.Mutex // held by a release, reenter or downgrade
	leases []*lease   // guarded by session.mu
}

// Lost is to be called, from any goroutine, when the library reports a loss. If the library cancels a
// context instead, use context.AfterFunc(ctx, call.Lost).
//
// A call after a successful release is a bug of the library. If its context or channel also ends with a
// release, or outlives the lock, stop watching that before the release.
func (c *Call) Lost() {
	if !c.session.lossCallback {
		fatal("the adapter uses Call.Lost: set LossCallback")
	}
	c.session.signalLoss(c)
}

// ValidFor says, in TryAcquire, Reenter or Downgrade, that the server grants a lease of this length if
// the call succeeds, so the holder stops in time. The lease counts from before the request, less
// a margin for clock drift.
func (c *Call) ValidFor(lease time.Duration) {
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	if c.began.IsZero() {
		fatal("outside TryAcquire, the kit does not know when the request was sent: use Call.ValidSince")
	}
	c.ifGranted = c.end(c.began, lease)
}

// ValidSince is like ValidFor, for Acquire and renewals: sent is a time.Now from before the request.
func (c *Call) ValidSince(sent time.Time, lease time.Duration) {
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	c.until = c.end(sent, lease)
}

func (c *Call) end(sent time.Time, lease time.Duration) time.Time {
	return sent.Add(lease - time.Duration(float64(lease)*float64(c.MaxClockDriftPPM)/1e6) - rounding)
}

func (c *Call) beginAttempt() {
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	c.began = time.Now()
}

func (c *Call) endAttempt(err error) {
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	if err == nil && !c.ifGranted.IsZero() {
		c.until = c.ifGranted
	}
	c.began, c.ifGranted = time.Time{}, time.Time{}
}

const (
	connectEvery    = 200 * time.Millisecond // between attempts to connect
	connectFailures = 3                      // that an acquire waits through: clients that start together may collide once
	checkLimit      = 5 * time.Second        // for IsValid: half of what the harness allows for an answer
	dropGrace       = time.Second            // for a dropped client's calls to end, before it is disconnected
	rounding        = time.Millisecond       // of a lease's length by a server that counts in milliseconds
	messageLimit    = 2000                   // characters of an error, far below the limit of a line
)

// Run serves the harness until standard input ends, and exits. Each client is a process.
func Run[L any](a Adapter[L]) { serve(func() Adapter[L] { return a }, false) }

// RunMany is like Run, but one process hosts many clients, which is faster. It calls newAdapter for each.
// The adapters must share no state, such as a client in a package variable.
func RunMany[L any](newAdapter func() Adapter[L]) { serve(newAdapter, true) }

func serve[L any](newAdapter func() Adapter[L], many bool) {
	out := *os.Stdout
	*os.Stdout = *os.Stderr // also for a logger that has already taken the pointer
	clients := map[int64]*server[L]{0: newServer(newAdapter(), &out, 0)}
	for in := json.NewDecoder(os.Stdin); ; {
		var r request
		if err := in.Decode(&r); errors.Is(err, io.EOF) {
			os.Exit(0)
		} else if err != nil {
			fatal(err)
		}
		if r.Type == "init" && r.Channel != 0 {
			clients[r.Channel] = newServer(newAdapter(), &out, r.Channel)
		}
		switch s := clients[r.Channel]; {
		case s == nil: // dropped before its init
		case r.Type == "drop":
			delete(clients, r.Channel)
			s.markDropped()
			go s.cleanUp()
		case r.Type == "describe":
			s.describe(r, many)
		default:
			s.dispatch(r)
		}
	}
}

func newServer[L any](a Adapter[L], out *os.File, channel int64) *server[L] {
	if a.TryAcquire == nil || a.Release == nil {
		fatal("an adapter needs TryAcquire and Release")
	}
	s := &session{
		channel: channel, lossCallback: a.LossCallback, out: json.NewEncoder(out),
		waiters: map[int64]waiter{}, leases: map[int64]*lease{},
		connectError: errors.New("no answer yet"), attempted: make(chan struct{}), connectEnded: make(chan struct{}),
	}
	s.alive, s.markDropped = context.WithCancel(context.Background())
	return &server[L]{a, s}
}

type request struct {
	Env
	Type      string `json:"type"`
	ID        int64  `json:"id"`
	Channel   int64  `json:"channel"`
	Lease     int64  `json:"lease"`
	Lock      string `json:"lock"`
	Try       bool   `json:"try"`
	Shared    bool   `json:"shared"`
	NoRenewal bool   `json:"no_renewal"`
	Clock     struct {
		Wall time.Duration `json:"wall_ns"`
	} `json:"clock"`

	caller         string // see Call.Caller
	started, ended int64  // around the calls to the adapter; 0 before the first
}

// timed calls f, and records the times for the answer.
func (r *request) timed(f func()) {
	if r.started == 0 {
		r.started = nanotime()
	}
	f()
	r.ended = nanotime()
}

type message = map[string]any

// waiter is a request that can be cancelled.
type waiter struct {
	kind   string
	cancel context.CancelFunc
}

type lease struct {
	id     int64
	call   *Call
	lock   any  // an L
	ending bool // its release has begun, so IsValid is not asked. Guarded by session.mu
	denied bool // IsValid has said no, and may yet say yes again. Guarded by session.mu
}

// session is the part of the server that does not depend on the type of the lock.
type session struct {
	env          Env
	channel      int64
	lossCallback bool
	alive        context.Context // ends with the drop
	markDropped  context.CancelFunc
	closed       bool           // the harness has sent close
	running      sync.WaitGroup // the calls of the adapter that a drop waits for
	connectEnded chan struct{}  // closed when there will be no more attempts to connect

	mu           sync.Mutex // also orders the messages
	out          *json.Encoder
	waiters      map[int64]waiter // the requests in progress
	leases       map[int64]*lease
	ungranted    string        // the caller of the last acquire that was not granted, until it retries
	connectError error         // nil once connected
	failures     int           // to connect
	attempted    chan struct{} // closed and replaced after each attempt to connect
}

// start runs f on a new goroutine. A panic there is fatal only until the drop.
func (s *session) start(f func()) {
	s.running.Go(func() {
		defer s.recoverIfDropped()
		f()
	})
}

func (s *session) recoverIfDropped() {
	if s.alive.Err() != nil {
		_ = recover()
	}
}

func (s *session) log(what string, err error) {
	if s.alive.Err() == nil {
		fmt.Fprintln(os.Stderr, what+":", err)
	}
}

// send writes a message. s.mu must be held.
func (s *session) send(m message) {
	if s.alive.Err() != nil {
		return
	}
	if s.channel != 0 {
		m["channel"] = s.channel
	}
	if err := s.out.Encode(m); err != nil {
		fatal(err)
	}
}

// answerLocked answers r. s.mu must be held.
func (s *session) answerLocked(r request, kind string, m message) {
	delete(s.waiters, r.ID)
	if r.Type == "acquire" && kind != "ok" {
		s.ungranted = r.caller
	}
	m["type"], m["id"] = kind, r.ID
	if r.started != 0 {
		m["started_ns"], m["ended_ns"] = r.started, r.ended
	}
	s.send(m)
}

func (s *session) answer(r request, kind string, m message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answerLocked(r, kind, m)
}

func (s *session) refuse(r request, reason string, definite bool) {
	s.answer(r, "error", message{"message": fmt.Sprintf("%.*s", messageLimit, reason), "definite": definite})
}

// finish answers a request that grants nothing.
func (s *session) finish(r request, err error) {
	switch {
	case err == nil:
		s.answer(r, "ok", message{})
	case errors.Is(err, ErrLost) && r.Lease != 0:
		s.answer(r, "lost", message{"at_ns": nanotime()})
	case errors.Is(err, ErrHeld) && (r.Type == "acquire" || r.Type == "reenter"):
		s.answer(r, "held", message{})
	default:
		s.refuse(r, err.Error(), false)
	}
}

func (s *session) cancellable(r request) context.Context {
	parent := s.alive
	if s.channel == 0 {
		parent = context.Background() // there is no drop, and a parent would keep every context in memory
	}
	ctx, cancel := context.WithCancel(parent)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters[r.ID] = waiter{r.Type, cancel}
	return ctx
}

func (s *session) cancel(id int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	cancel := s.waiters[id].cancel
	if cancel != nil {
		cancel()
	}
}

func (s *session) signalLoss(c *Call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.released != 0 && !c.lost {
		s.send(message{"type": "lost", "lease": c.released, "at_ns": nanotime()})
	}
	s.lose(c)
}

// lose reports the loss of the leases of c. s.mu must be held.
func (s *session) lose(c *Call) {
	for _, l := range c.leases {
		if l.call == c && !c.lost {
			s.send(message{"type": "lost", "lease": l.id, "at_ns": nanotime()})
		}
	}
	c.lost = true
}

func (s *session) noteValidity(l *lease, valid bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !valid {
		s.lose(l.call)
	}
	if valid && l.denied {
		l.call.lost = false
	}
	l.denied = !valid
}

// find returns a lease, or nil if it was released. active means that IsValid is to be asked about it.
func (s *session) find(id int64) (l *lease, active bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l = s.leases[id]
	return l, l != nil && !l.ending && (l.denied || !l.call.lost)
}

// forget removes a lease that has ended. s.mu must be held.
func (s *session) forget(l *lease) {
	delete(s.leases, l.id)
	l.call.leases = slices.DeleteFunc(l.call.leases, func(other *lease) bool { return other == l })
}

// finishRelease answers the release r, which has ended l. err is nil, or says that l was lost.
func (s *session) finishRelease(r request, l *lease, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(l)
	if err != nil {
		s.answerLocked(r, "lost", message{"at_ns": nanotime()})
		return
	}
	if !slices.ContainsFunc(l.call.leases, func(other *lease) bool { return other.call == l.call }) {
		l.call.released = l.id
	}
	s.answerLocked(r, "ok", message{})
}

func (s *session) connection() (failures int, attempted <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failures, s.attempted, s.connectError
}

func (s *session) awaitConnection(ctx context.Context) error {
	before, _, _ := s.connection()
	for {
		failures, attempted, err := s.connection()
		if err == nil || failures >= before+connectFailures || ctx.Err() != nil {
			return err
		}
		select {
		case <-attempted:
		case <-ctx.Done():
		}
	}
}

// server handles the requests for one client. Its goroutines end with the drop or the process.
type server[L any] struct {
	Adapter[L]
	*session
}

func (s *server[L]) dispatch(r request) {
	switch {
	case r.Type == "init":
		s.env = r.Env
		s.env.Host, s.env.Port, _ = net.SplitHostPort(r.Address) // empty without a server
		if r.Addresses == nil && r.Address != "" {
			s.env.Addresses = []string{r.Address}
		}
		s.answer(r, "ok", message{"protocol": 1})
		s.start(s.connect)
	case r.Type == "acquire":
		r.caller = s.nextCaller()
		ctx := s.cancellable(r)
		s.start(func() { s.acquire(ctx, r) })
	case r.Type == "cancel":
		s.cancel(r.ID)
	case r.Type == "check":
		s.start(func() { s.check(r) })
	case r.Type == "release", r.Type == "reenter" && s.Reenter != nil, r.Type == "downgrade" && s.Downgrade != nil:
		ctx := s.cancellable(r)
		s.start(func() { s.takeTurn(ctx, r) })
	case r.Type == "close" && s.Close != nil:
		s.closed = true
		s.start(func() { s.close(r) })
	case r.Type == "clock" && s.SetWallOffset != nil:
		s.SetWallOffset(r.Clock.Wall)
		s.finish(r, nil)
	default:
		s.refuse(r, "the adapter cannot "+r.Type, true)
	}
}

func (s *server[L]) describe(r request, many bool) {
	var can []string
	for ability, has := range map[string]bool{
		"shared": s.Shared, "loss": s.LossCallback || s.IsValid != nil, "reentrant": s.Reenter != nil,
		"downgrade": s.Downgrade != nil, "close": s.Close != nil, "expiry": s.NeedsExpiry, "wall_clock": s.SetWallOffset != nil,
		"read_in_write": s.Shared && s.Reenter != nil && !s.NoReadInWrite, "many_clients": many,
	} {
		if has {
			can = append(can, ability)
		}
	}
	slices.Sort(can)
	m := message{"protocol": 1, "name": cmp.Or(s.Name, "a lock in Go"), "can": can, "permits": s.Permits, "wall_ns": time.Now().UnixNano()}
	m["lease_kind"], m["shared_by_threads"], m["max_clock_skew"] = s.Lease, s.SharedByThreads, s.MaxClockSkew.String()
	if s.Promises != nil {
		m["promises"] = s.Promises(r.Env)
	}
	s.answer(r, "ok", m)
}

func (s *server[L]) connect() {
	defer close(s.connectEnded)
	for first := true; s.alive.Err() == nil; first = false {
		var err error
		if s.Connect != nil {
			err = s.Connect(s.env)
		}
		s.mu.Lock()
		s.connectError = err
		s.failures++
		close(s.attempted)
		s.attempted = make(chan struct{})
		s.mu.Unlock()
		if err == nil {
			return
		}
		if first {
			s.log("cannot connect", err)
		}
		sleep(s.alive, connectEvery)
	}
}

// nextCaller returns the Call.Caller of a new acquire.
func (s *session) nextCaller() string {
	var random [8]byte
	_, _ = rand.Read(random[:]) // it fails only if the system has no source of randomness
	s.mu.Lock()
	defer s.mu.Unlock()
	caller := cmp.Or(s.ungranted, hex.EncodeToString(random[:]))
	s.ungranted = ""
	return caller
}

func (s *session) newCall(r request, h *holder) *Call {
	key := r.Lock
	if s.env.Namespace != "" {
		key = s.env.Namespace + "-" + r.Lock
	}
	return &Call{Env: s.env, Name: r.Lock, Key: key, Shared: r.Shared, Renew: !r.NoRenewal, Caller: r.caller, session: s, holder: h}
}

func (s *server[L]) acquire(ctx context.Context, r request) {
	if err := s.awaitConnection(ctx); err != nil {
		s.refuse(r, "cannot connect: "+err.Error(), true)
		return
	}
	waits, asked := s.Acquire != nil && !r.Try, false
	for ; ctx.Err() == nil; sleep(ctx, s.env.PollEvery) {
		call := s.newCall(r, new(holder))
		attempt := s.Acquire
		if !waits {
			attempt, call.began = s.TryAcquire, time.Now()
		}
		var lock L
		var err error
		r.timed(func() { lock, err = attempt(ctx, call) })
		call.endAttempt(err)
		if err == nil {
			s.grant(r, call, lock)
			return
		}
		if r.Try || waits && ctx.Err() == nil || !errors.Is(err, ErrHeld) {
			s.finish(r, err)
			return
		}
		asked = true
	}
	s.refuse(r, "the caller gave up", !waits || !asked)
}

// lockOf returns the adapter's lock. It is nil if L is an interface and the adapter returned nil.
func (s *server[L]) lockOf(l *lease) L {
	lock, _ := l.lock.(L)
	return lock
}

func (s *server[L]) grant(r request, call *Call, lock L) {
	l := &lease{id: r.ID, call: call, lock: lock}
	m := s.validity(l)
	if s.Token != nil {
		m["token"] = s.Token(lock)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leases[l.id], call.leases = l, append(call.leases, l)
	if s.alive.Err() != nil {
		s.start(func() { s.abandon(call) })
	}
	s.answerLocked(r, "ok", m)
	if call.lost {
		s.send(message{"type": "lost", "lease": l.id, "at_ns": nanotime()})
	}
}

func (s *server[L]) validity(l *lease) message {
	m := message{"at_ns": nanotime()}
	s.mu.Lock()
	until := l.call.until
	s.mu.Unlock()
	if s.Remaining != nil {
		m["valid_ns"] = s.Remaining(s.lockOf(l))
	} else if !until.IsZero() {
		m["valid_ns"] = time.Until(until)
	}
	return m
}

func (s *server[L]) check(r request) {
	l, active := s.find(r.Lease)
	if l == nil {
		s.finish(r, ErrLost)
		return
	}
	m := s.validity(l)
	if active && s.IsValid != nil {
		valid := s.ask(l)
		m["confirmed"] = valid
		if !valid {
			m["valid_ns"] = 0
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if l.call.lost {
		s.answerLocked(r, "lost", message{"at_ns": nanotime()})
	} else {
		s.answerLocked(r, "ok", m)
	}
}

// ask calls IsValid, and reports whether it said yes in time.
func (s *server[L]) ask(l *lease) bool {
	ctx, cancel := context.WithTimeout(s.alive, checkLimit)
	defer cancel()
	answered := make(chan bool, 1)
	go func() {
		defer s.recoverIfDropped()
		valid, err := s.IsValid(ctx, s.lockOf(l))
		if err != nil {
			s.log("IsValid", err)
		} else {
			s.noteValidity(l, valid)
		}
		answered <- valid && err == nil
	}()
	select {
	case valid := <-answered:
		return valid
	case <-ctx.Done():
		return false
	}
}

// takeTurn handles a release, reenter or downgrade, one at a time for each lock.
func (s *server[L]) takeTurn(ctx context.Context, r request) {
	if l, _ := s.find(r.Lease); l != nil {
		l.call.turn.Lock()
		defer l.call.turn.Unlock()
	}
	switch l, _ := s.find(r.Lease); {
	case l == nil:
		s.finish(r, ErrLost)
	case r.Type == "release":
		err := s.release(ctx, &r, l)
		if err == nil || errors.Is(err, ErrLost) {
			s.finishRelease(r, l, err)
		} else {
			s.finish(r, err)
		}
	default:
		s.derive(ctx, r, l)
	}
}

func (s *server[L]) release(ctx context.Context, r *request, l *lease) (err error) {
	s.mu.Lock()
	l.ending = true
	s.mu.Unlock()
	r.timed(func() { err = s.Release(ctx, s.lockOf(l)) })
	return err
}

// derive answers a reenter or a downgrade.
func (s *server[L]) derive(ctx context.Context, r request, l *lease) {
	attempt, call := s.Reenter, l.call
	if r.Type == "downgrade" {
		attempt = s.Downgrade
	} else if r.Shared {
		call = s.newCall(request{Lock: call.Name, Shared: true, NoRenewal: !call.Renew, caller: call.Caller}, call.holder)
		attempt = func(ctx context.Context, _ L, c *Call) (L, error) { return s.TryAcquire(ctx, c) }
	}
	call.beginAttempt()
	lock, err := attempt(ctx, s.lockOf(l), call)
	call.endAttempt(err)
	if r.Type == "downgrade" {
		if err != nil {
			_ = s.release(s.alive, new(request), l) // err already leaves the outcome open
		}
		s.mu.Lock()
		call.lost = false // a loss until now was the writer's
		s.forget(l)
		s.mu.Unlock()
	}
	if err != nil {
		s.finish(r, err)
		return
	}
	s.grant(r, call, lock)
}

func (s *server[L]) close(r request) {
	s.mu.Lock()
	for _, l := range s.leases {
		l.ending = true
	}
	for _, w := range s.waiters {
		if w.kind != "release" {
			w.cancel()
		}
	}
	connected := s.connectError == nil
	s.mu.Unlock()
	var err error
	if connected {
		err = s.Close()
	}
	s.finish(r, err)
}

// cleanUp stops the library after the drop.
func (s *server[L]) cleanUp() {
	defer s.recoverIfDropped()
	s.mu.Lock()
	for _, l := range s.leases {
		s.start(func() { s.abandon(l.call) })
	}
	s.mu.Unlock()
	<-s.connectEnded
	if _, _, err := s.connection(); err != nil {
		return
	}
	if s.Close != nil && !s.closed {
		s.start(func() { _ = s.Close() })
	}
	grace, cancel := context.WithTimeout(context.Background(), dropGrace)
	go func() {
		s.running.Wait()
		cancel()
	}()
	<-grace.Done()
	if s.Disconnect != nil {
		s.Disconnect()
	}
}

// abandon releases the leases of a dropped client's call, innermost first, unless Close has done that.
func (s *server[L]) abandon(c *Call) {
	c.turn.Lock()
	defer c.turn.Unlock()
	s.mu.Lock()
	leases, closed := c.leases, s.closed
	c.leases = nil
	s.mu.Unlock()
	if closed {
		return
	}
	slices.Reverse(leases)
	for _, l := range leases {
		_ = s.release(s.alive, new(request), l) // its context has ended, so that it does not retry
	}
}

func sleep(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	<-ctx.Done()
}

func fatal(reason any) {
	fmt.Fprintln(os.Stderr, "lockproof:", reason)
	os.Exit(1)
}

// nanotime reads CLOCK_MONOTONIC, which package time does not reveal. The runtime keeps this name for
// such uses (go.dev/issue/67401).
//
//go:linkname nanotime runtime.nanotime
func nanotime() int64
