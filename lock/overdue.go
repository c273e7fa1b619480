package lock

// This file lets a try replace a holder that has died.
//
// By rule 3 a client must see the same revision for a whole ttl, and a try that returns at once never
// does. If each try is a new process, as with cron, a dead holder would keep the lock for ever. So a
// try stays to watch a key that is overdue: one whose last renewal seems more than a ttl ago.
//
// That guess compares two wall clocks, but it decides only whether to wait. With a wrong clock, a try
// waits for a live holder's next renewal, or leaves a dead holder to a later try.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// isOverdue reports whether the holder of v seems to have died. A renewal that has no date, or one that
// is more than a ttl in the future, shows no sign of life either.
func (s *session) isOverdue(v *view) bool {
	return v.Holder != nil && s.cfg.WallClock().Sub(time.UnixMilli(v.Holder.RenewedMillis)).Abs() > v.Holder.ttl()
}

func (s *session) seemsAlive(v *view) bool { return v.Holder != nil && !s.isOverdue(v) }

// A suspect is a version of a key that is overdue.
type suspect struct {
	*view
	key string
}

// These end the watch of a try, whose refusal then stands.
var (
	errAlive  = errors.New("a client in the way is alive")
	errNoTime = errors.New("the deadline is too near")
)

// acquireOrTakeOver is acquire. If a try is refused and has seen an overdue key, it removes the dead
// clients in its way, and tries once more.
func (a *call) acquireOrTakeOver() (*Lease, error) {
	l, err := a.acquire()
	if a.o.waitLimit > 0 {
		timedOut := errors.Is(err, ErrWaitLimit) || errors.Is(err, context.DeadlineExceeded)
		if timedOut && a.obstacle != nil && a.obstacle.NeedsWallClock {
			a.reportNoTime(a.obstacle)
		}
		return l, err
	}
	held, refused := errors.AsType[*HeldError](err)
	if !refused || !a.sawOverdue.Load() {
		return l, err
	}
	if a.o.onOverdue != nil {
		a.o.onOverdue()
		return nil, held
	}
	switch err := a.c.callOf(a.caller, a.name, a.o, never).removeDead(*held); {
	case errors.Is(err, errAlive), errors.Is(err, errNoTime):
		held.NeedsWallClock = held.NeedsWallClock && errors.Is(err, errNoTime)
		return nil, held
	case err != nil:
		return nil, fmt.Errorf("acquire lock %q: %w", a.name, err)
	}
	return a.c.callOf(a.caller, a.name, a.o, 0).acquire()
}

// reportNoTime logs that a call was too short to replace a holder that seems dead. Its caller may take
// that for a job that runs elsewhere, and so may every later process. A client that calls again does not
// have that problem, so each logs it only once.
func (a *call) reportNoTime(held *HeldError) {
	if !a.c.reportedNoTime.Swap(true) {
		a.cfg.Logger.Error("the holder seems to have died, unless a wall clock is wrong; the call has too little time to take over",
			"lock", a.name, "holder", held.Owner, "needs", held.FreeIn)
	}
}

// removeDead watches all the suspects at once, and removes them when they have expired. It returns
// errAlive or errNoTime if there is no point in trying again.
func (a *call) removeDead(held HeldError) error {
	ctx, cancel := context.WithCancelCause(context.WithValue(a.caller, givesUpKey{}, true))
	defer cancel(nil)
	defer a.c.onClose.add(func() { cancel(ErrClosed) })()
	suspects, err := a.suspects(ctx)
	if err != nil || len(suspects) == 0 {
		return err
	}
	held.FreeIn = 0
	for _, other := range suspects {
		held.FreeIn = max(held.FreeIn, other.openAt-a.rt.Now())
	}
	if held.FreeIn >= timeLeft(ctx) {
		a.reportNoTime(&held)
		return errNoTime
	}
	if hook := a.cfg.Hooks.Waiting; hook != nil {
		hook(&held)
	}
	return a.removeAll(ctx, suspects)
}

// removeAll removes each suspect once it has expired. A sign of life ends the watch of the others, but not
// a write, because a refusal must leave no write of the call in doubt.
func (s *session) removeAll(ctx context.Context, suspects []suspect) error {
	t := s.behind(len(suspects) - 1)
	watching, stop := context.WithCancel(ctx)
	defer stop()
	var watchErr error
	var first sync.Once
	writeErrs := make([]error, len(suspects))
	_ = parallel(s.rt, len(suspects), func(i int) error {
		other := suspects[i]
		v, err := t.update(watching, other.key, other.view, func(v *view) (*record, error) {
			_, err := s.removeIfDead(other, v)
			return nil, cmp.Or(err, errUnchanged)
		})
		if err == nil {
			_, err = t.update(ctx, other.key, v, func(v *view) (*record, error) { return s.removeIfDead(other, v) })
			if !errors.Is(err, errAlive) {
				writeErrs[i] = err
			}
		}
		if err != nil {
			first.Do(func() { watchErr = err })
			stop()
		}
		return nil
	})
	return cmp.Or(joinErrors(slices.DeleteFunc(writeErrs, func(err error) bool { return err == nil })), watchErr)
}

// suspects returns the overdue keys in the way of the call, or errAlive if a holder seems alive. A live
// waiter does not count, because it may give up before it has watched the others for a ttl.
func (a *call) suspects(ctx context.Context) (all []suspect, _ error) {
	v, err := a.read(ctx, a.name)
	if err != nil {
		return nil, err
	}
	if len(v.Readers) == 0 && a.seemsAlive(v) {
		return nil, errAlive
	}
	all = append(all, suspect{v, a.name})
	if a.o.mode == Exclusive {
		few := sample(v.Readers)
		for _, ids := range [][]string{few, without(v.Readers, few)} {
			keys, err := a.readerKeys(ctx, ids)
			if err != nil {
				return nil, err
			} else if slices.ContainsFunc(keys, a.seemsAlive) {
				return nil, errAlive
			}
			for i, key := range keys {
				all = append(all, suspect{key, a.readerKey(ids[i])})
			}
		}
	}
	if a.cfg.Fair {
		queue, err := a.tickets(ctx)
		if err != nil {
			return nil, err
		}
		for _, t := range a.inTheWay(queue) {
			all = append(all, suspect{t.view, t.key})
		}
	}
	return slices.DeleteFunc(all, func(other suspect) bool { return !a.isOverdue(other.view) }), nil
}

// removeIfDead is the editor of a suspect's key. It removes the holder once the key is open, so that the
// next client need not wait again if this one is not granted the lock. It returns errAlive if the holder
// has renewed, or if the lock was released or granted meanwhile: the job of a try has then run elsewhere.
func (s *session) removeIfDead(other suspect, v *view) (*record, error) {
	switch {
	case v.revision == other.revision && !s.isOpen(v):
		return nil, errWait
	case v.revision == other.revision && isTicket(other.key):
		return nil, nil
	case v.revision == other.revision:
		return v.withoutHolder(), nil
	case v.Holder != nil, other.key == s.name && (v.Evicted != other.Holder.ID || v.Token != other.Token):
		return nil, errAlive
	}
	return nil, errUnchanged
}
