package bench

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
	"github.com/lockproof/lockproof/subjects/registry"
	"github.com/lockproof/lockproof/testbed"
)

// Candidate is a lock to be measured, together with the store that it stands on.
// Name, Settings and Open are required.
type Candidate struct {
	// Name is the lock's, Backend the store's: words without spaces or slashes.
	Name    string
	Backend string
	// Server says what runs there, with its version.
	Server string
	// Settings are the lease settings that the lock runs with.
	Settings subjects.Settings
	// Open makes a client with connections of its own. Of a library that is not
	// ours it may leave most fields of a Client empty; what needs them is then not
	// measured.
	Open func(ctx context.Context, o ClientOptions) (*Client, error)
	// Address is where a proxy of a client goes to, host:port; nil or empty
	// where there is no network that a proxy could stand in.
	Address func(client int) string
	// Faults are what can be done to the server.
	Faults backend.Faults
	// Command starts a client as a process of its own, which speaks the subject protocol. reach tells
	// how that finds the server. Either is nil if there can be no such client.
	Command []string
	reach   func(ctx context.Context, client int) (subjects.Server, error)
}

// ClientOptions are what a measurement asks of one client.
type ClientOptions struct {
	// Number is the client's, from 0.
	Number int
	// Via is the address of a proxy to connect through; empty: none.
	Via string
	// Faults damage the client's calls to the store; nil: none.
	Faults *live.StoreFaults
	// Trace is told of every call to the store when it has returned; nil: calls
	// are counted and no more. It is called from many goroutines.
	Trace func(Call)
}

// faultInjectable: the client's runtime and store must be ones that can fail, which
// costs a microsecond a call.
func (o ClientOptions) faultInjectable() bool { return o.Faults != nil || o.Trace != nil }

// Client is one process's use of a lock. Locker and Close are never nil.
type Client struct {
	Locker subjects.Locker
	// Now reads the clock that Lease.ValidUntil refers to; nil if the lock gives
	// no such instant.
	Now func() time.Duration
	// Floor is target.Connection's: a raw conditional update on the very
	// connection that the lock uses. Nil if there is none.
	Floor func(ctx context.Context, key string) (backend.Swap, error)
	// Store is the one that the lock stands on; nil if that is not ours.
	Store lock.Store
	// Poll is the longest time between two looks of a client that waits; 0 where
	// it is told of a release.
	Poll time.Duration
	// Counts tells how often the store was called so far. Nil if that cannot be
	// seen.
	Counts func() Counts
	// Kill ends the client as a crash ends a process. Nil if that cannot be done.
	Kill func()
	// Stop stops the client for good, with its connections open. Nil unless it is a process.
	Stop func()
	// Close hangs up and waits for what the client started.
	Close func()
}

// NewCandidate makes a candidate of a subject on a target that is open. Settings
// that are 0 are the reference lock's for the TTL, which is 10 s if it is 0.
func NewCandidate(backend string, t backend.Instance, subject subjects.Subject, s subjects.Settings) Candidate {
	s = withDefaults(s)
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

// NATSLockSettings are those that natslock v0.1.1 publishes: the bucket's TTL
// alone, an hour. Its user's loop decides when to ask again; once a second here,
// and three times in a TTL if that is more often.
func NATSLockSettings() subjects.Settings {
	return subjects.Settings{TTL: time.Hour, RenewEvery: time.Second, PollEvery: time.Second, RequestTimeout: 5 * time.Second}
}

// OpenCandidate finds or starts the server of a backend, makes a container of a
// random name in it and returns the lock of that name there. close drops the
// container and stops what was started.
func OpenCandidate(ctx context.Context, backend, name string, s subjects.Settings) (c Candidate, closeAll func() error, err error) {
	return OpenCandidateIn(ctx, NewContainer(), backend, name, s)
}

// NewContainer returns a name that no container has.
func NewContainer() string { return fmt.Sprintf("lockbench-%016x", lock.SystemRuntime{}.Uint64()) }

var containerName = regexp.MustCompile(`^lockbench-[0-9a-f]{16}$`)

// IsContainer reports whether name has the form that NewContainer returns.
func IsContainer(name string) bool { return containerName.MatchString(name) }

// OpenCandidateIn is OpenCandidate with a container of that name, which must be new.
func OpenCandidateIn(ctx context.Context, container, backendName, name string, s subjects.Settings) (c Candidate, closeAll func() error, err error) {
	kind, err := testbed.Find(backendName)
	if err != nil {
		return c, nil, err
	}
	subject, err := registry.Find(name)
	if err != nil {
		return c, nil, err
	}
	s = withDefaults(s)
	o := backend.Options{
		Namespace: container,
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
		c.reach = func(ctx context.Context, client int) (subjects.Server, error) {
			return reach(ctx, t, container, client)
		}
	}
	return c, t.Close, nil
}

// Lease is how long the reference lock stays with a holder that has sent its last renewal: the ttl, and the clock
// drift that is allowed for.
func (c Candidate) Lease() time.Duration {
	return c.Settings.TTL + c.Settings.TTL/maxPartsPerMillion*time.Duration(c.Settings.MaxClockDriftPPM)
}

// DefaultSettings are those of the reference lock for a ttl, 10 s if it is 0.
func DefaultSettings(ttl time.Duration) subjects.Settings {
	return withDefaults(subjects.Settings{TTL: ttl})
}

// withDefaults fills in what the reference lock would.
func withDefaults(s subjects.Settings) subjects.Settings {
	c := lock.Config{
		TTL: s.TTL, RenewEvery: s.RenewEvery, PollEvery: s.PollEvery, RequestTimeout: s.RequestTimeout, MaxClockDriftPPM: s.MaxClockDriftPPM,
	}.WithDefaults()
	return subjects.Settings{
		TTL: c.TTL, RenewEvery: c.RenewEvery, PollEvery: c.PollEvery, RequestTimeout: c.RequestTimeout, MaxClockDriftPPM: c.MaxClockDriftPPM,
	}
}

// validate refuses a candidate that cannot be measured.
func (c Candidate) validate() error {
	switch {
	case c.Name == "":
		return errors.New("bench: a candidate without a name")
	case c.Open == nil:
		return fmt.Errorf("bench: candidate %s has no Open", c.Name)
	case c.Settings.TTL <= 0:
		return fmt.Errorf("bench: candidate %s has a TTL of %s", c.Name, c.Settings.TTL)
	}
	return nil
}

// cell begins a cell's name and labels. The name is that of the backend, then the
// lock's if it is not the reference, then the rest.
func (c Candidate) cell(name string, labels ...Label) Cell {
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
	all := []Label{{"backend", c.Backend}, {"lock", c.Name}, {"ttl", c.Settings.TTL.String()}, {"renew", c.Settings.RenewEvery.String()}}
	return Cell{Name: prefix + name, Labels: append(all, labels...)}
}

// NewClient is a client of a subject on a connection, which it closes, also if it
// fails.
func NewClient(subject subjects.Subject, connection *backend.Connection, s subjects.Settings, o ClientOptions) (*Client, error) {
	raw, err := rawStore(subject, connection.Store)
	if err != nil {
		connection.Close()
		return nil, err
	}
	watched := &watchedStore{RawStore: raw, trace: o.Trace}
	env := subjects.Env{
		Client: o.Number, Owner: fmt.Sprintf("c%d", o.Number), Store: watched, Runtime: lock.SystemRuntime{},
		Monotonic: lock.SystemRuntime{}.Now, Wall: wallClock, Settings: s, Observe: unobserved{},
	}
	c := &Client{Now: lock.SystemRuntime{}.Now, Floor: connection.Baseline, Counts: watched.counts, Close: connection.Close}
	if !subject.Raw {
		c.Store = watched
	}
	if subject.Raw || !lock.CapabilitiesOf(raw).Watch {
		c.Poll = s.PollEvery
	}
	if o.faultInjectable() {
		c.makeFaultInjectable(&env, watched, o.Faults)
	}
	if c.Locker, err = subject.New(env); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// makeFaultInjectable puts the client on a runtime and a store that can be killed.
//
//	lock ── live.Store (faults, death) ── watchedStore (what was sent) ── backend
func (c *Client) makeFaultInjectable(env *subjects.Env, watched *watchedStore, faults *live.StoreFaults) {
	if faults == nil {
		faults = live.NewStoreFaults(env.Owner, newChoices(0))
	}
	began := time.Now()
	clock := live.NewClock(func() time.Duration { return time.Since(began) }, live.ClockConfig{})
	runtime := live.NewRuntime(clock)
	store := live.NewStore(watched, faults)
	env.Store, env.Runtime, env.Monotonic = store, runtime, clock.Monotonic
	c.Now = runtime.Now
	c.Kill = func() {
		runtime.Kill(live.ErrKilled)
		store.Kill(live.ErrKilled)
	}
	kill, hangUp := c.Kill, c.Close
	var once sync.Once
	c.Close = func() {
		once.Do(func() {
			kill()
			hangUp()
			ctx, cancel := context.WithTimeout(context.Background(), goodbye)
			defer cancel()
			store.Drain(ctx)
			_ = runtime.Wait(ctx)
		})
	}
}

// goodbye bounds how long a client that was ended is waited for.
const goodbye = 10 * time.Second

// wallClock is the time since 1970.
func wallClock() time.Duration { return time.Duration(time.Now().UnixNano()) }

// unobserved is for locks of which only the outside is looked at.
type unobserved struct{}

func (unobserved) RenewInvoked(subjects.Lease)               {}
func (unobserved) RenewReturned(subjects.Lease, error, bool) {}
