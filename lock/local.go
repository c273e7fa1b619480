package lock

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"sync"
	"sync/atomic"
	"time"
)

// view is one version of a record, as this client observed it. It is immutable.
type view struct {
	state
	rev        Revision
	checksum   uint32        // of the value; a store that has lost writes may reuse a revision
	since      time.Duration // when the client first saw it
	tokenSince time.Duration // when the client first saw this token
	// contended is set if the client observed this view within a TTL of foreignAt, when it
	// last noticed another client's write.
	contended bool
	foreignAt time.Duration
}

// local is what a client keeps for one lock name.
type local struct {
	name string
	// latest is the view that arrived last, or nil. It is only a guess at the current
	// record: a write that is based on a stale one conflicts.
	latest atomic.Pointer[view]
	// waiting is the local queue. A blocking Acquire holds it until it returns, and an
	// exclusive lease keeps it until it ends, so the store sees one waiter per client.
	waiting mutex
	readers atomic.Uint64 // counts the releases of shared leases
	gaveUp  atomic.Uint64 // the token at which a waiter last gave up
	// writing is held during a write, so that a client does not conflict with itself. Safety
	// does not depend on it.
	writing mutex
	users   int // guarded by the mutex of localTable
}

// view returns the latest view. If there is none, it guesses that there is no record.
func (k *local) view() *view { return cmp.Or(k.latest.Load(), &view{}) }

// A client remembers this many locks that it is not using. Forgetting a free lock costs
// a request. Forgetting a held one restarts the wait for its expiry.
const (
	maxRememberedFree = 1 << 12
	maxRememberedHeld = 1 << 16
)

// localTable holds a client's locals. Each is in exactly one of the maps.
type localTable struct {
	mu               sync.Mutex
	used, free, held map[string]*local
}

// open returns the local of a lock. The caller must call close.
func (t *localTable) open(name string) *local {
	t.mu.Lock()
	defer t.mu.Unlock()
	k := cmp.Or(t.used[name], t.free[name], t.held[name])
	if k == nil {
		k = &local{name: name}
	}
	delete(t.free, name)
	delete(t.held, name)
	t.used[name] = k
	k.users++
	return k
}

func (t *localTable) close(k *local) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k.users--
	if k.users > 0 {
		return
	}
	delete(t.used, k.name)
	switch v := k.latest.Load(); {
	case v == nil || v.rev == "":
	case v.held > 0:
		remember(t.held, k, maxRememberedHeld)
	default:
		remember(t.free, k, maxRememberedFree)
	}
}

// remember adds k to m. If m is full, it evicts a random name: evicting the oldest would
// make a client that tries more names in turn forget each one before it comes back.
func remember(m map[string]*local, k *local, limit int) {
	if len(m) >= limit {
		for name := range m {
			delete(m, name)
			break
		}
	}
	m[k.name] = k
}

// read reads the record. A missing one is a free lock with token 0.
func (c *Client) read(ctx context.Context, k *local) (*view, error) {
	rec, err := c.get(ctx, k.name)
	if err != nil {
		return nil, err
	}
	return c.receive(k, rec, nil)
}

// watch waits until the record differs from revision after, and returns the revision to
// wait for next. A watch may lag, so it skips a record for which current returns false.
func (c *Client) watch(ctx context.Context, k *local, after Revision, current func(state) bool) (Revision, error) {
	rec, err := c.watcher.Wait(ctx, k.name, after)
	if errors.Is(err, ErrNotFound) {
		rec = Record{}
	} else if err != nil {
		return after, err
	}
	_, err = c.receive(k, rec, current)
	return rec.Revision, err
}

// receive decodes and observes rec, unless keep returns false for it. keep may be nil.
func (c *Client) receive(k *local, rec Record, keep func(state) bool) (*view, error) {
	v := &view{rev: rec.Revision, checksum: crc32.ChecksumIEEE(rec.Value)}
	if before := k.latest.Load(); before != nil && before.rev == v.rev && before.checksum == v.checksum {
		return before, nil
	}
	if v.rev != "" {
		var err error
		if v.state, err = decodeState(rec.Value); err != nil {
			return nil, &FormatError{Name: k.name, Detail: err.Error()}
		}
	}
	if keep == nil || keep(v.state) {
		c.observe(k, v, true)
	}
	return v, nil
}

// write replaces the record base. With deleteEmpty it deletes the record instead if next
// has no entries. It returns the new view, or the current one if the store returns that with
// a conflict.
func (c *Client) write(ctx context.Context, k *local, base *view, next state, deleteEmpty bool) (_ *view, resent bool, _ error) {
	value := encodeWithHeadroom(base.state, next)
	if deleteEmpty && len(next.entries) == 0 && len(base.entries) > 0 {
		next, value = state{}, nil
	} else if c.rules.rewrite != nil {
		value = c.rules.rewrite(c.cfg.Owner, base.encode(), value)
		next, _ = decodeState(value)
	}
	rec, resent, err := c.put(ctx, k.name, base.rev, value)
	if err == nil {
		v := &view{state: next, rev: rec.Revision, checksum: crc32.ChecksumIEEE(value)}
		c.observe(k, v, false)
		return v, resent, nil
	}
	conflict, ok := errors.AsType[*ConflictError](err)
	if !ok || !conflict.Known {
		return nil, resent, err
	}
	v, _ := c.receive(k, conflict.Current, nil) // if it is malformed, the next read says so
	return v, resent, err
}

// observe completes v, which has just arrived, and makes it the latest view. A heartbeat
// that the previous view has too keeps its takeover time, unless it was excused: a later one is always safe.
func (c *Client) observe(k *local, v *view, foreign bool) {
	var wall time.Time
	if c.cfg.MaxClockSkew > 0 {
		wall = c.cfg.WallClock()
	}
	now := c.rt.Now()
	v.since, v.tokenSince, v.foreignAt = now, now, now
	before := k.latest.Load()
	if before != nil {
		if before.token == v.token {
			v.tokenSince = before.tokenSince
		}
		v.contended = foreign
		if !foreign {
			v.contended, v.foreignAt = before.contended && now-before.foreignAt < c.cfg.TTL, before.foreignAt
		}
	}
	known, next := cmp.Or(before, &view{}).entries, 0
	for i := range v.entries {
		e := &v.entries[i]
		if e.observed {
			continue
		}
		e.observed = true
		if j := c.rules.findHeartbeat(known, e, next); j >= 0 && known[j].excused == e.excused {
			e.seenAt, e.takeoverAt, next = known[j].seenAt, known[j].takeoverAt, j+1
			continue
		}
		left := e.ttl
		if c.cfg.MaxClockSkew > 0 {
			left = untilExpiry(e, wall, c.cfg.MaxClockSkew)
		}
		e.seenAt, e.takeoverAt = now, c.rules.takeoverAt(now, left, c.cfg.MaxClockDriftPPM)
	}
	k.latest.Store(v)
}
