package random_test

import (
	"context"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
)

// neverRenews turns automatic renewal off for every acquire.
type neverRenews struct{ subject.Locker }

func (l neverRenews) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	o.NoRenewal = true
	return l.Locker.Acquire(ctx, name, o)
}

func TestLockThatNeverRenewsMustDeclareIt(t *testing.T) {
	for kind, want := range map[history.LeaseKind]verdict.Status{history.Renewed: verdict.Violation, history.Fixed: verdict.OK} {
		tested := plain{}.subject(history.Promises{})
		tested.Contract.Lease = kind
		open := tested.New
		tested.New = func(env subject.Env) (subject.Locker, error) {
			l, err := open(env)
			return neverRenews{l}, err
		}
		// Only a hold that outlasts the ttl needs a renewal.
		base := fixture.Default(t, tested.Name, "all").WithLongHolds()
		base.Workload.Spread = 0 // the lock assumes that all clients have the same ttl
		s := campaign(t, search.Campaign{Base: base, First: fixture.FirstSeed(t), Seeds: 20, Subject: tested})
		if p := property(t, s, verdict.LeaseRetention); p.Verdict != want {
			t.Errorf("declared %s: %s is %s: %s", kind, p.Name, p.Verdict, p.Detail)
		}
	}
}

// A lock may remove the record of its client's previous process when it starts. Another client then
// gets the lock although the lease has not expired.
func TestRestartedClientMayRemoveItsRecord(t *testing.T) {
	tested := plain{}.subject(history.Promises{})
	open := tested.New
	tested.New = func(env subject.Env) (subject.Locker, error) {
		l, err := open(env)
		p := l.(*plainLocker)
		ctx := context.Background()
		if r, rev, err := p.get(ctx, "lock-0"); err == nil && p.owner(r.ID) == env.Owner {
			_, _ = p.swap(ctx, "lock-0", rev, plainRecord{Beat: r.Beat + 1})
		}
		return l, err
	}
	base := fixture.Default(t, tested.Name, "none")
	base.Workload.Spread = 0 // the lock assumes that all clients have the same ttl
	base.Workload.Close = 0  // a close opens the lock again, while a lease may be in use
	base.Workload.Die = 500
	s := campaign(t, search.Campaign{Base: base, First: fixture.FirstSeed(t), Seeds: 20, Subject: tested})
	if p := property(t, s, verdict.LeaseRetention); p.Verdict != verdict.OK {
		t.Errorf("%s is %s: %s", p.Name, p.Verdict, p.Detail)
	}
}
