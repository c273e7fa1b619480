package election

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// ErrReset reports that an election's tokens have gone backwards, because its record
// was deleted or restored from a backup. A fenced resource rejects new leaders until
// their tokens catch up.
var ErrReset = errors.New("fencing tokens were reset")

// Leader is a leader as an observer sees it.
type Leader struct {
	// Identity is the leader's lock.Config.Owner.
	Identity string
	// Token is its fencing token. Each term has its own.
	Token uint64
}

// Observe returns the current leader and then each new one, in the order of their
// tokens, until ctx is done. It may skip leaders, and a dead leader remains current
// until another process leads.
//
// Observe waits while the store is unavailable. It ends with an error that matches
// lock.ErrRefused if the store refuses the request, and ErrReset if the order of tokens
// was broken; it can then be called again.
//
// An observer reads the record after each change of leader and at least every Lock.TTL,
// or every Lock.PollEvery if the store is not a Watcher.
func (e *Election) Observe(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		var last uint64
		var seen lock.Revision
		w := &watcher{Election: e}
		for first := true; ctx.Err() == nil; first = false {
			info, err := e.client.Inspect(ctx, e.name)
			switch {
			case errors.Is(err, lock.ErrRefused):
				yield(Leader{}, fmt.Errorf("election: %w", err))
				return
			case err != nil:
				if e.rt.Sleep(ctx, e.pollInterval()) != nil {
					return
				}
				continue
			case info.Token < last:
				yield(Leader{}, fmt.Errorf("election %q: %w: %d after %d", e.name, ErrReset, info.Token, last))
				return
			case info.Held() && info.Token > last:
				last = info.Token
				if !yield(Leader{info.Holders[0].Owner, info.Token}, nil) {
					return
				}
			}
			if first {
				seen = info.Revision
			}
			if seen, err = w.awaitChange(ctx, seen, info.Token); err != nil {
				return
			}
		}
	}
}

// A watcher watches the record for one call of Observe.
type watcher struct {
	*Election
	waits int           // that it has begun
	since time.Duration // when it began the first of the current maxWaits
}

// maxWaits is the most watches that an observer begins in one PollEvery. It bounds the cost of a record
// that keeps changing, and of a store that only says so.
const maxWaits = 8

// next is Store.Wait, after a pause if there have been too many.
func (w *watcher) next(ctx context.Context, seen lock.Revision) (lock.Record, error) {
	if w.waits%maxWaits == 0 {
		if w.waits > 0 && w.rt.Sleep(ctx, w.since+w.cfg.Lock.PollEvery-w.rt.Now()) != nil {
			return lock.Record{}, context.Canceled
		}
		w.since = w.rt.Now()
	}
	w.waits++
	return w.store.Wait(ctx, w.name, seen)
}

// awaitChange waits until the token may have changed since revision seen, and returns
// the revision to wait for next. That is the one that the watch has reported, not the
// one that was read: a watch may lag behind, and would otherwise report the same old
// revision again and again. It fails if ctx is done or the Runtime has stopped.
func (w *watcher) awaitChange(ctx context.Context, seen lock.Revision, token uint64) (lock.Revision, error) {
	if !w.store.Capabilities().Watch {
		return seen, w.rt.Sleep(ctx, w.pollInterval())
	}
	began := w.rt.Now()
	limited, stop := w.withTimeout(ctx, w.cfg.Lock.TTL)
	rec, err := w.next(limited, seen)
	for err == nil && hasToken(rec, token) { // a heartbeat
		seen = rec.Revision
		rec, err = w.next(limited, seen)
	}
	stop()
	switch {
	case err == nil, errors.Is(err, lock.ErrNotFound):
		return rec.Revision, nil
	case w.rt.Now()-began >= w.cfg.Lock.TTL:
		return seen, nil
	}
	return seen, w.rt.Sleep(ctx, w.pollInterval())
}

// hasToken reports whether rec is a lock record with the given token.
func hasToken(rec lock.Record, token uint64) bool {
	var record struct{ Token uint64 }
	return json.Unmarshal(rec.Value, &record) == nil && record.Token == token
}

// pollInterval returns PollEvery with a jitter of ±25 %, so that observers do not all
// read at once.
func (e *Election) pollInterval() time.Duration {
	d := e.cfg.Lock.PollEvery
	return d - d/4 + time.Duration(e.rt.Uint64()%uint64(d/2+1))
}

// withTimeout returns a context that is canceled after d. The caller must call stop,
// which waits for the timer's task.
func (e *Election) withTimeout(ctx context.Context, d time.Duration) (limited context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	join := e.rt.Go(func() {
		_ = e.rt.Sleep(ctx, d)
		cancel()
	})
	return ctx, func() {
		cancel()
		join()
	}
}
