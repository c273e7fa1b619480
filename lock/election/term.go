package election

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// errExpiring is the cause of a term's context that ended before its lease.
var errExpiring = fmt.Errorf("no renewal was confirmed in time: %w", lock.ErrLost)

// Term is one period of leadership. It is safe for concurrent use.
type Term struct {
	lease    *lock.Lease
	election *Election
	ctx      context.Context
	end      context.CancelCauseFunc
	join     func() // waits for watch
	run      bool   // the term belongs to Run, which frees the lock

	// Why the term has ended. The cause of ctx does not tell, because it may be that of the
	// caller's context, which can be the context of another lease.
	mu       sync.Mutex // never held over a Store or Runtime call
	lost     error      // set if the term was lost while ctx was not done
	resigned bool
}

type termKey struct{}

// FromContext returns the term whose context ctx is or was derived from, or nil. In
// OnStartedLeading, that is the term of this leader.
func FromContext(ctx context.Context) *Term {
	t, _ := ctx.Value(termKey{}).(*Term)
	return t
}

// begin starts a term whose context ends with parent at the latest.
func (e *Election) begin(parent context.Context, lease *lock.Lease) *Term {
	t := &Term{lease: lease, election: e}
	t.ctx, t.end = context.WithCancelCause(context.WithValue(parent, termKey{}, t))
	t.join = e.rt.Go(t.watch)
	return t
}

// watch ends the context when the lease is lost or about to expire. It also returns
// when the lease is released; Resign waits for it.
func (t *Term) watch() {
	held := t.lease.Context()
	for held.Err() == nil {
		left := t.lease.Remaining() - t.election.cfg.Grace
		if left <= 0 && held.Err() == nil {
			cause := errExpiring
			if err := t.lease.RenewErr(); err != nil {
				cause = fmt.Errorf("%w: %w", cause, err)
			}
			t.lose(cause)
			return
		}
		if t.election.rt.Sleep(held, left) != nil && held.Err() == nil { // the Runtime has stopped
			t.lose(errExpiring)
			return
		}
	}
	t.lose(context.Cause(held))
}

// lose ends the context because the lease is lost or released.
func (t *Term) lose(cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() == nil {
		t.lost = cause
		t.end(cause)
	}
}

// result returns how the term ended. lost is nil if the caller's context or Resign ended
// it.
func (t *Term) result() (resigned bool, lost error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.resigned, t.lost
}

// Token returns the fencing token. It is greater than that of every earlier leader.
func (t *Term) Token() uint64 { return t.lease.Token() }

// Context returns a context that ends when this process must stop leading: Config.Grace
// before its lease ends. The cause then matches lock.ErrLost. After Resign it is
// lock.ErrReleased. The context has the values of the one passed to Campaign or Run,
// and ends with that of Run.
func (t *Term) Context() context.Context { return t.ctx }

// ValidUntil returns the time on the Runtime's clock before which no other process can
// lead, even if no further renewal succeeds.
func (t *Term) ValidUntil() time.Duration { return t.lease.ValidUntil() }

// Resign ends the term. After Campaign it frees the lock, so all work as the leader must
// have stopped before; its errors are those of lock.Lease.Release. Within Run it only
// ends the context and returns nil: Run frees the lock, even without ReleaseOnCancel,
// once OnStartedLeading has returned. ctx may be done, or be the term's own.
func (t *Term) Resign(ctx context.Context) error {
	t.mu.Lock()
	t.resigned = true
	t.mu.Unlock()
	t.end(lock.ErrReleased)
	if t.run {
		return nil
	}
	return t.release(ctx)
}

func (t *Term) release(ctx context.Context) error {
	err := t.lease.Release(ctx)
	t.join()
	return err
}
