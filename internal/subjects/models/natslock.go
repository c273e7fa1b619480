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
		Spec: subject.Spec{
			Name:       "natslock",
			Summary:    "natslock v0.1.1: Get, then Put, in a NATS key-value bucket",
			Source:     "a model of the protocol of natslock v0.1.1, from its description; not the library itself",
			BucketTTL:  true,
			LossSignal: true,
			// A leader is a client: AcquireLead succeeds for every thread that has its id.
			Contract: history.Contract{Lease: history.Renewed, SharedByThreads: true},
			Raw:      true,
			Promises: natslockPromises,
			New:      func(env subject.Env) (subject.Locker, error) { return newNATSLock(env), nil },
		},
		Breaks: "mutual-exclusion",
	}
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
