package models

import (
	"context"
	"encoding/hex"
	"errors"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// NATSLock returns a model of natslock.
func NATSLock() subjects.Subject {
	return subjects.Subject{
		Name:       "natslock",
		Summary:    "natslock v0.1.1: Get, then Put, in a NATS key-value bucket",
		BucketTTL:  true,
		LossSignal: true,
		// A leader is a client: AcquireLead succeeds for every thread that has its id.
		Contract: history.Contract{Lease: history.Renewed, SharedByThreads: true},
		Raw:      true,
		Promises: natslockPromises,
		New:      func(env subject.Env) (subject.Locker, error) { return newNATSLock(env), nil },
		Model:    "natslock v0.1.1",
		Breaks:   "mutual-exclusion",
	}
}

// NATSLockCorrected returns the model of natslock with our correction: every write names the revision
// that was read, and only a write that succeeds gives the lead. Other bugs remain. For example, a
// holder that is cut off goes on after its record has expired.
func NATSLockCorrected() subjects.Subject {
	s := NATSLock()
	s.Name, s.Summary = "natslock-corrected", "natslock with our correction of its unconditional writes; other bugs remain"
	s.Model, s.Breaks = s.Model+" with our correction", ""
	s.New = func(env subject.Env) (subject.Locker, error) {
		n := newNATSLock(env)
		n.corrected = true
		return n, nil
	}
	return s
}

// natslockPromises returns only what the library documents: there is one leader at a time, and none
// after a Purge. Leadership may end at any time because of another client's Put, and may come back
// because the leader keeps calling AcquireLead.
func natslockPromises(subject.Settings) history.Promises {
	return history.Promises{Release: history.ReleaseProvesGone}
}

// natsLocker performs AcquireLead and ReleaseLead step by step. A user calls
// AcquireLead in a loop: to get the lead, and to keep it.
//
//	AcquireLead    Get: not found or no id     Put(id), no revision     lead
//	               Get: another's id                                    no lead
//	               Get: own id                 Put(id), no revision     lead
//	ReleaseLead    Get: own id                 Purge, no revision
//
// Anything may happen between Get and Put. If two clients find no leader, both Put, and both lead
// until the overwritten one calls AcquireLead again.
type natsLocker struct {
	env subject.Env
	id  string
	// corrected selects the protocol of NATSLockCorrected.
	corrected bool
}

func newNATSLock(env subject.Env) *natsLocker {
	return &natsLocker{env: env, id: randomID(env.Runtime)}
}

// acquireLead is AcquireLead. It has no timeout of its own, so each call gets one here, as
// the client library does with its request timeout.
func (n *natsLocker) acquireLead(ctx context.Context, key string) (bool, error) {
	ctx, stop := subject.WithTimeout(ctx, n.env.Runtime, n.env.Settings.RequestTimeout)
	defer stop()
	rec, err := n.env.Store.Get(ctx, key)
	if n.corrected && (err == nil || errors.Is(err, lock.ErrNotFound)) {
		return n.replace(ctx, key, rec)
	}
	if errors.Is(err, lock.ErrNotFound) {
		_, _ = n.env.Store.Put(ctx, key, []byte(n.id)) // an error counts as success
		return true, nil
	}
	if err != nil {
		return false, err
	}
	holder := string(rec.Value)
	switch {
	case !isID(holder):
		_, err := n.env.Store.Put(ctx, key, []byte(n.id))
		return err == nil, err
	case holder != n.id:
		return false, nil
	default:
		_, _ = n.env.Store.Put(ctx, key, []byte(n.id)) // an error is only logged
		return true, nil
	}
}

// replace is the corrected second half of AcquireLead. It writes the id only if the key is still as it was
// read. In NATS that is Create if there was no record, and Update otherwise.
func (n *natsLocker) replace(ctx context.Context, key string, read lock.Record) (bool, error) {
	if holder := string(read.Value); isID(holder) && holder != n.id {
		return false, nil
	}
	_, err := n.env.Store.CompareAndSwap(ctx, key, read.Revision, []byte(n.id))
	if errors.Is(err, lock.ErrConflict) {
		return false, nil
	}
	return err == nil, err
}

func (n *natsLocker) releaseLead(ctx context.Context, key string) error {
	ctx, stop := subject.WithTimeout(ctx, n.env.Runtime, n.env.Settings.RequestTimeout)
	defer stop()
	rec, err := n.env.Store.Get(ctx, key)
	if errors.Is(err, lock.ErrNotFound) {
		return lock.ErrLost
	}
	if err != nil {
		return err
	}
	if string(rec.Value) != n.id {
		return lock.ErrLost
	}
	if n.corrected {
		return n.env.Store.Delete(ctx, key, rec.Revision)
	}
	return n.env.Store.Remove(ctx, key)
}

// isID reports whether s is an id of this model, as the library does with a UUID.
func isID(s string) bool {
	_, err := hex.DecodeString(s)
	return err == nil && len(s) == 32
}

// Acquire is the user's loop around AcquireLead.
func (n *natsLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	for {
		lead, err := n.acquireLead(ctx, name)
		switch {
		case lead:
			return n.lead(name, o), nil
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case o.Try && err != nil:
			return nil, err
		case o.Try:
			return nil, &lock.HeldError{Name: name}
		}
		if err := n.env.Runtime.Sleep(ctx, n.env.Settings.PollEvery); err != nil {
			return nil, err
		}
	}
}

// lead returns a lease and starts the loop that keeps calling AcquireLead.
func (n *natsLocker) lead(name string, o subject.Options) *natsLease {
	l := &natsLease{modelLease: newModelLease(n.env.Runtime), n: n, name: name}
	if !o.NoRenewal {
		l.startRenewal(l.renewLoop)
	}
	return l
}

type natsLease struct {
	modelLease
	n    *natsLocker
	name string
}

func (l *natsLease) renewLoop() {
	for l.n.env.Runtime.Sleep(l.work, l.n.env.Settings.RenewEvery) == nil {
		l.n.env.Observe.RenewInvoked(l)
		lead, err := l.n.acquireLead(l.work, l.name)
		switch {
		case lead:
			l.n.env.Observe.RenewReturned(l, nil, false)
		case err != nil:
			l.n.env.Observe.RenewReturned(l, err, false)
		default:
			l.n.env.Observe.RenewReturned(l, lock.ErrLost, true)
			l.lose(lock.ErrLost)
			return
		}
	}
}

func (l *natsLease) Release(ctx context.Context) error {
	return l.release(ctx, func() error { return l.n.releaseLead(ctx, l.name) })
}
