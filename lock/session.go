package lock

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// A session is the access to one lock for one call of the Client, and for the lease that it returns.
// It puts the core on top of a repeater, and gives it a backoff.
type session struct {
	*table
	c        *Client
	name     string
	repeater *repeater
	began    time.Duration
	deadline time.Duration // the end of the wait limit, or never
	// sawOverdue is set once the session has seen a key whose holder seems to have died.
	sawOverdue atomic.Bool
}

// newSession returns a session for a name that CheckName has accepted.
func (c *Client) newSession(name string) *session {
	s := &session{c: c, name: name, began: c.rt.Now(), deadline: never}
	s.repeater = &repeater{name: name, cfg: &c.cfg, ttl: c.cfg.TTL, link: &c.link, failure: new(atomic.Pointer[error])}
	s.table = s.behind(0)
	return s
}

// noteVersion learns from a version of one of the lock's keys.
func (s *session) noteVersion(key string, v *view) {
	if key == s.name {
		s.c.tokens.note(key, v)
	}
	if s.isOverdue(v) {
		s.sawOverdue.Store(true)
	}
}

// behind returns a table for a client that has to let a number of others go first, and so polls less often.
func (s *session) behind(others int) *table {
	pace := func() pacer { return s.newBackoff(max(0, others)) }
	return &table{store: s.repeater, rt: s.c.rt, cfg: &s.c.cfg, seen: &s.c.seen, pace: pace, note: s.noteVersion}
}

// forLease returns a table whose requests are repeated often enough for a lease of ttl.
func (s *session) forLease(ttl time.Duration) *table {
	t, r := *s.table, *s.repeater
	r.ttl = ttl
	t.store = &r
	return &t
}

var errWatchFailed = errors.New("the watch failed, or lags behind")

// watch returns the version that follows v, or v itself at the time until. It returns nil if the key
// should be read.
func (s *session) watch(ctx context.Context, key string, v *view, until time.Duration) (*view, error) {
	// A watch can miss a change without noticing, so it is interrupted for a read now and then.
	limited, stop := withTimeout(ctx, s.rt, min(until-s.rt.Now(), s.cfg.answerLimit()), nil)
	defer stop()
	stored, err := s.c.watcher.Wait(limited, key, v.revision)
	switch {
	case err == nil:
	case errors.Is(err, ErrNotFound): // if that is old news, a write conflicts or a scan finds the key
		return &view{}, nil
	case limited.Err() == nil:
		return nil, errWatchFailed
	case s.rt.Now() >= until:
		return v, nil
	default:
		return nil, nil
	}
	// A watch may also report an old version. So it is believed only about a renewal or a release
	// by the holder of v. Any other holder might be named in an error, and is read.
	if r, err := decodeRecord(stored.Value); err == nil && r.Beat > v.Beat && (r.Holder == nil || r.names(v.Holder.ID)) {
		return s.observe(key, &view{record: r, revision: stored.Revision}), nil
	}
	next, err := s.read(ctx, key)
	if err == nil && next.revision == v.revision {
		return nil, errWatchFailed
	}
	return next, err
}

// A heartbeat renews a lease in the background.
type heartbeat struct {
	stop    context.CancelFunc // lets a renewal in progress finish
	running group
}

// startHeartbeat calls renew every RenewEvery until the lease of h ends.
func (s *session) startHeartbeat(h *hold, renew func(context.Context) error) *heartbeat {
	ctx, stop := context.WithCancel(h.ctx)
	b := &heartbeat{stop: stop}
	b.running.add()
	s.c.tasks.start(s.rt, func() {
		defer b.running.done()
		for h.remaining() > 0 {
			last, _ := h.latest()
			pause := last.sentAt + min(s.cfg.RenewEvery, h.holder.ttl()/3) - s.rt.Now()
			if pause <= 0 && ctx.Err() == nil && renew(h.ctx) != nil {
				pause = jitter(s.rt, s.cfg.repeatGap())
			}
			if s.rt.Sleep(ctx, pause) != nil {
				return
			}
		}
	})
	return b
}

// finish stops the heartbeat and waits for it. A renewal in progress is not canceled, because the
// next write would then conflict with it, and the lease might not last for both.
func (b *heartbeat) finish(ctx context.Context, rt Runtime) error {
	b.stop()
	if !b.running.wait(ctx, rt, never) {
		return interrupted(ctx)
	}
	return nil
}
