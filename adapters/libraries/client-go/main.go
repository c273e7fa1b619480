//go:build ignore

// Command client-go adapts the leader election of k8s.io/client-go, on a Lease.
//
// LeaseDuration is the ttl, and RetryPeriod is the renewal interval. With the argument --defaults, RetryPeriod is
// instead that of Kubernetes' own components, in proportion to the ttl. Use that for a comparison with other locks.
package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"flag"
	"fmt"
	"log"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/klog/v2"

	"adapter/lockproof"
)

var defaults = flag.Bool("defaults", false, "ignore the renewal interval, and retry as Kubernetes' own components do")

func main() {
	flag.Parse()
	log.SetFlags(0)
	klog.SetLogger(klog.Logger{}) // client-go logs every attempt
	lockproof.RunMany(newAdapter)
}

// name returns the name of the library, with the version that is linked into this program.
func name() string {
	const library = "client-go leader election"
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range info.Deps {
			if m.Path == "k8s.io/client-go" {
				return library + " " + m.Version
			}
		}
	}
	return library
}

// electionConfig returns a configuration without a lock. A candidate polls every 1 to 2.2 times RetryPeriod,
// so poll_every does not apply.
//
// The library has no defaults. Kubernetes' own components use a LeaseDuration of 15s, a RenewDeadline of 10s and a
// RetryPeriod of 2s, and RenewDeadline keeps that ratio. A leader gives up RetryPeriod + RenewDeadline after its
// last renewal, so a longer RetryPeriod shortens RenewDeadline, to keep their margin of a fifth of the lease.
func electionConfig(s lockproof.Settings) leaderelection.LeaderElectionConfig {
	retryPeriod := s.RenewEvery
	if *defaults {
		retryPeriod = s.TTL * 2 / 15
	}
	return leaderelection.LeaderElectionConfig{
		LeaseDuration: s.TTL, RenewDeadline: min(s.TTL*2/3, s.TTL*4/5-retryPeriod),
		RetryPeriod: retryPeriod, ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(context.Context) {}, OnStoppedLeading: func() {}},
	}
}

// validate returns an error if the library would reject c, or would round its LeaseDuration down.
func validate(c leaderelection.LeaderElectionConfig) error {
	if c.LeaseDuration%time.Second != 0 {
		return fmt.Errorf("ttl %s: the duration of a Lease must be whole seconds", c.LeaseDuration)
	}
	if c.RenewDeadline <= time.Duration(leaderelection.JitterFactor*float64(c.RetryPeriod)) {
		return fmt.Errorf("client-go rejects RetryPeriod %s (the renewal interval) with RenewDeadline %s", c.RetryPeriod, c.RenewDeadline)
	}
	return nil
}

// logged makes the clients of a process log their configuration only once.
var logged sync.Once

// electionClient runs a LeaderElector for each acquire.
type electionClient struct {
	leases *coordination.CoordinationV1Client
	offset atomic.Int64 // of the wall clock
}

// elector is a running LeaderElector.
type elector struct {
	stop context.CancelFunc
	done chan struct{}
}

func newAdapter() lockproof.Adapter[elector] {
	c := new(electionClient)
	return lockproof.Adapter[elector]{
		Name: name(), Lease: "renewed", LossCallback: true, Connect: c.connect,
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
	config := electionConfig(env.Settings)
	if err := validate(config); err != nil {
		log.Fatal(err) // the kit would retry
	}
	logged.Do(func() {
		log.Printf("LeaseDuration %s, RenewDeadline %s, RetryPeriod %s, with ReleaseOnCancel",
			config.LeaseDuration, config.RenewDeadline.Truncate(time.Millisecond), config.RetryPeriod.Round(time.Millisecond))
	})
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
	config := electionConfig(call.Settings)
	config.Lock = lease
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
