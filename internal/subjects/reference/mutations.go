package reference

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// onSwap replaces the writes of the keys for which match returns true. swap gets the store as it was.
func (p *parts) onSwap(match func(key string) bool, swap func(inner lock.Store) swapFunc) {
	inner := p.store
	replaced := swap(inner)
	p.store = swapStore{forward(inner), func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
		if match(key) {
			return replaced(ctx, key, old, value)
		}
		return inner.CompareAndSwap(ctx, key, old, value)
	}}
}

func anyKey(string) bool     { return true }
func isLock(key string) bool { return !lock.IsAuxiliary(key) }

// misread changes the records that the lock reads.
func (p *parts) misread(match func(key string) bool, edit func(context.Context, record)) {
	p.store = misreadStore{forward(p.store), func(ctx context.Context, key string, stored lock.Record) lock.Record {
		if match(key) {
			stored.Value = edited(stored.Value, func(r record) { edit(ctx, r) })
		}
		return stored
	}}
}

// miswrite changes the records that the lock writes.
func (p *parts) miswrite(match func(key string) bool, edit func(context.Context, record)) {
	p.onSwap(match, func(inner lock.Store) swapFunc {
		return func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
			return inner.CompareAndSwap(ctx, key, old, edited(value, func(r record) { edit(ctx, r) }))
		}
	})
}

// skipWrites reports success for the writes for which when returns true, and does not send them.
func (p *parts) skipWrites(match func(key string) bool, when func(ctx context.Context, old lock.Revision, next record) bool) {
	p.onSwap(match, func(inner lock.Store) swapFunc {
		return func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
			if when(ctx, old, parse(value)) {
				return old, nil
			}
			return inner.CompareAndSwap(ctx, key, old, value)
		}
	})
}

// setClock gives the lock another clock. The harness still gets ValidUntil on the runtime's own.
func (p *parts) setClock(now func() time.Duration) {
	clock := &otherClock{p.cfg.Runtime, now}
	p.cfg.Runtime = clock
	p.wrap = func(l refLease) subject.Lease { return clockedLease{l, clock} }
}

type otherClock struct {
	lock.Runtime
	now func() time.Duration
}

func (c otherClock) Now() time.Duration { return c.now() }

type clockedLease struct {
	refLease
	clock *otherClock
}

func (l clockedLease) ValidUntil() (time.Duration, bool) {
	until, _ := l.refLease.ValidUntil()
	left := until - l.clock.Now()
	if !l.Valid() { // a clock that is set back must not make an ended lease look valid again
		left = min(left, 0)
	}
	return l.clock.Runtime.Now() + left, true
}

// leaseFromReply reports each acknowledged write of a holder as a conflict with itself. The lock then
// writes again, and that write is acknowledged at once without being sent. So the lease counts from
// when the first reply arrived.
func leaseFromReply(p *parts) {
	var withheld sync.Map // from a key and its holder to the revision that the lock takes for unacknowledged
	p.onSwap(anyKey, func(inner lock.Store) swapFunc {
		return func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
			holder := parse(value).holder()
			if holder == nil {
				return inner.CompareAndSwap(ctx, key, old, value)
			}
			writer := [2]any{key, holder["id"]}
			if withheld.CompareAndDelete(writer, old) {
				return old, nil
			}
			revision, err := inner.CompareAndSwap(ctx, key, old, value)
			if err != nil {
				return "", err
			}
			withheld.Store(writer, revision)
			return "", &lock.ConflictError{Current: lock.Record{Revision: revision, Value: value}, Known: true}
		}
	})
}

// noLocalEnd gives the lock a TTL that is longer than any run, and stores the usual one.
func noLocalEnd(p *parts) {
	ttl := p.cfg.TTL
	p.cfg.TTL = 24 * time.Hour
	p.miswrite(anyKey, func(_ context.Context, r record) {
		if h := r.holder(); h != nil {
			h["ttl_ms"] = ttl.Milliseconds()
		}
	})
}

// noDriftMargin sets the least drift that does not select the default.
func noDriftMargin(p *parts) { p.cfg.MaxClockDriftPPM = 1 }

func earlyTakeover(p *parts) {
	p.misread(anyKey, func(_ context.Context, r record) {
		if r.heldByOther(p.cfg.Owner) {
			r.holder()["ttl_ms"] = r.holder().number("ttl_ms") / 2
		}
	})
}

func beatIgnored(p *parts) {
	s := &beatHidingStore{owner: p.cfg.Owner, firstSeen: map[string]firstVersion{}}
	s.misreadStore = misreadStore{forward(p.store), s.hideBeat}
	p.store = s
}

// beatHidingStore gives all the versions that one holder writes the revision of the first.
type beatHidingStore struct {
	misreadStore
	owner string

	mu        sync.Mutex
	firstSeen map[string]firstVersion // by key
}

type firstVersion struct {
	holder      any
	first, last lock.Revision
}

func (s *beatHidingStore) hideBeat(_ context.Context, key string, stored lock.Record) lock.Record {
	r := parse(stored.Value)
	if !r.heldByOther(s.owner) {
		return stored
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.firstSeen[key]
	if id := r.holder()["id"]; t.holder != id {
		t = firstVersion{holder: id, first: stored.Revision}
	}
	t.last = stored.Revision
	s.firstSeen[key] = t
	stored.Revision = t.first
	return stored
}

// real returns the store's revision for one that the lock has seen.
func (s *beatHidingStore) real(key string, seen lock.Revision) lock.Revision {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.firstSeen[key]; t.first == seen {
		return t.last
	}
	return seen
}

func (s *beatHidingStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	return s.misreadStore.CompareAndSwap(ctx, key, s.real(key, old), value)
}

func (s *beatHidingStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	return s.misreadStore.Wait(ctx, key, s.real(key, after))
}

// lowerToken makes the next grant repeat the token of r.
func lowerToken(r record) { r["token"] = max(1, r.number("token")-1) }

func tokenNotRaised(p *parts) {
	p.misread(isLock, func(_ context.Context, r record) {
		if r.heldByOther(p.cfg.Owner) {
			lowerToken(r)
		}
	})
}

func waiterTokenNotRaised(p *parts) {
	p.miswrite(isTicket, func(ctx context.Context, _ record) { callOf(ctx).queued.Store(true) })
	p.misread(isLock, func(ctx context.Context, r record) {
		if callOf(ctx).queued.Load() && r.holder() == nil {
			lowerToken(r)
		}
	})
}

func readerTokenNotRaised(p *parts) {
	p.wrap = func(l refLease) subject.Lease { return lowTokenLease{l} }
}

type lowTokenLease struct{ refLease }

func (l lowTokenLease) Token() uint64 {
	if l.l.Mode() == lock.Shared {
		return max(1, l.l.Token()-1)
	}
	return l.l.Token()
}

// readerJoinsWriter shows readers the holder under another name. The lock keeps a field that it does
// not know, so the holder is stored again.
func readerJoinsWriter(p *parts) {
	p.miswrite(isLock, func(_ context.Context, r record) { r.rename("hidden", "holder") })
	p.misread(isLock, func(ctx context.Context, r record) {
		if callOf(ctx).Shared && acquiring(ctx) {
			r.rename("holder", "hidden")
		}
	})
}

func dropReaders(r record) {
	delete(r, "readers")
	delete(r, "read_token")
}

func writerJoinsReaders(p *parts) {
	p.misread(isLock, func(ctx context.Context, r record) {
		if !callOf(ctx).Shared && acquiring(ctx) {
			dropReaders(r)
		}
	})
}

// releaseDropsReaders clears the list of readers when a reader deletes its key.
func releaseDropsReaders(p *parts) {
	inner := p.store
	p.store = deleteStore{forward(inner), func(ctx context.Context, key string, old lock.Revision) error {
		err := inner.Delete(ctx, key, old)
		if err == nil && isReaderKey(key) && !acquiring(ctx) {
			if stored, err := inner.Get(ctx, lockOf(key)); err == nil && parse(stored.Value).holder() == nil {
				_, _ = inner.CompareAndSwap(ctx, lockOf(key), stored.Revision, edited(stored.Value, dropReaders))
			}
		}
		return err
	}}
}

// evictedByRead leaves out the write that makes sure that a reader's key is absent.
func evictedByRead(p *parts) {
	p.skipWrites(isReaderKey, func(_ context.Context, old lock.Revision, next record) bool { return old == "" && next.holder() == nil })
	inner := p.store
	p.store = deleteStore{forward(inner), func(ctx context.Context, key string, old lock.Revision) error {
		if old == "" {
			return nil
		}
		return inner.Delete(ctx, key, old)
	}}
}

func acquireNotUndone(p *parts) {
	p.skipWrites(isLock, func(ctx context.Context, _ lock.Revision, next record) bool {
		return acquiring(ctx) && !callOf(ctx).Shared && next.holder() == nil
	})
}

// ticketsIgnored hides the tickets of writers from the calls for which when returns true.
func ticketsIgnored(when func(subject.Options) bool) mutation {
	return func(p *parts) {
		p.store = scanStore{forward(p.store), func(ctx context.Context, key string) bool {
			return when(callOf(ctx).Options) && strings.HasSuffix(key, string(lock.Exclusive))
		}}
	}
}

// ticketLeftBehind does not delete the ticket of a call that gives up before its turn.
func ticketLeftBehind(p *parts) {
	var tickets sync.Map // from a key to its call
	p.miswrite(isLock, func(ctx context.Context, _ record) { callOf(ctx).entered.Store(true) })
	p.onSwap(isTicket, func(inner lock.Store) swapFunc {
		return func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
			tickets.LoadOrStore(key, callOf(ctx))
			return inner.CompareAndSwap(ctx, key, old, value)
		}
	})
	inner := p.store
	p.store = deleteStore{forward(inner), func(ctx context.Context, key string, old lock.Revision) error {
		if owner, _ := tickets.Load(key); owner == callOf(ctx) && acquiring(ctx) && !callOf(ctx).entered.Load() {
			return nil
		}
		return inner.Delete(ctx, key, old)
	}}
}

func dataRemembered(p *parts) {
	cache := new(sync.Map)
	p.wrap = func(l refLease) subject.Lease { return cachingLease{l, cache} }
}

// cachingLease prefers the client's cached data to the record.
type cachingLease struct {
	refLease
	cache *sync.Map // the data that one client has stored, by lock name
}

func (l cachingLease) Data() []byte {
	if data, ok := l.cache.Load(l.l.Name()); ok {
		return data.([]byte)
	}
	return l.refLease.Data()
}

func (l cachingLease) SetData(data []byte) {
	l.cache.Store(l.l.Name(), data)
	l.refLease.SetData(data)
}

// blind writes the lock's record unconditionally if when returns true.
func blind(when func(next record, acquiring bool) bool) mutation {
	return func(p *parts) {
		p.onSwap(isLock, func(inner lock.Store) swapFunc {
			return func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
				if old != "" && when(parse(value), acquiring(ctx)) {
					return p.env.Store.Put(ctx, key, value)
				}
				return inner.CompareAndSwap(ctx, key, old, value)
			}
		})
	}
}

// guessOutcome gives up on a write before the lock sends a copy, whose answer would hide the bug.
// It reports a write in doubt with the given error, which may be nil.
func guessOutcome(guess error) mutation {
	return func(p *parts) {
		p.onSwap(isLock, func(inner lock.Store) swapFunc {
			return func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
				ctx, stop := subject.WithTimeout(ctx, p.env.Runtime, p.env.Settings.RequestTimeout/4)
				defer stop()
				revision, err := inner.CompareAndSwap(ctx, key, old, value)
				if err != nil && !lock.Definite(err) {
					return old, guess
				}
				return revision, err
			}
		})
	}
}

// renewalsFail rejects every write of a holder that has been granted the lock.
func renewalsFail(p *parts) {
	p.onSwap(anyKey, func(inner lock.Store) swapFunc {
		return func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
			if !acquiring(ctx) && parse(value).holder() != nil {
				return "", lock.ErrUnavailable
			}
			return inner.CompareAndSwap(ctx, key, old, value)
		}
	})
}

// renewAfterRelease repeats the client's previous write after one that frees the lock.
func renewAfterRelease(p *parts) {
	var last sync.Map // by key
	p.onSwap(isLock, func(inner lock.Store) swapFunc {
		return func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
			revision, err := inner.CompareAndSwap(ctx, key, old, value)
			if err != nil {
				return revision, err
			}
			if previous, ok := last.Swap(key, value); ok && !acquiring(ctx) && parse(value).holder() == nil {
				_, _ = inner.CompareAndSwap(ctx, key, revision, previous.([]byte))
			}
			return revision, nil
		}
	})
}

// deletionIgnored reports success for a holder's write to a record that was deleted, and for every
// later write that names the same revision.
func deletionIgnored(p *parts) {
	var deleted sync.Map // from a key to its last revision before a deletion
	p.onSwap(isLock, func(inner lock.Store) swapFunc {
		return func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
			if last, _ := deleted.Load(key); last == old {
				return old, nil
			}
			revision, err := inner.CompareAndSwap(ctx, key, old, value)
			if acquiring(ctx) || !errors.Is(err, lock.ErrConflict) {
				return revision, err
			}
			// The tokens of a record that was created again start over.
			current, readErr := inner.Get(ctx, key)
			if errors.Is(readErr, lock.ErrNotFound) || readErr == nil && parse(current.Value).number("token") < parse(value).number("token") {
				deleted.Store(key, old)
				return old, nil
			}
			return revision, err
		}
	})
}
