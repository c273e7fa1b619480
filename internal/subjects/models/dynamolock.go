package models

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// DynamoLock returns a model of dynamolock.
func DynamoLock() subjects.Subject {
	return subjects.Subject{
		Name: "dynamolock", Summary: "dynamolock v5: a row in DynamoDB, taken over if its version has not changed for a lease",
		ValueConditions: true, Promises: dynamoLockPromises,
		Contract: history.Contract{Lease: history.Renewed},
		New:      func(env subject.Env) (subject.Locker, error) { return newDynamoLocker(env), nil },
		Model:    "dynamolock v5 at 6e19a15",
		Breaks:   "mutual-exclusion", // if a holder is suspended
	}
}

// dynamoLockPromises returns what the library documents: a lock is stale once its row has not
// changed for a lease duration, regardless of wall clocks, and releasing a lock that was taken over
// is an error. Clock rates are not mentioned, so the lease may be shorter by the allowed drift.
func dynamoLockPromises(s subject.Settings) history.Promises {
	return history.Promises{
		ShortestLease: history.LeasePromises(s.TTL, s.MaxClockDriftPPM).ShortestLease,
		Release:       history.ReleaseProvesHeld,
	}
}

// dynamoLocker is a client of the library.
//
//	AcquireLock    Get: none or released            Put if none or released           held
//	               Get: held                        remember its version, wait, and again
//	               Get: same version for a lease    Put if that is still the version  held
//	heartbeat                                       Update if the version is mine
//	ReleaseLock                                     Update if the version is mine
//
// The age of a version and the remaining lease time are measured with Go's monotonic clock, which
// on Linux stops during suspend. The optional session monitor is not modeled; a holder polls
// IsExpired.
type dynamoLocker struct {
	env   subject.Env
	owner string

	mu   sync.Mutex // never held across a call of the runtime or the store
	held []*dynamoLease
}

// The defaults of the library are a lease of 20 s, a heartbeat every 5 s, a refresh every 1 s, and
// 1 s of additional time to wait. All are scaled to the ttl of the run.
func (d *dynamoLocker) lease() time.Duration { return d.env.Settings.TTL }

func (d *dynamoLocker) heartbeatPeriod() time.Duration { return d.lease() / 4 }

func (d *dynamoLocker) refresh() time.Duration { return d.lease() / 20 }

func (d *dynamoLocker) extraWait() time.Duration { return d.lease() / 20 }

// dynamoRow is the row of a lock.
type dynamoRow struct {
	Owner    string        `json:"owner"`
	Lease    time.Duration `json:"lease"`
	Version  uint64        `json:"version"` // random
	Released bool          `json:"released,omitempty"`
}

func newDynamoLocker(env subject.Env) *dynamoLocker {
	d := &dynamoLocker{env: env, owner: randomID(env.Runtime)}
	env.Runtime.Go(d.heartbeats)
	return d
}

// The conditions of the library's writes.

func rowIsFree(current []byte) bool {
	var r dynamoRow
	return current == nil || json.Unmarshal(current, &r) == nil && r.Released
}

func rowHasVersion(version uint64) func(current []byte) bool {
	return func(current []byte) bool {
		var r dynamoRow
		return current != nil && json.Unmarshal(current, &r) == nil && r.Version == version
	}
}

func rowOwnedBy(owner string, version uint64) func(current []byte) bool {
	return func(current []byte) bool {
		var r dynamoRow
		return current != nil && json.Unmarshal(current, &r) == nil && r.Version == version && r.Owner == owner
	}
}

// read returns the row, or nil if there is none.
func (d *dynamoLocker) read(ctx context.Context, name string) (*dynamoRow, error) {
	ctx, stop := subject.WithTimeout(ctx, d.env.Runtime, d.env.Settings.RequestTimeout)
	defer stop()
	r, err := d.env.Store.Get(ctx, name)
	if errors.Is(err, lock.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	row := &dynamoRow{}
	return row, json.Unmarshal(r.Value, row)
}

func (d *dynamoLocker) write(ctx context.Context, timeout time.Duration, name string, row dynamoRow, cond func([]byte) bool) error {
	ctx, stop := subject.WithTimeout(ctx, d.env.Runtime, timeout)
	defer stop()
	value, err := json.Marshal(row)
	if err != nil {
		return err
	}
	_, err = subjects.PutIf(ctx, d.env.Store, name, value, cond)
	return err
}

// Acquire is AcquireLock; with o.Try it is called with FailIfLocked.
func (d *dynamoLocker) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	began, maxWait := d.env.Monotonic(), d.extraWait()+d.lease()
	var seen *dynamoRow
	var seenAt time.Duration
	for {
		row, err := d.read(ctx, name)
		if err != nil {
			return nil, err
		}
		now := d.env.Monotonic()
		var free func([]byte) bool // the condition of the write to attempt, if any
		switch {
		case row == nil || row.Released:
			free = rowIsFree
		case seen == nil && o.Try:
			return nil, &lock.HeldError{Name: name}
		case seen == nil:
			seen, seenAt = row, now
			maxWait += row.Lease
		case seen.Version != row.Version:
			seen, seenAt = row, now
		case now-seenAt > row.Lease:
			free = rowHasVersion(row.Version)
		}
		if free != nil {
			if l, err := d.take(ctx, name, free); !errors.Is(err, lock.ErrConflict) {
				return l, err
			}
		}
		if d.env.Monotonic()-began > maxWait {
			return nil, &lock.HeldError{Name: name}
		}
		if err := d.env.Runtime.Sleep(ctx, d.refresh()); err != nil {
			return nil, err
		}
	}
}

// take writes a new row. The lease starts just before the request.
func (d *dynamoLocker) take(ctx context.Context, name string, free func([]byte) bool) (subject.Lease, error) {
	row := dynamoRow{Owner: d.owner, Lease: d.lease(), Version: d.env.Runtime.Uint64()}
	from := d.env.Monotonic()
	if err := d.write(ctx, d.env.Settings.RequestTimeout, name, row, free); err != nil {
		return nil, err
	}
	l := &dynamoLease{modelLease: newModelLease(d.env.Runtime), d: d, name: name, row: row, busy: subject.NewMutex(d.env.Runtime)}
	l.start.Store(int64(from))
	d.mu.Lock()
	defer d.mu.Unlock()
	d.held = append(d.held, l)
	return l, nil
}

// forget stops the heartbeats of l.
func (d *dynamoLocker) forget(l *dynamoLease) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.held = slices.DeleteFunc(d.held, func(other *dynamoLease) bool { return other == l })
}

// heartbeats renews all locks of the client. It runs until the process exits.
func (d *dynamoLocker) heartbeats() {
	ticker := subject.NewTicker(d.env.Runtime, d.heartbeatPeriod())
	for ticker.Wait(context.Background()) == nil {
		d.mu.Lock()
		held := slices.Clone(d.held)
		d.mu.Unlock()
		var joins []func()
		for _, l := range held {
			joins = append(joins, d.env.Runtime.Go(l.heartbeat))
		}
		for _, join := range joins {
			join()
		}
	}
}

type dynamoLease struct {
	modelLease
	d     *dynamoLocker
	name  string
	start atomic.Int64   // when the lease began, on Env.Monotonic
	busy  *subject.Mutex // held during a heartbeat and a release
	row   dynamoRow      // guarded by busy
}

func (l *dynamoLease) remaining() time.Duration {
	return time.Duration(l.start.Load()) + l.d.lease() - l.d.env.Monotonic()
}

// ValidUntil is when IsExpired begins to return true.
func (l *dynamoLease) ValidUntil() (time.Duration, bool) {
	return l.d.env.Runtime.Now() + l.remaining(), true
}

// heartbeat renews the lease once. If its condition fails, the client drops the lock without
// notifying the holder.
func (l *dynamoLease) heartbeat() {
	if l.busy.Lock(context.Background()) != nil {
		return
	}
	defer l.busy.Unlock()
	if l.row.Released || l.remaining() < 0 {
		return
	}
	l.d.env.Observe.RenewInvoked(l)
	next := l.row
	next.Version = l.d.env.Runtime.Uint64()
	from := l.d.env.Monotonic()
	err := l.d.write(context.Background(), l.d.heartbeatPeriod(), l.name, next, rowOwnedBy(l.d.owner, l.row.Version))
	switch {
	case err == nil:
		l.row = next
		l.start.Store(int64(from))
	case errors.Is(err, lock.ErrConflict):
		l.d.forget(l)
	}
	l.d.env.Observe.RenewReturned(l, err, false)
}

// Release is ReleaseLock.
func (l *dynamoLease) Release(ctx context.Context) error {
	return l.release(ctx, func() error {
		if err := l.busy.Lock(ctx); err != nil {
			return err
		}
		defer l.busy.Unlock()
		l.row.Released = true
		l.d.forget(l)
		return l.d.write(ctx, l.d.env.Settings.RequestTimeout, l.name, l.row, rowOwnedBy(l.d.owner, l.row.Version))
	})
}
