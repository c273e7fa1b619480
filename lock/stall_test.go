package lock_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// serialStore serves one request at a time, and each takes cost. Like Redis, it also serves the
// requests of clients that no longer wait for them.
type serialStore struct {
	lock.Store
	cost     time.Duration
	requests atomic.Int64

	mu     sync.Mutex
	idleAt time.Duration
}

// occupy adds d to the store's backlog, and returns the time until that is done.
func (s *serialStore) occupy(d time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idleAt = max(s.idleAt, fakeNow()) + d
	return s.idleAt - fakeNow()
}

func (s *serialStore) serve(ctx context.Context, f func(context.Context) (lock.Record, error)) (lock.Record, error) {
	s.requests.Add(1)
	var rec lock.Record
	var err error
	done := make(chan struct{})
	time.AfterFunc(s.occupy(s.cost), func() {
		defer close(done)
		rec, err = f(context.WithoutCancel(ctx))
	})
	select {
	case <-done:
		return rec, err
	case <-ctx.Done():
		return lock.Record{}, lock.CauseOf(ctx)
	}
}

func (s *serialStore) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.serve(ctx, func(ctx context.Context) (lock.Record, error) { return s.Store.Get(ctx, key) })
}

func (s *serialStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	rec, err := s.serve(ctx, func(ctx context.Context) (lock.Record, error) {
		rev, err := s.Store.CompareAndSwap(ctx, key, old, value)
		return lock.Record{Revision: rev}, err
	})
	return rec.Revision, err
}

// Each process holds a lock of its own. Once the stall is over, the store must work off the copies that
// were sent during it before the next renewals are overdue.
func TestFleetKeepsLeasesThroughStall(t *testing.T) {
	const processes = 50
	for _, load := range []time.Duration{10, 30, 40} { // the renewals, in percent of the store's capacity
		for _, stall := range []time.Duration{ttl * 3 / 10, ttl * 4 / 10, ttl * 49 / 100} {
			run(t, fmt.Sprintf("load %d%%, stall %s", int(load), stall), func(t *testing.T) {
				s := &serialStore{Store: memory.New(), cost: renewEvery * load / 100 / processes}
				var leases []*lock.Lease
				for i := range processes {
					time.Sleep(time.Duration(i)*renewEvery/processes - fakeNow())
					leases = append(leases, mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), fmt.Sprint(i)))
				}
				s.requests.Store(0)
				s.occupy(stall)
				time.Sleep(ttl)
				if sent, usual := s.requests.Load(), int64(processes*ttl/renewEvery); sent > usual*5/2 {
					t.Errorf("%d requests in a ttl, against %d without a stall", sent, usual)
				}
				time.Sleep(2 * ttl)
				lost := 0
				for _, l := range leases {
					if !l.Valid() {
						lost++
					}
				}
				if lost > 0 {
					t.Errorf("%d of %d leases were lost", lost, processes)
				}
			})
		}
	}
}

func TestRequestIsSentAtMostFourTimes(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 10 * time.Second, time.Hour} {
		eachLink(t, fmt.Sprint(ttl), ttl, func(t *testing.T, a *lock.Client, s *link) {
			s.silent.Store(true)
			if _, err := a.Inspect(t.Context(), "k", lock.WithoutQueue()); err == nil || s.requests.Load() != 4 {
				t.Errorf("%d requests: %v", s.requests.Load(), err)
			}
		})
	}
}

// The bound is that of Config.TTL, less the grace period. A slow answer before the outage, which
// delays the first copy, must not lower it.
func TestRenewalIsRepeatedBeforeGracePeriod(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 10 * time.Second, time.Minute, time.Hour} {
		for percent := time.Duration(0); percent <= 50; percent += 5 {
			for _, slowAnswer := range []bool{false, true} {
				run(t, fmt.Sprint(ttl, int(percent), slowAnswer), func(t *testing.T) {
					grace, s := ttl*percent/100, newLink(memory.New(), allCaps["neither"], ttl/1000)
					l := mustAcquire(t, newClient(t, s, lock.Config{TTL: ttl}), "k", lock.WithGrace(grace))
					if slowAnswer {
						s.setRoundTrip(min(ttl/10, 5*time.Second))
					}
					if err := l.Renew(t.Context()); err != nil {
						t.Fatal(err)
					}
					s.setRoundTrip(ttl / 1000)
					stopAt := l.ValidUntil() - grace
					s.silent.Store(true)
					time.Sleep(stopAt - ttl*9/100 - fakeNow())
					s.silent.Store(false)
					time.Sleep(stopAt - fakeNow())
					if l.Remaining() <= grace {
						t.Errorf("not renewed %s before the end of the lease", grace)
					}
				})
			}
		}
	}
}
