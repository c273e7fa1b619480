package reference

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
	"github.com/lockproof/lockproof/locktest/subject"
)

// combined is one process of the combined subject. It runs only in the simulator, where one task
// runs at a time, so it needs no mutex.
type combined struct {
	subject.Env
	features
	oracle subjects.Oracle
	role   subjects.Role

	main       *client
	elections  map[string]*client             // by lock name
	clients    []*client                      // all that are open
	leases     map[*lock.Lease]*combinedLease // those that the harness has
	unreported map[*lock.Lease]int            // renewals in progress of the others
	// mayReturn has the ids of holders whose key may have been deleted. A late copy of the write that
	// created the key can then bring them back.
	mayReturn map[string]bool

	noRetry int             // acquires in progress that cannot be retried
	closing context.Context // done once Close was called
	close   context.CancelFunc
	busy    int    // calls and tasks for which Close waits
	idle    func() // called when busy drops to 0
}

func newCombined(env subject.Env, f features) (subject.Locker, error) {
	oracle := subjects.OracleOf(env)
	if oracle == nil {
		return nil, errors.New("this subject runs only on the simulated store")
	}
	c := &combined{Env: env, oracle: oracle, features: f, elections: map[string]*client{}, leases: map[*lock.Lease]*combinedLease{}, idle: func() {}}
	c.unreported = map[*lock.Lease]int{}
	c.mayReturn = map[string]bool{}
	c.closing, c.close = context.WithCancel(context.Background())
	c.role = subjects.Role{
		TryOnly: f.has(nobodyWaits) || c.sometimes(tryOnly, 2),
		// Without a wall clock, such a client cannot take over, and the history has to show why.
		OneTurn:        !f.has(wallClock) && c.sometimes(shortLived, 2),
		ExitAfterClose: c.sometimes(exitAfterClose, 2),
	}
	var err error
	c.main, err = c.open()
	return c, err
}

// Role implements RolePlayer.
func (c *combined) Role() subjects.Role { return c.role }

func (c *combined) closed() bool { return c.closing.Err() != nil }

func (c *combined) oneIn(n uint64) bool { return c.Runtime.Uint64()%n == 0 }

// sometimes returns true for one call in n, if the run has the feature.
func (c *combined) sometimes(f features, n uint64) bool { return c.has(f) && c.oneIn(n) }

// upTo draws a duration of at most limit. Short ones, such as a round trip, are common.
func (c *combined) upTo(limit time.Duration) time.Duration {
	return time.Duration(c.Runtime.Uint64()%uint64(limit+1)) >> (3 * (c.Runtime.Uint64() % 4))
}

// await blocks until ctx is done.
func (c *combined) await(ctx context.Context) {
	for ctx.Err() == nil {
		_ = c.Runtime.Sleep(ctx, 24*time.Hour)
	}
}

// begin makes Close wait until end is called.
func (c *combined) begin() (end func()) {
	c.busy++
	return func() {
		c.busy--
		if c.busy == 0 {
			c.idle()
		}
	}
}

// spawn runs f in a task for which Close waits. The result is done when f has returned.
func (c *combined) spawn(f func()) context.Context {
	done, finish := context.WithCancel(context.Background())
	end := c.begin()
	c.Runtime.Go(func() {
		f()
		finish()
		end()
	})
	return done
}

// block is the body of a hook or callback that may be slow.
func (c *combined) block() {
	if c.sometimes(blockingHooks, 4) {
		_ = c.Runtime.Sleep(context.Background(), c.upTo(c.Settings.TTL/blockFraction))
	}
}

var errPanicked = errors.New("a hook or callback panicked")

// recovered calls f, and returns errPanicked if it panics with that.
func recovered(f func() error) (err error) {
	defer func() {
		r := recover()
		if cause, ok := r.(error); ok && errors.Is(cause, errPanicked) {
			err = errPanicked
		} else if r != nil {
			panic(r)
		}
	}()
	return f()
}

// withCancellation returns a context for a release or close that may be canceled before or during
// the call. The caller must call stop.
func (c *combined) withCancellation(ctx context.Context) (_ context.Context, stop func()) {
	switch {
	case !c.sometimes(canceledContext, 2):
		return ctx, func() {}
	case c.oneIn(2):
		return subject.WithTimeout(ctx, c.Runtime, c.upTo(c.Settings.RequestTimeout))
	}
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	return ctx, cancel
}

// client is a lock.Client or an Election, with what the checks need to know of it.
type client struct {
	*lock.Client
	election        *election.Election
	releaseOnCancel bool
	runs            []*callback // calls of Run

	cfg     lock.Config
	keys    []string                 // that it has written
	sent    map[string]time.Duration // when it first wrote each entry, by id
	granted map[string]*lock.Lease   // by id; nil if it is left to expire
	// refusedUntil is when the entries expire that it may have left because the store refused a request.
	refusedUntil time.Duration
}

// newClient returns a client that has only its settings. Its owner is unique, so that its entries
// can be found in a record.
func (c *combined) newClient() (*client, error) {
	if c.closed() {
		return nil, lock.ErrClosed
	}
	s := c.Settings
	k := &client{sent: map[string]time.Duration{}, granted: map[string]*lock.Lease{}}
	k.cfg = configFor(c.Env)
	k.cfg.Owner = fmt.Sprintf("%s/%08x", c.Owner, uint32(c.Runtime.Uint64()))
	k.cfg.Fair = c.has(fair)
	k.cfg.Hooks = c.hooks(k)
	if c.has(wallClock) {
		skew := s.TTL / skewFraction
		k.cfg.MaxClockSkew = skew
		k.cfg.WallClock = func() time.Time {
			wall := c.Wall()
			exact := c.oracle.Wall()
			if !c.has(skewExceeded) {
				wall = min(max(wall, exact-skew), exact+skew)
			}
			return time.Unix(0, int64(wall))
		}
	}
	c.clients = append(c.clients, k)
	return k, nil
}

// open returns a new lock.Client.
func (c *combined) open() (*client, error) {
	k, err := c.newClient()
	if err != nil {
		return nil, err
	}
	k.Client, err = lock.New(clientStore{forward(c.Store), c, k}, k.cfg)
	return k, err
}

// openElection returns the process's Election with the given name.
func (c *combined) openElection(name string) (*client, error) {
	if k := c.elections[name]; k != nil {
		return k, nil
	}
	k, err := c.newClient()
	if err != nil {
		return nil, err
	}
	c.elections[name] = k
	k.releaseOnCancel = c.oneIn(2)
	k.election, err = election.New(clientStore{forward(c.Store), c, k}, name, election.Config{Lock: k.cfg, ReleaseOnCancel: k.releaseOnCancel})
	return k, err
}

// An entry is a holder in the record of a key: of a lock, a reader or a ticket.
type entry struct{ key, id string }

// notes are what the store and the hooks find out about one acquire. They travel in its context, which
// its lease inherits.
type notes struct {
	entries map[string]entry // the last that it has written, by the name of the lock
	lease   *lock.Lease      // it is the only way to the lease of an election
}

type notesKey struct{}

func withNotes(ctx context.Context) context.Context {
	return context.WithValue(ctx, notesKey{}, &notes{entries: map[string]entry{}})
}

// notesOf returns nil unless ctx derives from that of an acquire.
func notesOf(ctx context.Context) *notes {
	n, _ := ctx.Value(notesKey{}).(*notes)
	return n
}

// entryOf returns the entry that l renews.
func entryOf(l *lock.Lease) entry { return notesOf(l.Context()).entries[l.Name()] }

func (c *combined) hooks(k *client) lock.Hooks {
	// AcquireAny calls the hooks on goroutines of its own, where a panic would crash the program. A
	// call with a wait limit has to name the holder, which it cannot do for a try that panicked.
	inAcquire := func() {
		c.block()
		if k.election == nil && !c.has(permits) && c.noRetry == 0 && c.sometimes(panics, 16) {
			panic(errPanicked)
		}
	}
	return lock.Hooks{
		Waiting: func(*lock.HeldError) { inAcquire() },
		Granted: func(l *lock.Lease) {
			k.granted[entryOf(l).id] = l
			notesOf(l.Context()).lease = l
			inAcquire()
		},
		Lost: func(*lock.Lease, *lock.LostError) { c.block() },
		RenewStart: func(l *lock.Lease) {
			switch held := c.leases[l]; {
			case held == nil:
				c.unreported[l]++
			case !held.ending:
				held.renewals++
				c.Observe.RenewInvoked(held.self)
			}
			c.block()
		},
		RenewEnd: func(l *lock.Lease, err error) {
			switch held := c.leases[l]; {
			case held == nil:
				c.unreported[l]--
			case held.renewals > 0:
				held.renewals--
				c.Observe.RenewReturned(held.self, err, lostInStore(err))
			}
			c.block()
		},
	}
}

// maxRecordSize is the store's limit in bytes.
const maxRecordSize = 32 << 10

// clientStore is the store of one client. It refuses large records, and takes the client's notes.
type clientStore struct {
	forwarder
	c *combined
	k *client
}

func (s clientStore) note(err error) error {
	if errors.Is(err, lock.ErrRefused) {
		s.k.refusedUntil = s.c.oracle.Local() + s.c.Settings.TTL
	}
	return err
}

func (s clientStore) Get(ctx context.Context, key string) (lock.Record, error) {
	rec, err := s.forwarder.Get(ctx, key)
	return rec, s.note(err)
}

func (s clientStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	if id, ours := holderOf(s.c.oracle.Record(key), s.k.cfg.Owner); ours {
		s.c.mayReturn[id] = true
	}
	return s.note(s.forwarder.Delete(ctx, key, old))
}

func (s clientStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	if len(value) > maxRecordSize {
		return "", fmt.Errorf("a record of %d bytes is too large: %w", len(value), lock.ErrRefused)
	}
	k := s.k
	id, ours := holderOf(value, k.cfg.Owner)
	if _, known := k.sent[id]; ours && !known {
		k.sent[id] = s.c.oracle.Local()
	}
	if ours && !slices.Contains(k.keys, key) {
		k.keys = append(k.keys, key)
	}
	if n := notesOf(ctx); ours && n != nil && !isTicket(key) && (old == "" || !lock.IsAuxiliary(key)) {
		n.entries[lockOf(key)] = entry{key, id}
	}
	rev, err := s.forwarder.CompareAndSwap(ctx, key, old, value)
	deletedByOthers := s.c.has(deleteOnRelease) && !lock.IsAuxiliary(key)
	if ours && old == "" && (deletedByOthers || err != nil && lock.IsAuxiliary(key)) {
		s.c.mayReturn[id] = true
	}
	return rev, s.note(err)
}

// holderOf returns the id of the holder in a record, and reports whether it has the given owner. It
// relies on how package lock writes a record, because decoding JSON would double the cost of a run.
func holderOf(record []byte, owner string) (id string, ok bool) {
	_, holder, _ := bytes.Cut(record, []byte(`"holder":{"id":"`))
	found, rest, _ := bytes.Cut(holder, []byte(`","owner":"`))
	return string(found), bytes.HasPrefix(rest, []byte(owner+`"`))
}

// stored reports whether the store has the entry of l.
func (c *combined) stored(l *lock.Lease) bool {
	e := entryOf(l)
	id, _ := holderOf(c.oracle.Record(e.key), "")
	return id == e.id
}

// leftBehind reports whether the entry of l is stored, and cannot be one that has returned.
func (c *combined) leftBehind(l *lock.Lease) bool { return c.stored(l) && !c.mayReturn[entryOf(l).id] }

// mayHaveReturned reports whether a record with the given token may be one that was deleted before.
func (c *combined) mayHaveReturned(token uint64) bool { return c.has(deleteOnRelease) && token == 1 }

// Inspect implements Inspector.
func (c *combined) Inspect(ctx context.Context, name string) (owner string, token uint64, err error) {
	owner, token, err = (&refLocker{client: c.main.Client}).Inspect(ctx, name)
	if c.mayHaveReturned(token) {
		return "", 0, errors.New("the holder may have released the lock")
	}
	return owner, c.visible(token), err
}

// visible returns a token as the harness sees it: 0 if tokens do not order the grants of a lock.
func (c *combined) visible(token uint64) uint64 {
	if c.has(permits | deleteOnRelease) {
		return 0
	}
	return token
}

// Close implements Closer.
func (c *combined) Close(ctx context.Context) error {
	c.close()
	var errs []error
	for _, k := range slices.Clone(c.clients) {
		c.spawn(func() {
			err := c.closeClient(ctx, k)
			errs = append(errs, err)
		})
	}
	idle, stop := context.WithCancel(ctx)
	defer stop()
	c.idle = stop
	if c.busy > 0 {
		c.await(idle)
	}
	return errors.Join(errs...)
}

// closeClient closes k, and checks what it leaves in the store.
func (c *combined) closeClient(ctx context.Context, k *client) error {
	i := slices.Index(c.clients, k)
	if i < 0 {
		return nil
	}
	c.clients = slices.Delete(c.clients, i, i+1)
	for _, b := range k.runs {
		b.cancel()
		b.leave()
		c.await(b.returned)
	}
	var valid []*lock.Lease
	for _, id := range slices.Sorted(maps.Keys(k.granted)) {
		if l := k.granted[id]; l != nil && l.Valid() {
			valid = append(valid, l)
		}
	}
	ctx, stop := c.withCancellation(ctx)
	defer stop()
	closeIt := k.Close
	if k.election != nil {
		closeIt = k.election.Close
	}
	began := c.oracle.Local()
	canceled := ctx.Err() != nil
	refusedBefore := c.oracle.Local() < k.refusedUntil
	err := closeIt(ctx)
	if canceled && began >= k.refusedUntil && c.oracle.Local()-began < moment(c.Settings) {
		untried := func(l *lock.Lease) bool { return c.leftBehind(l) && c.oracle.Local() < l.ValidUntil() }
		c.oracle.Check(!slices.ContainsFunc(valid, untried),
			"called Close with a canceled context, which did not try to free a lock: %v", err)
	}
	if err == nil && !refusedBefore {
		c.checkClosed(k)
	}
	return err
}

// checkClosed checks that no record names k, unless the entry was left to expire or has expired.
func (c *combined) checkClosed(k *client) {
	for _, key := range k.keys {
		id, ours := holderOf(c.oracle.Record(key), k.cfg.Owner)
		live := c.oracle.Local() < k.sent[id]+c.Settings.TTL
		if l, granted := k.granted[id]; granted && !isTicket(key) {
			live = l != nil && c.oracle.Local() < l.ValidUntil()
		}
		c.oracle.Check(!ours || !live || c.mayReturn[id], "got nil from Close, but the record of %s still names the client", key)
	}
}
