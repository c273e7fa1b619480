package adapter

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"sync/atomic"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
	"github.com/lockproof/lockproof/internal/servers/libraries"
)

// A candidate polls every 1 to 2.2 times RetryPeriod, so poll_every does not apply.
func electionConfig(ttl, renewEvery time.Duration, lock resourcelock.Interface) leaderelection.LeaderElectionConfig {
	return leaderelection.LeaderElectionConfig{
		Lock: lock, LeaseDuration: ttl, RenewDeadline: libraries.RenewDeadline(ttl, renewEvery),
		RetryPeriod: renewEvery, ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(context.Context) {}, OnStoppedLeading: func() {}},
	}
}

// electionClient runs a LeaderElector for each acquire.
type electionClient struct {
	defaults bool
	leases   *coordination.CoordinationV1Client
	offset   atomic.Int64 // of the wall clock
}

// elector is a running LeaderElector.
type elector struct {
	stop context.CancelFunc
	done chan struct{}
}

func clientGoAdapter(defaults bool) lockproof.Adapter[elector] {
	c := &electionClient{defaults: defaults}
	return lockproof.Adapter[elector]{
		Name: "client-go leader election", Lease: "renewed", LossCallback: true, Connect: c.connect,
		SetWallOffset: func(offset time.Duration) { c.offset.Store(int64(offset)) },
		TryAcquire:    func(ctx context.Context, call *lockproof.Call) (elector, error) { return c.campaign(ctx, call, true) },
		Acquire:       func(ctx context.Context, call *lockproof.Call) (elector, error) { return c.campaign(ctx, call, false) },
		// The library does not report whether it released the Lease.
		Release: func(_ context.Context, e elector) error {
			e.stop()
			<-e.done
			return nil
		},
	}
}

// connect makes one request, so that no acquire is timed with the TLS handshake.
func (c *electionClient) connect(env lockproof.Env) (err error) {
	c.leases, err = coordination.NewForConfig(&rest.Config{
		Host: "https://" + env.Address, Username: env.User, Password: env.Password, BearerToken: env.Token, QPS: -1,
		TLSClientConfig: rest.TLSClientConfig{
			ServerName: env.TLS["server_name"], CAData: []byte(env.TLS["roots"]),
			CertData: []byte(env.TLS["certificate"]), KeyData: []byte(env.TLS["key"]),
		},
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), env.TTL)
	defer cancel()
	_, err = c.leases.Leases(env.Namespace).List(ctx, meta.ListOptions{Limit: 1})
	return err
}

// campaign runs an elector until it leads. The library cannot try once, so a try ends when the elector reports
// another leader, or after a ttl of errors. If that leader has not renewed for a ttl, the try waits for long enough
// to take over: the elector must first observe the Lease for a ttl itself.
func (c *electionClient) campaign(ctx context.Context, call *lockproof.Call, try bool) (elector, error) {
	id := call.Owner + "-" + rand.Text()
	lease := &skewedLock{offset: &c.offset, Interface: &resourcelock.LeaseLock{
		LeaseMeta: meta.ObjectMeta{Namespace: call.Namespace, Name: "election-" + hex.EncodeToString([]byte(call.Name))},
		Client:    c.leases, LockConfig: resourcelock.ResourceLockConfig{Identity: id},
	}}
	retryPeriod := call.RenewEvery
	if c.defaults {
		retryPeriod = libraries.DefaultRetryPeriod(call.TTL)
	}
	config := electionConfig(call.TTL, retryPeriod, lease)
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	if try {
		limit := time.AfterFunc(call.TTL, func() { fail(context.DeadlineExceeded) })
		defer limit.Stop()
		config.Callbacks.OnNewLeader = func(leader string) {
			switch {
			case leader == "" || leader == id:
			case time.Since(*lease.renewed.Load()) > call.TTL && limit.Stop():
				time.AfterFunc(2*call.TTL, func() { fail(lockproof.ErrHeld) })
			default:
				fail(lockproof.ErrHeld)
			}
		}
	}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	leads := make(chan struct{})
	config.Callbacks.OnStartedLeading = func(leading context.Context) {
		context.AfterFunc(leading, func() {
			if running.Err() == nil { // or the release has ended it
				call.Lost()
			}
		})
		close(leads)
	}
	le, err := leaderelection.NewLeaderElector(config)
	if err != nil {
		stop()
		return elector{}, err
	}
	e := elector{stop, make(chan struct{})}
	go func() {
		defer close(e.done)
		le.Run(running)
	}()
	select {
	case <-leads:
		return e, nil
	case <-ctx.Done():
		stop() // without waiting: if it has just won, its release may take as long as RenewDeadline
		return elector{}, context.Cause(ctx)
	}
}

// skewedLock emulates a wall clock that is ahead by offset, since the library reads time.Now. It adds the
// offset to the times that the library writes and subtracts it from those that it reads, so the stored
// times and all comparisons are those of a skewed host. The raw record is only compared for equality.
type skewedLock struct {
	resourcelock.Interface
	offset *atomic.Int64
	// renewed is the time of renewal in the record that was read last.
	renewed atomic.Pointer[time.Time]
}

func (l *skewedLock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	r, raw, err := l.Interface.Get(ctx)
	if err != nil {
		return nil, nil, err
	}
	l.renewed.Store(new(r.RenewTime.Time))
	return new(shifted(*r, -l.offset.Load())), raw, nil
}

func (l *skewedLock) Create(ctx context.Context, r resourcelock.LeaderElectionRecord) error {
	return l.Interface.Create(ctx, shifted(r, l.offset.Load()))
}

func (l *skewedLock) Update(ctx context.Context, r resourcelock.LeaderElectionRecord) error {
	return l.Interface.Update(ctx, shifted(r, l.offset.Load()))
}

func shifted(r resourcelock.LeaderElectionRecord, by int64) resourcelock.LeaderElectionRecord {
	for _, t := range []*meta.Time{&r.AcquireTime, &r.RenewTime} {
		if !t.IsZero() {
			t.Time = t.Add(time.Duration(by))
		}
	}
	return r
}
