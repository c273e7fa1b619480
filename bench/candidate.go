package bench

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/program"
	"github.com/lockproof/lockproof/subjects/protocol"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
	"github.com/lockproof/lockproof/testbed"
)

// Candidate is a lock to benchmark, together with its store. Name, Settings and Open are
// required.
type Candidate struct {
	// Name names the lock and Backend the store. Both become part of cell names.
	Name    string
	Backend string
	// Server describes the store's server and its version.
	Server   string
	Settings subjects.Settings
	// Open creates a client with its own connections. Measurements that need a Client
	// field that is left nil are skipped.
	Open func(ctx context.Context, o ClientOptions) (*Client, error)
	// Address returns the host:port that a client's proxy forwards to. It is nil, or
	// returns "", if the store is not reached over a network.
	Address func(client int) string
	// Faults are the server faults that can be injected.
	Faults backend.Faults
	// Command starts a client in a separate process that speaks the subject protocol, and
	// serverInfo returns what that process needs to connect. If either is nil, Pause and
	// Kill are unsupported.
	Command    []string
	serverInfo func(ctx context.Context, client int) (subjects.Server, error)
}

// ClientOptions are the arguments of Candidate.Open.
type ClientOptions struct {
	// Number identifies the client, from 0.
	Number int
	// Via, if set, is the address of a proxy to connect through.
	Via string
	// Faults, if set, are injected into the client's store operations.
	Faults *live.StoreFaults
	// Trace, if set, is called after every store operation. It must be safe for concurrent
	// use.
	Trace func(Call)
}

// faultInjectable reports whether the client needs a runtime and store that can be killed.
// They add about a microsecond per operation.
func (o ClientOptions) faultInjectable() bool { return o.Faults != nil || o.Trace != nil }

// Client is one client of a lock. Locker and Close are never nil; the other functions are
// nil if unsupported.
type Client struct {
	Locker subjects.Locker
	// Now reads the clock that Lease.ValidUntil refers to.
	Now func() time.Duration
	// Baseline returns a raw conditional update of key on the lock's own connection.
	Baseline func(ctx context.Context, key string) (backend.Swap, error)
	// Store is the lock's store, or nil if the lock does not use a lock.Store.
	Store lock.Store
	// Poll is the longest poll interval of a waiter, or 0 if waiters are notified.
	Poll time.Duration
	// Counts returns the number of store operations so far.
	Counts func() Counts
	// Kill crashes the client.
	Kill func()
	// Stop pauses the client's process indefinitely, leaving its connections open.
	Stop func()
	// Close closes the client's connections and waits for its goroutines.
	Close func()
}

// NewCandidate returns a candidate for a subject on an open backend. Zero settings are
// filled in by WithDefaults.
func NewCandidate(backend string, t backend.Instance, subject subjects.Subject, s subjects.Settings) Candidate {
	s = WithDefaults(s)
	return Candidate{
		Name: subject.Name, Backend: backend, Server: redact.String(t.Describe()), Settings: s,
		Open: func(ctx context.Context, o ClientOptions) (*Client, error) {
			connection, err := t.Connect(ctx, o.Number, o.Via)
			if err != nil {
				return nil, fmt.Errorf("client c%d: %w", o.Number, err)
			}
			return NewClient(subject, connection, s, o)
		},
		Address: t.Address,
		Faults:  t.Faults(),
	}
}

// NATSLockSettings returns the published settings of natslock v0.1.1, a bucket TTL of one
// hour. The library leaves the retry interval to its user; it is one second here.
func NATSLockSettings() subjects.Settings {
	return subjects.Settings{TTL: time.Hour, RenewEvery: time.Second, PollEvery: time.Second, RequestTimeout: 5 * time.Second}
}

// OpenCandidate finds or starts the server of a backend, creates a new namespace on it and
// returns the named lock. closeAll drops the namespace and stops the server if it was
// started here.
func OpenCandidate(ctx context.Context, backend, name string, s subjects.Settings) (c Candidate, closeAll func() error, err error) {
	return OpenCandidateIn(ctx, NewNamespace(), backend, name, s)
}

// OpenBackend finds or starts the server of a backend and creates a new namespace on it.
func OpenBackend(ctx context.Context, name string) (backend.Instance, error) {
	kind, err := testbed.FindStore(name)
	if err != nil {
		return nil, err
	}
	t, err := kind.Open(ctx, backend.Options{Namespace: NewNamespace()})
	if err != nil {
		return nil, fmt.Errorf("backend %s: %w", name, err)
	}
	return t, nil
}

// NewNamespace returns a random namespace name.
func NewNamespace() string { return fmt.Sprintf("lockbench-%016x", lock.SystemRuntime{}.Uint64()) }

var namespacePattern = regexp.MustCompile(`^lockbench-[0-9a-f]{16}$`)

// IsNamespace reports whether name could have come from NewNamespace.
func IsNamespace(name string) bool { return namespacePattern.MatchString(name) }

// OpenCandidateIn is like OpenCandidate but creates the given namespace, which must not
// exist.
func OpenCandidateIn(ctx context.Context, namespace, backendName, name string, s subjects.Settings) (c Candidate, closeAll func() error, err error) {
	kind, err := testbed.FindStore(backendName)
	if err != nil {
		return c, nil, err
	}
	subject, err := registry.Find(name)
	if err != nil {
		return c, nil, err
	}
	s = WithDefaults(s)
	o := backend.Options{
		Namespace: namespace,
		PingEvery: min(max(s.TTL/2, 50*time.Millisecond), 5*time.Second),
	}
	if subject.BucketTTL {
		o.Expiry = s.TTL
	}
	t, err := kind.Open(ctx, o)
	if err != nil {
		return c, nil, fmt.Errorf("backend %s: %w", backendName, err)
	}
	c = NewCandidate(backendName, t, subject, s)
	if kind.Attach != nil && c.networked() {
		c.serverInfo = func(ctx context.Context, client int) (subjects.Server, error) {
			return serverInfo(ctx, t, namespace, client)
		}
	}
	return c, t.Close, nil
}

// Lease returns how long the reference lock stays held after its holder's last renewal:
// the TTL plus the allowance for clock drift.
func (c Candidate) Lease() time.Duration {
	return c.Settings.TTL + c.Settings.TTL/1_000_000*time.Duration(c.Settings.MaxClockDriftPPM)
}

// DefaultSettings returns the reference lock's settings for a TTL, or for 10s if ttl is 0.
func DefaultSettings(ttl time.Duration) subjects.Settings {
	return WithDefaults(subjects.Settings{TTL: ttl})
}

// WithDefaults returns s with the reference lock's defaults in its zero fields.
func WithDefaults(s subjects.Settings) subjects.Settings {
	c := lock.Config{
		TTL: s.TTL, RenewEvery: s.RenewEvery, PollEvery: s.PollEvery, RequestTimeout: s.RequestTimeout, MaxClockDriftPPM: s.MaxClockDriftPPM,
	}.WithDefaults()
	return subjects.Settings{
		TTL: c.TTL, RenewEvery: c.RenewEvery, PollEvery: c.PollEvery, RequestTimeout: c.RequestTimeout, MaxClockDriftPPM: c.MaxClockDriftPPM,
	}
}

func (c Candidate) validate() error {
	switch {
	case c.Name == "":
		return errors.New("bench: candidate has no name")
	case c.Open == nil:
		return fmt.Errorf("bench: candidate %s has no Open", c.Name)
	case c.Settings.TTL <= 0:
		return fmt.Errorf("bench: candidate %s has a TTL of %s", c.Name, c.Settings.TTL)
	}
	return nil
}

// cell returns an empty cell named backend/lock/name. The lock is omitted if it is the
// reference lock.
func (c Candidate) cell(name string, labels ...result.Label) result.Cell {
	prefix := c.Backend
	if c.Name != reference.Name {
		if prefix != "" {
			prefix += "/"
		}
		prefix += c.Name
	}
	if prefix != "" {
		prefix += "/"
	}
	all := []result.Label{{Key: "backend", Value: c.Backend}, {Key: "lock", Value: c.Name}, {Key: "ttl", Value: c.Settings.TTL.String()}, {Key: "renew", Value: c.Settings.RenewEvery.String()}}
	return result.Cell{Name: prefix + name, Labels: append(all, labels...)}
}

// NewClient returns a client of a subject. It takes ownership of the connection, even if
// it fails.
func NewClient(subject subjects.Subject, connection *backend.Connection, s subjects.Settings, o ClientOptions) (*Client, error) {
	raw, err := rawStore(subject, connection.Store)
	if err != nil {
		connection.Close()
		return nil, err
	}
	counting := &countingStore{RawStore: raw, trace: o.Trace}
	env := subjects.Env{
		Client: o.Number, Owner: fmt.Sprintf("c%d", o.Number), Store: counting, Runtime: lock.SystemRuntime{},
		Monotonic: lock.SystemRuntime{}.Now, Wall: wallClock, Settings: s, Observe: nopObserver{},
	}
	c := &Client{Now: lock.SystemRuntime{}.Now, Baseline: connection.Baseline, Counts: counting.counts, Close: connection.Close}
	if !subject.Raw {
		c.Store = counting
	}
	if subject.Raw || !lock.CapabilitiesOf(raw).Watch {
		c.Poll = s.PollEvery
	}
	if o.faultInjectable() {
		c.makeFaultInjectable(&env, counting, o.Faults)
	}
	if c.Locker, err = subject.New(env); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// makeFaultInjectable gives the client a runtime and a store that can be killed.
//
//	lock ── live.Store (faults, kill) ── countingStore ── backend
func (c *Client) makeFaultInjectable(env *subjects.Env, counting *countingStore, faults *live.StoreFaults) {
	if faults == nil {
		faults = live.NewStoreFaults(env.Owner, newChoices(0))
	}
	start := time.Now()
	clock := live.NewClock(func() time.Duration { return time.Since(start) }, live.ClockConfig{})
	runtime := live.NewRuntime(clock)
	store := live.NewStore(counting, faults)
	env.Store, env.Runtime, env.Monotonic = store, runtime, clock.Monotonic
	c.Now = runtime.Now
	c.Kill = func() {
		runtime.Kill(live.ErrKilled)
		store.Kill(live.ErrKilled)
	}
	kill, closeConn := c.Kill, c.Close
	var once sync.Once
	c.Close = func() {
		once.Do(func() {
			kill()
			closeConn()
			ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
			defer cancel()
			store.Drain(ctx)
			_ = runtime.Wait(ctx)
		})
	}
}

// closeTimeout bounds the wait for the goroutines of a closed client.
const closeTimeout = 10 * time.Second

// wallClock returns the time since the Unix epoch.
func wallClock() time.Duration { return time.Duration(time.Now().UnixNano()) }

// nopObserver ignores a subject's renewals.
type nopObserver struct{}

func (nopObserver) RenewInvoked(subjects.Lease)               {}
func (nopObserver) RenewReturned(subjects.Lease, error, bool) {}

// serverInfo returns what a client in another process needs to connect to t.
func serverInfo(ctx context.Context, t backend.Instance, namespace string, client int) (subjects.Server, error) {
	connection, err := t.Connect(ctx, client, "")
	if err != nil {
		return subjects.Server{}, fmt.Errorf("client c%d: %w", client, err)
	}
	defer connection.Close()
	return subjects.Server{Address: t.Address(client), Namespace: namespace, Credentials: connection.Access}, nil
}

// openProcess is like Open but starts a separate process, whose requests are not traced.
func (c Candidate) openProcess(ctx context.Context, o ClientOptions) (*Client, error) {
	server, err := c.serverInfo(ctx, o.Number)
	if err != nil {
		return nil, err
	}
	process, err := live.StartProcess(c.Command)
	if err != nil {
		return nil, fmt.Errorf("client c%d: %w", o.Number, err)
	}
	boot, _ := protocol.Monotonic() // the clock the process reports times on, if available
	start := time.Now()
	runtime := live.NewRuntime(live.NewClock(func() time.Duration { return time.Since(start) }, live.ClockConfig{Now: boot}))
	env := subjects.Env{
		Client: o.Number, Owner: fmt.Sprintf("c%d", o.Number), Server: server, Settings: c.Settings,
		Runtime: runtime, Monotonic: runtime.Now, Observe: nopObserver{},
	}
	return &Client{
		Locker: program.Start(env, process, nil).Locker(), Now: runtime.Now, Kill: process.Kill, Stop: process.Stop,
		Close: func() {
			process.Kill()
			runtime.Kill(live.ErrKilled)
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
			defer cancel()
			_ = runtime.Wait(ctx)
		},
	}, nil
}
