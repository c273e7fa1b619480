package election

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// ResourceLock adapts an Election to client-go's leader election, and so to
// controller-runtime, replacing the Kubernetes Lease with any store. With R =
// resourcelock.LeaderElectionRecord it implements resourcelock.Interface; R is a type
// parameter so that this package need not import client-go.
//
// The leader then has a fencing token, never releases its successor's lock, and
// excludes candidates that use Run or Campaign. But client-go still decides when a
// leader stops working, which after a pause is up to RenewDeadline too late.
//
// A ResourceLock serves one term. To campaign again, create a new one.
type ResourceLock[R any] struct {
	e     *Election
	lease atomic.Pointer[lock.Lease]
	led   atomic.Bool // Update has reported success to client-go
}

// leaderRecord has the JSON fields of resourcelock.LeaderElectionRecord that are used here.
type leaderRecord struct {
	Holder  string `json:"holderIdentity"`
	Seconds int64  `json:"leaseDurationSeconds"`
}

// NewResourceLock returns a ResourceLock for e. client-go needs the election's
// Lock.Owner to be set and unique, and its LeaseDuration must not exceed Lock.TTL.
func NewResourceLock[R any](e *Election) *ResourceLock[R] { return &ResourceLock[R]{e: e} }

// Get returns the current leader, and raw bytes that change on every call so that
// client-go never considers another leader expired. Before the term it also tries to
// acquire the lock: client-go would call Update only after waiting for a lease
// itself, and the lock would then wait for a second one.
func (r *ResourceLock[R]) Get(ctx context.Context) (*R, []byte, error) {
	record := leaderRecord{Holder: r.Identity(), Seconds: int64((r.e.cfg.Lock.TTL + time.Second - 1) / time.Second)}
	var held *lock.HeldError
	if _, err := r.term(ctx); errors.As(err, &held) {
		record.Holder = held.Owner
	} else if err != nil {
		return nil, nil, err
	}
	clientRecord := new(R)
	return clientRecord, fmt.Append(nil, record.Holder, r.e.rt.Now()), convert(record, clientRecord)
}

// Create is the same as Update.
func (r *ResourceLock[R]) Create(ctx context.Context, record R) error { return r.Update(ctx, record) }

// Update renews this process's lease, or releases it if the record names no holder.
// Once the lease has ended, the error matches lock.ErrLost or lock.ErrReleased.
func (r *ResourceLock[R]) Update(ctx context.Context, clientRecord R) error {
	var record leaderRecord
	if err := convert(clientRecord, &record); err != nil {
		return err
	}
	lease, err := r.term(ctx)
	if err != nil {
		return err
	}
	if record.Holder == "" {
		return lease.Release(ctx)
	}
	if d, ttl := time.Duration(record.Seconds)*time.Second, r.e.cfg.Lock.TTL; d > ttl {
		return errors.Join(fmt.Errorf("election %q: LeaseDuration %s must not be longer than Lock.TTL %s", r.e.name, d, ttl), lease.Release(ctx))
	}
	if err := lease.Renew(ctx); err != nil {
		return err
	}
	r.led.Store(true)
	return nil
}

// term returns the lease, and tries to acquire one if the term has not begun.
func (r *ResourceLock[R]) term(ctx context.Context) (*lock.Lease, error) {
	if lease := r.lease.Load(); lease != nil && (r.led.Load() || lease.Valid()) {
		return lease, context.Cause(lease.Context())
	}
	lease, err := r.e.client.TryAcquire(ctx, r.e.name, lock.WithManualRenewal())
	if err == nil {
		r.lease.Store(lease)
	}
	return lease, err
}

// Token returns the fencing token of the term, or 0 before it has begun.
func (r *ResourceLock[R]) Token() uint64 {
	if !r.led.Load() {
		return 0
	}
	return r.lease.Load().Token()
}

// RecordEvent writes to Lock.Logger.
func (r *ResourceLock[R]) RecordEvent(event string) {
	r.e.cfg.Lock.Logger.Info(event, "election", r.e.name, "owner", r.Identity())
}

// Identity returns Lock.Owner.
func (r *ResourceLock[R]) Identity() string { return r.e.cfg.Lock.Owner }

// Describe returns the name of the election.
func (r *ResourceLock[R]) Describe() string { return r.e.name }

// convert copies the fields that two records have in common.
func convert(from, to any) error {
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, to)
}
