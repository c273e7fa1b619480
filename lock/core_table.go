package lock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// A table reads and writes the keys of a store by the rules in core.go.
type table struct {
	// store repeats a failed request by itself, so an error other than a conflict is final.
	store Store
	rt    Runtime
	cfg   *Config
	seen  *sightings
	pace  func() pacer              // returns the pacer for one update
	note  func(key string, v *view) // is told of each version that the client reads or writes
}

// A pacer decides when an update goes on. It affects only how soon a client acts, and not what it may do.
// Its methods return a version of the key, or nil if that has to be read.
type pacer interface {
	// awaitChange returns when v is open or may have been replaced.
	awaitChange(ctx context.Context, key string, v *view) (*view, error)
	// awaitRetry returns when a write may follow one that has conflicted with v, which may be nil.
	awaitRetry(ctx context.Context, v *view) (*view, error)
}

// A view is one version of a key, as this client has seen it. It is never modified.
type view struct {
	record
	revision Revision      // empty if the key does not exist
	seenAt   time.Duration // when it arrived
	openAt   time.Duration // when the holder, if there is one, has expired for this client
	sentAt   time.Duration // when it was sent, if this client wrote it
}

// An editor returns the record that is to replace v, or nil to delete the key. It may also return
// errWait or errUnchanged. Any other error ends the update.
type editor func(v *view) (*record, error)

var (
	errWait      = errors.New("wait for the key to change or to open")
	errUnchanged = errors.New("leave the key as it is")
	// errWriteRefused marks a write that was certainly not applied.
	errWriteRefused = errors.New("cannot write")
	// errOldVersion ends a write whose sendByKey has passed. An earlier copy of it may have been applied.
	errOldVersion = errors.New("the version to be replaced was seen more than a ttl ago")
)

// update passes each version of key to edit until a write is acknowledged, and returns the version
// that it wrote. After errUnchanged it returns the version that edit saw. It begins with v, or with
// a read if v is nil.
func (t *table) update(ctx context.Context, key string, v *view, edit editor) (*view, error) {
	pacer := t.pace()
	for ctx.Err() == nil {
		var r *record
		var err error
		if v == nil {
			if v, err = t.read(ctx, key); err != nil {
				return nil, err
			}
		}
		switch r, err = edit(v); {
		case errors.Is(err, errUnchanged):
			return v, nil
		case errors.Is(err, errWait):
			v, err = pacer.awaitChange(ctx, key, v)
		case err == nil:
			if v, err = t.write(ctx, key, v, r); err == nil {
				return v, nil
			}
			if v, err = t.afterConflict(key, err); err == nil {
				v, err = pacer.awaitRetry(ctx, v)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, interrupted(ctx)
}

// read returns the current version of key.
func (t *table) read(ctx context.Context, key string) (*view, error) {
	stored, err := t.store.Get(ctx, key)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	return t.decode(key, stored)
}

// sendByKey marks the context of a write with the time after which the store must not send it.
type sendByKey struct{}

// write is rule 1: it replaces base with r, or deletes the key if r is nil, provided that base is
// still the current version.
//
// A store that has lost writes may give their revisions to other versions. To bound the harm of that,
// a revision is good for only a ttl after it was seen.
func (t *table) write(ctx context.Context, key string, base *view, r *record) (*view, error) {
	if base.revision != "" {
		ctx = context.WithValue(ctx, sendByKey{}, base.seenAt+t.cfg.TTL)
	}
	if r == nil {
		return &view{}, t.store.Delete(ctx, key, base.revision)
	}
	v := &view{record: *r, sentAt: t.rt.Now()}
	v.Beat++
	if v.Holder != nil { // this is the writer itself: a client never writes another's holder
		v.Holder = v.Holder.stamped(t.cfg.WallClock(), t.cfg.MaxClockSkew)
	}
	var err error
	v.revision, err = t.store.CompareAndSwap(ctx, key, base.revision, v.encode())
	if errors.Is(err, ErrRefused) {
		return nil, fmt.Errorf("%w: %w", errWriteRefused, err)
	} else if err != nil {
		return nil, err
	}
	return t.observe(key, v), nil
}

// afterConflict returns the version that a write has conflicted with, or nil if the store did not
// send it. If the key need not be read again after err, it returns err.
func (t *table) afterConflict(key string, err error) (*view, error) {
	if conflict, ok := errors.AsType[*ConflictError](err); ok && conflict.Known {
		return t.decode(key, conflict.Current)
	}
	if errors.Is(err, ErrConflict) || errors.Is(err, ErrNotFound) || errors.Is(err, errOldVersion) {
		return nil, nil
	}
	return nil, err
}

// decode returns the view of a version that has just arrived.
func (t *table) decode(key string, stored Record) (*view, error) {
	if stored.Revision == "" {
		return &view{}, nil
	}
	r, err := decodeRecord(stored.Value)
	if err != nil {
		return nil, &FormatError{Name: key, Detail: err.Error()}
	}
	return t.observe(key, &view{record: r, revision: stored.Revision}), nil
}

// observe is the first half of rule 3: it sets v.openAt to a whole ttl after this client first saw
// v. It adds the drift, because this client's clock may run fast.
//
// If both this client and the holder have declared how wrong their wall clocks can be, the key also
// opens once the holder's stored expiry time has certainly passed.
func (t *table) observe(key string, v *view) *view {
	v.seenAt = t.rt.Now()
	t.note(key, v)
	if v.Holder == nil {
		return v
	}
	left := v.Holder.ttl()
	if skew := t.cfg.MaxClockSkew; skew > 0 && v.Holder.ExpiresMillis != 0 {
		earliestNow := t.cfg.WallClock().Add(-skew)
		left = min(left, max(0, time.UnixMilli(v.Holder.ExpiresMillis).Sub(earliestNow)))
	}
	v.openAt = t.seen.earliest(key, sighting{v.revision, *v.Holder, v.seenAt + left + t.drift(left)})
	return v
}

// isOpen reports whether rule 3 lets this client replace v.
func (t *table) isOpen(v *view) bool { return v.Holder == nil || t.rt.Now() >= v.openAt }

// A claim lets the layers above the core take part in opening a key. Each field may be nil.
type claim struct {
	// guess is a version that may be current. A right guess saves a read, and a wrong one conflicts.
	guess *view
	// check sees each version before the client waits for it or replaces it. An error ends the call.
	check func(*view) error
	// edit changes the record that is about to replace an open version. An error ends the call.
	edit func(*record) error
}

// recordIfOpen is the second half of rule 3: it returns the record of v without its holder if v is open,
// and errWait if it is not.
func (t *table) recordIfOpen(v *view, c claim) (*record, error) {
	if c.check != nil {
		if err := c.check(v); err != nil {
			return nil, err
		}
	}
	if !t.isOpen(v) {
		return nil, errWait
	}
	r := v.withoutHolder()
	if c.edit != nil {
		return r, c.edit(r)
	}
	return r, nil
}

// drift returns by how much this client's clock may err in measuring d, rounded up.
func (t *table) drift(d time.Duration) time.Duration {
	const million = 1_000_000
	return (d + million - 1) / million * time.Duration(t.cfg.MaxClockDriftPPM)
}

// maxSightings is the number of keys that a client is certain to remember.
const maxSightings = 1 << 16

// sightings remembers when the last revision that a client has seen of each key opens, so that the
// ttl of rule 3 can span several calls. To forget a key is safe, and only delays a takeover.
type sightings struct {
	mu    sync.Mutex
	byKey cache[sighting]
}

// A sighting names the holder too, in case the store has lost writes and uses the revision again.
type sighting struct {
	revision Revision
	holder   holder
	openAt   time.Duration
}

// earliest returns now.openAt, or the time that was recorded before if the key had the same version.
func (s *sightings) earliest(key string, now sighting) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if before := s.byKey.get(key); before.revision == now.revision && before.holder == now.holder {
		now.openAt = min(now.openAt, before.openAt)
	}
	s.byKey.set(key, now, maxSightings)
	return now.openAt
}

// A cache is a map that forgets the keys that have not been set for longest.
type cache[V any] struct {
	recent, older map[string]V // when recent is full, it replaces older
}

// get returns the zero value for a key that was never set, or has been forgotten.
func (c *cache[V]) get(key string) V {
	if v, ok := c.recent[key]; ok {
		return v
	}
	return c.older[key]
}

// set keeps at least the last n keys, and at most twice as many.
func (c *cache[V]) set(key string, v V, n int) {
	if c.recent == nil || len(c.recent) >= n {
		c.older = c.recent
		c.recent = map[string]V{}
	}
	c.recent[key] = v
}
