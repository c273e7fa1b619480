package election

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/lock"
)

// ErrOverrun reports that OnStartedLeading returned only after its lease had ended, so
// that another process may have led at the same time.
var ErrOverrun = errors.New("the leader was still working when its lease ended")

// LeaderCallbacks are called by Run. The names and their meaning are those of
// k8s.io/client-go/tools/leaderelection.
type LeaderCallbacks struct {
	// OnStartedLeading is called when this process becomes the leader. It must stop all
	// work as the leader and return within Config.Grace after its context has ended. If it
	// returns earlier, this process remains the leader. FromContext returns the term, with
	// its fencing token.
	OnStartedLeading func(context.Context)
	// OnStoppedLeading is called once before Run returns, even if this process never led:
	// after OnStartedLeading has returned and the lock was given up. If OnStartedLeading
	// does not return within Config.Grace, OnStoppedLeading is called while it is still
	// running. That is the last chance to end the process before another one can lead.
	OnStoppedLeading func()
	// OnNewLeader, if not nil, is called with the identity of the first leader observed and
	// of each one that differs from the one before, including this process. Calls do not
	// overlap and follow the order of the elections.
	OnNewLeader func(identity string)
}

// Run campaigns, leads once, and returns when this process has stopped leading and
// all callbacks have returned. It returns nil if that is because ctx was done or the
// leader has resigned. Otherwise the error matches lock.ErrLost if the leadership was
// lost, and ErrOverrun if OnStartedLeading returned too late; or it reports a refused
// request or an unconfirmed release.
//
// While OnStartedLeading is running, Run renews the lease, even after ctx is done.
func (e *Election) Run(ctx context.Context, callbacks LeaderCallbacks) error {
	if callbacks.OnStartedLeading == nil || callbacks.OnStoppedLeading == nil {
		return fmt.Errorf("election %q: Run needs OnStartedLeading and OnStoppedLeading", e.name)
	}
	if !e.beginRun() {
		return fmt.Errorf("election %q: %w", e.name, lock.ErrClosed)
	}
	defer e.endRun()
	stop := e.reportLeaders(ctx, callbacks.OnNewLeader)
	err := e.lead(ctx, callbacks)
	if refused := stop(); err == nil {
		err = refused
	}
	return err
}

// reportLeaders calls report for each new leader in a new task. stop ends that task
// and waits for it.
func (e *Election) reportLeaders(ctx context.Context, report func(identity string)) (stop func() error) {
	if report == nil {
		return func() error { return nil }
	}
	ctx, cancel := context.WithCancel(ctx)
	var refused error
	join := e.rt.Go(func() {
		reported, known := "", false
		for again := true; again; {
			again = false
			for leader, err := range e.Observe(ctx) {
				switch {
				case errors.Is(err, ErrReset): // stale reads can make that happen again and again
					again = e.rt.Sleep(ctx, e.pollInterval()) == nil
				case errors.Is(err, lock.ErrRefused):
					refused = err
				case err == nil && (!known || leader.Identity != reported):
					reported, known = leader.Identity, true
					report(reported)
				}
			}
		}
	})
	return func() error {
		cancel()
		join()
		return refused
	}
}

// lead campaigns and leads once.
func (e *Election) lead(ctx context.Context, callbacks LeaderCallbacks) error {
	lease, err := e.acquire(ctx)
	if err != nil {
		callbacks.OnStoppedLeading()
		if ctx.Err() != nil {
			return nil
		}
		return fmt.Errorf("election %q: %w", e.name, err)
	}
	t := e.begin(ctx, lease)
	t.run = true
	returned, finish := context.WithCancel(context.WithoutCancel(ctx))
	overran := false
	join := e.rt.Go(func() {
		defer finish()
		callbacks.OnStartedLeading(t.ctx)
		overran = !lease.Valid()
	})
	e.wait(t.ctx)
	inTime := e.awaitReturn(returned, lease)
	if !inTime {
		callbacks.OnStoppedLeading()
	}
	join()
	err = e.stepDown(ctx, t)
	if inTime {
		callbacks.OnStoppedLeading()
	}
	if overran {
		err = errors.Join(err, ErrOverrun)
	}
	if err != nil {
		return fmt.Errorf("election %q: %w", e.name, err)
	}
	return nil
}

// awaitReturn reports whether returned is done within Grace and before the lease expires.
func (e *Election) awaitReturn(returned context.Context, lease *lock.Lease) bool {
	until := e.rt.Now() + e.cfg.Grace
	for returned.Err() == nil {
		left := min(until-e.rt.Now(), lease.Remaining())
		if left <= 0 || e.rt.Sleep(returned, left) != nil && returned.Err() == nil {
			return false
		}
	}
	return true
}

// stepDown releases the lock or leaves it to expire. It takes at most Grace, and no
// longer than the lease lasts. It returns why the leadership was lost, if it was, and
// otherwise the error of the release.
func (e *Election) stepDown(ctx context.Context, t *Term) error {
	resigned, lost := t.result()
	leave := !e.cfg.ReleaseOnCancel && !resigned
	timeout := min(e.cfg.Grace, t.lease.Remaining())
	if leave || timeout == 0 {
		leaveToExpire(ctx, t.lease)
		t.join()
		if leave {
			return lost
		}
		return cmp.Or(lost, errExpiring)
	}
	ctx, stop := e.withTimeout(context.WithoutCancel(ctx), timeout)
	defer stop()
	return cmp.Or(lost, t.release(ctx))
}
