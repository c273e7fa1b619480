package models

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/protocol"
)

// LeaderElection returns a model of client-go's leader election on a Kubernetes Lease.
func LeaderElection() subjects.Subject {
	return subjects.Subject{
		Name: "leaderelection", Summary: "client-go v0.36.3's leader election: a Lease, taken over once it has not changed for LeaseDuration",
		Source:     "a model of k8s.io/client-go/tools/leaderelection v0.36.3, made from its source; not the library itself",
		Breaks:     "lock-linearizability", // if a leader was paused or partitioned
		LossSignal: true,
		Lease:      protocol.AutoRenewed,
		Promises:   leaderElectionPromises,
		New:        func(env subjects.Env) (subjects.Locker, error) { return newElectorLocker(env), nil },
	}
}

// LeaderElectionAlone is like LeaderElection, but is checked for the mutual exclusion that many of
// its users assume.
func LeaderElectionAlone() subjects.Subject {
	s := LeaderElection()
	s.Name, s.Summary = "leaderelection-alone",
		"client-go v0.36.3's leader election, if a leader assumes that it is the only one; client-go does not promise that"
	s.Breaks, s.Promises = "mutual-exclusion", nil
	return s
}

// leaderElectionPromises returns only what the package documents: it "does not guarantee that only
// one client is acting as a leader". Candidates wait for LeaseDuration by their own clocks, and a
// leader retries a renewal for RenewDeadline. A failed release on cancellation is only logged.
func leaderElectionPromises(s subjects.Settings) history.Promises {
	deadline := (&electorLocker{env: subjects.Env{Settings: s}}).renewDeadline()
	return history.Promises{
		ShortestLease: history.LeasePromises(deadline, s.MaxClockDriftPPM).ShortestLease, FencedOnly: true,
	}
}

// electorLocker campaigns repeatedly, each time with a new LeaderElector. ReleaseOnCancel is set,
// as in the library's example and in kube-scheduler.
type electorLocker struct {
	env      subjects.Env
	rt       lock.Runtime // with the clock of Go's package time
	identity string
}

func newElectorLocker(env subjects.Env) *electorLocker {
	return &electorLocker{env: env, rt: monotonicRuntime{env.Runtime, env.Monotonic}, identity: randomID(env.Runtime)}
}

// The defaults of Kubernetes are a LeaseDuration of 15 s, a RenewDeadline of 10 s and a RetryPeriod of
// 2 s. All are scaled to the ttl of the run, and so is the rounding to whole seconds.
func (l *electorLocker) seconds(n int64) time.Duration {
	return l.env.Settings.TTL * time.Duration(n) / 15
}

func (l *electorLocker) leaseDuration() time.Duration { return l.seconds(15) }

func (l *electorLocker) renewDeadline() time.Duration { return l.seconds(10) }

func (l *electorLocker) retryPeriod() time.Duration { return l.seconds(2) }

// elector is a LeaderElector with its LeaseLock.
//
//	tryAcquireOrRenew   I lead, and the lease is valid        Update, on the version I know     leader
//	                    otherwise  Get: none                  Create                            leader
//	                               Get: free, mine, or not    Update, on the version read       leader
//	                                    changed for a lease
//	                               Get: another's                                               no leader
//	acquire             again after RetryPeriod, with jitter, until leader
//	renew               again after RetryPeriod; over once that has failed for RenewDeadline
//	release             Get; if I was the leader I knew last  Update: nobody, on the version read
type elector struct {
	*electorLocker
	name string

	// at is the resource version of the LeaseLock's cached Lease, or "" if it has none.
	at         lock.Revision
	raw        []byte         // the record last read, as it was compared
	observed   electionRecord // the record last read or written
	observedAt time.Duration
}

// electionRecord is the LeaderElectionRecord. Its wall-clock times serve only to detect changes.
type electionRecord struct {
	Holder      string        `json:"holder"`
	Lease       time.Duration `json:"lease"`
	Acquired    time.Duration `json:"acquired"`
	Renewed     time.Duration `json:"renewed"`
	Transitions int           `json:"transitions"`
}

var errNoLease = errors.New("the Lease was neither read nor created")

// withTimeout applies the request timeout that NewFromKubeconfig sets.
func (e *elector) withTimeout(ctx context.Context) (context.Context, func()) {
	return subjects.WithTimeout(ctx, e.rt, e.renewDeadline()/2)
}

func (e *elector) get(ctx context.Context) (r electionRecord, raw []byte, err error) {
	ctx, stop := e.withTimeout(ctx)
	defer stop()
	stored, err := e.env.Store.Get(ctx, e.name)
	if err != nil {
		return r, nil, err
	}
	e.at = stored.Revision
	return r, stored.Value, json.Unmarshal(stored.Value, &r)
}

// write is Create if at is "", and otherwise Update.
func (e *elector) write(ctx context.Context, at lock.Revision, r electionRecord) error {
	ctx, stop := e.withTimeout(ctx)
	defer stop()
	value, err := json.Marshal(r)
	if err != nil {
		return err
	}
	written, err := e.env.Store.CompareAndSwap(ctx, e.name, at, value)
	if err == nil || at == "" { // a Create that failed leaves an empty Lease
		e.at = written
	}
	if err == nil {
		e.observe(r)
	}
	return err
}

func (e *elector) update(ctx context.Context, r electionRecord) error {
	if e.at == "" {
		return errNoLease
	}
	return e.write(ctx, e.at, r)
}

func (e *elector) observe(r electionRecord) { e.observed, e.observedAt = r, e.rt.Now() }

// isLeader is IsLeader.
func (e *elector) isLeader() bool { return e.observed.Holder == e.identity }

func (e *elector) valid(now time.Duration) bool { return e.observedAt+e.observed.Lease > now }

// newRecord returns a record without a holder.
func (e *elector) newRecord(lease time.Duration) electionRecord {
	wall, second := e.env.Wall(), e.seconds(1)
	wall -= (wall%second + second) % second
	return electionRecord{Lease: lease, Acquired: wall, Renewed: wall}
}

// tryAcquireOrRenew returns nil if this client leads now.
func (e *elector) tryAcquireOrRenew(ctx context.Context) error {
	now, next := e.rt.Now(), e.newRecord(e.leaseDuration())
	next.Holder = e.identity
	if e.isLeader() && e.valid(now) {
		next.Acquired, next.Transitions = e.observed.Acquired, e.observed.Transitions
		if e.update(ctx, next) == nil {
			return nil
		}
	}
	old, raw, err := e.get(ctx)
	if errors.Is(err, lock.ErrNotFound) {
		return e.write(ctx, "", next)
	}
	if err != nil {
		return err
	}
	if !bytes.Equal(e.raw, raw) {
		e.observe(old)
		e.raw = raw
	}
	switch {
	case e.isLeader():
		next.Acquired, next.Transitions = old.Acquired, old.Transitions
	case old.Holder != "" && e.valid(now):
		return &lock.HeldError{Name: e.name}
	default:
		next.Transitions = old.Transitions + 1
	}
	return e.update(ctx, next)
}

// Acquire campaigns until elected. The library has no TryAcquire; with o.Try the caller cancels
// after the first attempt.
func (l *electorLocker) Acquire(ctx context.Context, name string, o subjects.Options) (subjects.Lease, error) {
	e := &elector{electorLocker: l, name: name}
	for {
		err := e.tryAcquireOrRenew(ctx)
		switch {
		case err == nil:
			lease := &leadership{modelLease: newModelLease(l.rt), e: e, term: e.observed.Transitions}
			lease.startRenewal(lease.renewLoop)
			return lease, nil
		case o.Try:
			return nil, err
		}
		jitter := time.Duration(l.rt.Uint64() % uint64(l.retryPeriod()*6/5))
		if err := l.rt.Sleep(ctx, l.retryPeriod()+jitter); err != nil {
			return nil, err
		}
	}
}

// leadership is the time from OnStartedLeading until its context is cancelled.
type leadership struct {
	modelLease
	e    *elector
	term int
}

// renewLoop is renew followed by release. Only then does Run return and cancel its context.
func (l *leadership) renewLoop() {
	for l.renewed() && l.e.rt.Sleep(l.work, l.e.retryPeriod()) == nil {
	}
	l.e.release()
	l.lose(lock.ErrLost)
}

// renewed retries a renewal until RenewDeadline, and reports whether it succeeded.
func (l *leadership) renewed() bool {
	ctx, stop := subjects.WithTimeout(l.work, l.e.rt, l.e.renewDeadline())
	defer stop()
	ticker := subjects.NewTicker(l.e.rt, l.e.retryPeriod())
	for ctx.Err() == nil {
		l.e.env.Observe.RenewInvoked(l)
		err := l.e.tryAcquireOrRenew(ctx)
		if err == nil && l.e.observed.Transitions != l.term {
			l.term = l.e.observed.Transitions
			l.e.env.Observe.RenewReturned(l, errors.New("another client has led in between"), false)
			return true
		}
		l.e.env.Observe.RenewReturned(l, err, false)
		if err == nil {
			return true
		}
		if ticker.Wait(ctx) != nil {
			return false
		}
	}
	return false
}

// release gives up the Lease. Like the library, it does not check that the record it just read is
// still its own.
func (e *elector) release() {
	ctx, stop := subjects.WithTimeout(context.Background(), e.rt, e.renewDeadline())
	defer stop()
	old, _, err := e.get(ctx)
	if err != nil || !e.isLeader() {
		return
	}
	next := e.newRecord(e.seconds(1))
	next.Transitions = old.Transitions
	_ = e.update(ctx, next) // an error is only logged
}

// Release cancels the context of Run, and waits until that has returned.
func (l *leadership) Release(ctx context.Context) error {
	return l.release(ctx, func() error { return nil })
}
