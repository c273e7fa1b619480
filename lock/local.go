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
	rev      Revision
	checksum uint32        // of the value; a store that has lost writes may reuse a revision
	observed bool          // the rest is set
	since    time.Duration // when the client first saw it
	movedAt  time.Duration // when it last saw the lock taken, a holder leave, or a ticket served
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
	// writing is held during a write, so that a client does not conflict with itself. Safety
	// does not depend on it.
	writing mutex
	// lastToken is that of the client's last lease.
	lastToken atomic.Uint64
	// singleUse is set once a call has had WithDeleteOnRelease, so that tokens may restart.
	singleUse atomic.Bool

	queue        atomic.Pointer[queueView] // the one that arrived last, or nil
	queueing     mutex                     // held during a request for the queue
	noQueueUntil atomic.Pointer[time.Duration]
	// These count the requests for the queue in a row that got no answer.
	readTimeouts, writeTimeouts atomic.Int32

	users int // guarded by the mutex of localTable
}

// queueView returns the latest view of the queue. If there is none, it guesses that there is no record.
func (k *local) queueView() *queueView { return cmp.Or(k.queue.Load(), &queueView{receivedAt: -never}) }

// queueFrom returns the time from which the client may use the queue.
func (k *local) queueFrom() time.Duration {
	if until := k.noQueueUntil.Load(); until != nil {
		return *until
	}
	return -never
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
	case len(v.holders) > 0:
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

// read reads the lease record. A missing one is a free lock with token 0.
func (c *Client) read(ctx context.Context, k *local) (*view, error) {
	before := k.view()
	rec, err := c.get(ctx, k.name)
	if err != nil {
		k.readTimeouts.Store(0) // it is not only the queue that fails
		k.writeTimeouts.Store(0)
		return nil, err
	}
	return c.receive(k, before, rec)
}

// watch waits until the lease record differs from revision after, and returns its new revision. A
// watch may lag, so a record whose token has gone back is not observed, and is not plausible.
func (c *Client) watch(ctx context.Context, k *local, after Revision) (_ Revision, plausible bool, _ error) {
	rec, err := c.watcher.Wait(ctx, k.name, after)
	if errors.Is(err, ErrNotFound) {
		rec = Record{}
	} else if err != nil {
		return "", false, err
	}
	v, err := decodeView(k, rec)
	plausible = err == nil && v.token >= k.view().token
	if plausible {
		c.observe(k, v, true)
	}
	return rec.Revision, plausible, nil
}

// decodeView returns rec as a view that has not been observed yet, or the latest view if it is that.
func decodeView(k *local, rec Record) (_ *view, err error) {
	v := &view{rev: rec.Revision, checksum: crc32.ChecksumIEEE(rec.Value)}
	if before := k.latest.Load(); before != nil && before.rev == v.rev && before.checksum == v.checksum {
		return before, nil
	}
	if v.rev != "" {
		if v.state, err = decodeState(rec.Value); err != nil {
			return nil, &FormatError{Name: k.name, Detail: err.Error()}
		}
	}
	return v, nil
}

// receive observes rec, the response to a request that was sent when before was the latest view.
func (c *Client) receive(k *local, before *view, rec Record) (*view, error) {
	v, err := decodeView(k, rec)
	if err != nil {
		return nil, err
	}
	// A record that Prune may delete starts again at FirstToken.
	if max(v.token+1, c.cfg.FirstToken) <= before.token && !k.singleUse.Load() {
		c.reportReset(&ResetError{Name: k.name, From: before.token, To: v.token})
	}
	c.observe(k, v, true)
	return v, nil
}

func (c *Client) reportReset(err *ResetError) {
	c.spawn(func() {
		if hook := c.cfg.Hooks.Reset; hook != nil {
			c.callBack(func() { hook(err) })
		}
		c.log.Error("fencing token went back", "lock", err.Name, "error", err)
	})
}

// write replaces the lease record base. With deleteFree it deletes the record instead if that frees
// the lock, unless there is a queue, whose tickets rely on it. It returns the new view, or the
// current one if the store returns that with a conflict.
func (c *Client) write(ctx context.Context, k *local, base *view, next state, deleteFree bool) (_ *view, resent bool, _ error) {
	value := encodeWithHeadroom(base.state, next)
	idle := len(next.holders) == 0 && k.queueView().rev == ""
	if deleteFree && idle && base.token > 0 {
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
	v, _ := c.receive(k, base, conflict.Current) // if it is malformed, the next read says so
	return v, resent, err
}

// observe completes v, which has just arrived, and makes it the latest view.
func (c *Client) observe(k *local, v *view, foreign bool) {
	if v.observed {
		return
	}
	now, before := c.rt.Now(), k.view()
	v.observed, v.since, v.movedAt, v.foreignAt = true, now, now, now
	if before.observed {
		left := len(v.holders) < max(1, len(before.holders))
		if before.token == v.token && before.served == v.served && !left {
			v.movedAt = before.movedAt
		}
		v.contended = foreign
		if !foreign {
			v.contended, v.foreignAt = before.contended && now-before.foreignAt < c.cfg.TTL, before.foreignAt
		}
	}
	for i := range v.holders {
		var known *entry
		if j := before.index(v.holders[i].id); j >= 0 {
			known = &before.holders[j]
		}
		c.observeEntry(&v.holders[i], known)
	}
	k.latest.Store(v)
}

// observeEntry sets when e expires, unless that is set already. known is the entry with the same id
// in the previous view, or nil. A heartbeat that has not changed since then keeps its time.
func (c *Client) observeEntry(e, known *entry) {
	switch {
	case e.observed:
	case known != nil && c.rules.sameSeq(known.seq, e.seq):
		e.observed, e.seenAt, e.takeoverAt = true, known.seenAt, known.takeoverAt
	default:
		left := e.ttl
		if c.cfg.MaxClockSkew > 0 {
			left = untilExpiry(e, c.cfg.WallClock(), c.cfg.MaxClockSkew)
		}
		now := c.rt.Now()
		e.observed, e.seenAt, e.takeoverAt = true, now, c.rules.takeoverAt(now, left, c.cfg.MaxClockDriftPPM)
	}
}
