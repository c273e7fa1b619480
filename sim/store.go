package sim

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
)

// server is the store: a map of keys whose revisions are the values of one counter, or
// of a counter for each key (StoreConfig.RevisionsPerKey). It serves one request at a
// time, and that order is the linearization order.
//
// A stored value is never changed in place, so versions can share it; a client gets a
// copy.
type server struct {
	w       *World
	keys    map[string]*entry     // looked up, never ranged over
	entries []*entry              // in the order of their first use
	dirs    map[string]*directory // looked up, never ranged over
	counter uint64                // revision of the last write
	backlog []*event              // with a ServiceTime: the request in service, then those that wait
	spentAt time.Duration         // with a MaxRate: when the accepted requests will have been paid for

	down       int
	restarting int
	active     []*activeFault // with an effect.onArrival
	armed      []*activeFault // that act on arriving requests
	stale      []time.Duration
	brokenAt   time.Duration // requests that departed before are lost; -1: none
	retention  time.Duration // how long old versions are kept
}

// entry is one key. It stays when the key is deleted.
type entry struct {
	state
	key       string
	hash      uint64
	listed    bool // in its directory
	changedAt time.Duration
	waiters   []*call
	expiry    *event    // set if the bucket has a TTL and the key exists
	versions  []version // oldest first, if the plan needs them
	// undone are the revisions that fault.LostWrite took back, and that may be given again.
	undone []lock.Revision
}

// state is what a key holds at one time.
type state struct {
	exists    bool
	record    lock.Record
	writtenAt time.Duration
	writes    uint64 // per-key revision counter; not reset by deletion
}

// version is the state of an entry from the given time on.
type version struct {
	state
	at      time.Duration
	counter uint64 // the store's revision counter
}

func newServer(w *World) *server {
	s := &server{w: w, keys: make(map[string]*entry), dirs: make(map[string]*directory), brokenAt: -1}
	s.retention = max(w.config.Store.WatchLag, w.config.Store.ScanSpread)
	for _, f := range w.config.Plan {
		if effects[f.Effect].needsVersions {
			s.retention = max(s.retention, time.Duration(f.Amount))
		}
	}
	return s
}

func (s *server) entry(key string) *entry {
	e, ok := s.keys[key]
	if !ok {
		e = &entry{key: key, hash: hashName(key)}
		s.keys[key] = e
		s.entries = append(s.entries, e)
	}
	return e
}

// arrive serves the request of ev. If that takes time, the request waits behind those that were sent before it.
func (s *server) arrive(ev *event) {
	if s.w.config.Store.ServiceTime == 0 {
		s.execute(ev)
		return
	}
	i := len(s.backlog)
	for i > 1 && s.backlog[i-1].call.departedAt > ev.call.departedAt {
		i--
	}
	ev.kind, s.backlog = evServe, slices.Insert(s.backlog, i, ev)
	if i == 0 {
		s.w.queue.push(s.w.now+s.w.config.Store.ServiceTime, ev)
	}
}

// serveNext completes the first request of the backlog, and starts on the next.
func (s *server) serveNext() {
	ev := s.backlog[0]
	s.backlog = s.backlog[1:]
	if len(s.backlog) > 0 {
		s.w.queue.push(s.w.now+s.w.config.Store.ServiceTime, s.backlog[0])
	}
	s.execute(ev)
}

// spend takes the capacity for one request, and reports whether StoreConfig.MaxRate leaves any.
func (s *server) spend() bool {
	rate := s.w.config.Store.MaxRate
	if rate == 0 {
		return true
	}
	spentAt := max(s.spentAt, s.w.now) + time.Second/time.Duration(rate)
	if spentAt > s.w.now+time.Second {
		return false
	}
	s.spentAt = spentAt
	return true
}

// execute serves the request of ev, which becomes its reply.
func (s *server) execute(ev *event) {
	c := ev.call
	if !s.admit(ev) {
		return
	}
	e := s.entry(c.key)
	if c.kind == opWait && e.record.Revision == c.old {
		s.register(ev, e)
		return
	}
	record, err := s.apply(c, e)
	s.w.mix(e.hash + s.counter)
	if !c.answered {
		s.w.reach(c.node.armed, c, fault.Applied)
	}
	s.answer(ev, record, err)
}

// answer sets the call's reply and sends it. The reply to a duplicate is dropped.
func (s *server) answer(ev *event, record lock.Record, err error) {
	c := ev.call
	if c.answered {
		s.w.freeEvent(ev)
		return
	}
	c.answered, c.record, c.err = true, record, err
	if c.logged != 0 {
		s.w.log.Replied(c.logged, c.record, c.foundKeys(), c.err)
	}
	ev.node.link.reply(ev)
}

// apply executes a request.
func (s *server) apply(c *call, e *entry) (lock.Record, error) {
	switch c.kind {
	case opGet:
		return s.read(e)
	case opScan:
		if !c.answered {
			c.found = s.scan(c)
		}
		return lock.Record{}, nil
	case opWait:
		return s.readCached(c, e)
	case opPut:
		return s.serve(c, e), nil
	case opPutIf:
		if !c.cond(e.record.Value) {
			return lock.Record{}, s.conflict(e)
		}
		return s.serve(c, e), nil
	case opRemove:
		if e.exists {
			s.remove(e)
			s.wrote(c)
		}
		return lock.Record{}, nil
	case opCAS:
		if e.record.Revision != c.old {
			return lock.Record{}, s.conflict(e)
		}
		s.noteMatch(e)
		return s.serve(c, e), nil
	default: // opDelete
		if !e.exists {
			return lock.Record{}, lock.ErrNotFound
		}
		if e.record.Revision != c.old {
			return lock.Record{}, s.conflict(e)
		}
		s.noteMatch(e)
		s.remove(e)
		s.wrote(c)
		return lock.Record{}, nil
	}
}

func (s *state) read() (lock.Record, error) {
	if !s.exists {
		return lock.Record{}, lock.ErrNotFound
	}
	return s.record, nil
}

func (s *server) conflict(e *entry) error {
	if !s.w.config.Store.ConflictReturnsCurrent {
		return &lock.ConflictError{}
	}
	r := lock.Record{Value: bytes.Clone(e.record.Value), Revision: e.record.Revision}
	return &lock.ConflictError{Current: r, Known: true}
}

// serve writes the call's value, and returns the new record without the value.
func (s *server) serve(c *call, e *entry) lock.Record {
	s.write(e, c.value)
	s.wrote(c)
	return lock.Record{Revision: e.record.Revision}
}

// write gives e a value under a new revision. A value is never changed in place.
func (s *server) write(e *entry, value []byte) {
	s.counter++
	e.writes++
	e.exists = true
	e.record = lock.Record{Value: value, Revision: s.revision(e)}
	e.writtenAt = s.w.now
	s.setExpiry(e)
	s.changed(e)
}

// revision returns the revision of the current write to e.
func (s *server) revision(e *entry) lock.Revision {
	n := s.counter
	if s.w.config.Store.RevisionsPerKey {
		n = e.writes
	}
	return lock.Revision(strconv.FormatUint(n, 10))
}

func (s *server) remove(e *entry) {
	e.exists, e.record = false, lock.Record{}
	s.changed(e)
}

// wrote counts and reports a write.
func (s *server) wrote(c *call) {
	late := c.task == nil
	if late {
		s.w.counters.LateWrites++
	}
	if s.w.onWrite != nil {
		s.w.onWrite(Write{At: s.w.now, Client: c.node.index, Key: c.key, Kind: c.kind.writeKind(), Sent: c.departedAt, Late: late})
	}
}

func (k opKind) writeKind() WriteKind {
	switch k {
	case opPut:
		return Unconditional
	case opDelete, opRemove:
		return Removal
	}
	return Conditional
}

// changed is called after every change of e. It saves the version if needed and notifies watchers.
func (s *server) changed(e *entry) {
	e.changedAt = s.w.now
	s.list(e)
	if s.retention > 0 {
		s.saveVersion(e)
	}
	s.notify(e)
}

// register keeps a Wait until its key changes.
func (s *server) register(ev *event, e *entry) {
	c := ev.call
	s.w.freeEvent(ev)
	if c.wait != nil || c.answered || c.task == nil {
		return // a duplicate, or the caller has given up
	}
	c.wait = e
	e.waiters = append(e.waiters, c)
}

// forget drops the registration, if any, of a call whose caller is gone.
func (s *server) forget(c *call) {
	if c.wait != nil {
		c.wait.waiters = without(c.wait.waiters, c)
		c.wait = nil
	}
}

// notify answers the Waits for which e has changed, unless the store is down.
func (s *server) notify(e *entry) {
	if s.down > 0 || s.restarting > 0 {
		return
	}
	// A fault on a reply may crash a node, whose other Waits are then removed from the
	// entry.
	waiters := e.waiters
	e.waiters = nil
	for _, c := range waiters {
		switch {
		case c.wait != e: // dropped meanwhile
		case e.record.Revision == c.old:
			e.waiters = append(e.waiters, c)
		default:
			record, err := e.read()
			s.answerWait(c, record, err)
		}
	}
}

// answerWait answers a registered Wait; the caller removes it from its entry.
func (s *server) answerWait(c *call, record lock.Record, err error) {
	c.wait = nil
	ev := s.w.newEvent(evReply, c.node)
	ev.call = c
	if lag := s.w.config.Store.WatchLag; lag > 0 {
		c.extraDelay += time.Duration(s.w.choose(s.w.watching, uint64(lag)+1))
	}
	if !c.answered {
		s.w.reach(c.node.armed, c, fault.Applied)
	}
	s.answer(ev, record, err)
}

// readCached answers a Wait whose key has already changed. With StoreConfig.WatchLag the
// answer may be an older version that differs too, as from a cache that lags behind.
func (s *server) readCached(c *call, e *entry) (lock.Record, error) {
	lag := s.w.config.Store.WatchLag
	if lag == 0 || s.w.choose(s.w.watching, 2) == 0 {
		return e.read()
	}
	v := e.versionAt(s.w.now - time.Duration(s.w.choose(s.w.watching, uint64(lag)+1)))
	if v.record.Revision == c.old || v.record.Revision == e.record.Revision {
		return e.read()
	}
	s.w.counters.StaleWaits++
	return v.read()
}

// Peek returns the current record of key, for observers: it sends no message and takes
// no time. The caller must not change the value.
func (w *World) Peek(key string) (lock.Record, bool) {
	e, ok := w.store.keys[key]
	if !ok || !e.exists {
		return lock.Record{}, false
	}
	return e.record, true
}

// due returns when an existing key expires, if the bucket has a TTL.
func (s *server) due(e *entry) time.Duration { return e.writtenAt + s.w.config.Store.BucketTTL }

// setExpiry is called after a write. There is only one event per key, which reschedules
// itself if the key has been written since.
func (s *server) setExpiry(e *entry) {
	if s.w.config.Store.BucketTTL > 0 && e.expiry == nil {
		e.expiry = s.w.newEvent(evExpire, nil)
		e.expiry.entry = e
		s.w.queue.push(max(s.due(e), s.w.now), e.expiry)
	}
}

// expire removes e if its last write is as old as the bucket's TTL.
func (s *server) expire(e *entry) {
	if e.exists && s.due(e) > s.w.now {
		s.w.queue.push(s.due(e), e.expiry)
		return
	}
	s.w.freeEvent(e.expiry)
	e.expiry = nil
	if !e.exists {
		return
	}
	s.remove(e)
	s.w.counters.Expired++
	if s.w.onWrite != nil {
		s.w.onWrite(Write{At: s.w.now, Client: -1, Key: e.key, Kind: Removal})
	}
}
