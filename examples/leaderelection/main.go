// Command leaderelection adapts client-go's unmodified LeaderElector, with a LeaseLock, to the
// adapter kit for Go. From the root of the repository:
//
//	locksim doctor --install kubernetes
//	locksim init --build examples/leaderelection --out bin
//	locksim run --backend kubernetes --subject exec:bin/leaderelection --ttl 3s --faults none
//
// Use locksim probe in place of run to try every fault at every request. The section client-go of
// results/scorecard.md has what the probes find in this library.
package main

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/go-logr/logr"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/klog/v2"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

func main() { lockproof.RunMany(newAdapter) }

// newAdapter returns the adapter of one client.
func newAdapter() lockproof.Adapter[*election] {
	c := new(client)
	return lockproof.Adapter[*election]{
		Name: "client-go's leader election", Lease: "renewed", LossCallback: true, Promises: promises,
		Connect: c.connect, TryAcquire: c.try, Acquire: c.campaign,
		Release: func(_ context.Context, e *election) error {
			e.resign()
			return nil // the library only logs a failure
		},
	}
}

// promises returns only what the package documents: it "does not guarantee that only one
// client is acting as a leader". But candidates wait until a Lease has been unchanged for
// LeaseDuration, and a leader that cannot renew steps down after RenewDeadline.
func promises(env lockproof.Env) map[string]any {
	return map[string]any{"shortest_lease": renewDeadline(env).String(), "fenced_only": true}
}

// Kubernetes defaults to a LeaseDuration of 15s, a RenewDeadline of 10s and a RetryPeriod of
// 2s. Here the first is the run's ttl, which should be whole seconds, and the others scale
// with it.
func renewDeadline(env lockproof.Env) time.Duration { return env.TTL * 10 / 15 }
func retryPeriod(env lockproof.Env) time.Duration   { return env.TTL * 2 / 15 }

type client struct{ leases coordination.LeasesGetter }

func (c *client) connect(env lockproof.Env) (err error) {
	c.leases, err = coordination.NewForConfig(&rest.Config{
		Host: "https://" + env.Address, BearerToken: env.Token,
		TLSClientConfig: rest.TLSClientConfig{
			ServerName: env.TLS["server_name"], CAData: []byte(env.TLS["roots"]),
			CertData: []byte(env.TLS["certificate"]), KeyData: []byte(env.TLS["key"]),
		},
		QPS:     -1,                     // the default limit is too low for a short ttl
		Timeout: renewDeadline(env) / 2, // as resourcelock.NewFromKubeconfig sets it
	})
	return err
}

// election is a running LeaderElector.
type election struct {
	stop context.CancelFunc
	done chan struct{}
}

// resign ends the election, which releases the Lease (ReleaseOnCancel).
func (e *election) resign() {
	e.stop()
	<-e.done
}

// try campaigns for one RetryPeriod, because a LeaderElector cannot try just once.
func (c *client) try(ctx context.Context, call *lockproof.Call) (*election, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, retryPeriod(call.Env), lockproof.ErrHeld)
	defer cancel()
	return c.campaign(ctx, call)
}

// campaign runs a LeaderElector, and waits until it leads.
func (c *client) campaign(ctx context.Context, call *lockproof.Call) (*election, error) {
	leads := make(chan context.Context, 1)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Namespace: call.Namespace, Name: call.Name},
			Client:     c.leases,
			LockConfig: resourcelock.ResourceLockConfig{Identity: call.Owner + "_" + rand.Text()},
		},
		LeaseDuration: call.TTL, RenewDeadline: renewDeadline(call.Env), RetryPeriod: retryPeriod(call.Env),
		ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(leading context.Context) { leads <- leading },
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return nil, err
	}
	running, stop := context.WithCancel(klog.NewContext(context.Background(), logr.Discard()))
	e := &election{stop, make(chan struct{})}
	go func() {
		defer close(e.done)
		elector.Run(running)
	}()
	select {
	case leading := <-leads:
		context.AfterFunc(leading, func() {
			if running.Err() == nil { // otherwise the leader has resigned
				call.Lost()
			}
		})
		return e, nil
	case <-ctx.Done():
		e.resign()
		return nil, context.Cause(ctx)
	}
}
