// Command leaderelection wraps client-go's unmodified LeaderElector with a LeaseLock. It
// runs in the simulator, where every run is reproducible:
//
//	go run ./cmd/locksim init --build ./examples/leaderelection
//	go run ./cmd/locksim run --backend sim:kubernetes --subject wasm:leaderelection.wasm --ttl 15s --duration 3m --faults pause --seed 14
//
// The run finds that a paused leader, when it stops, releases its successor's Lease
// (ReleaseOnCancel), so that a third client leads at the same time as the successor.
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

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/guest"
	"github.com/lockproof/lockproof/subjects"
)

func main() {
	guest.Run(subjects.Subject{Name: "client-go's leader election", New: open, RealServer: true, LossSignal: true, Promises: promises})
}

// promises returns only what the package documents: it "does not guarantee that only one
// client is acting as a leader". But candidates wait until a Lease has been unchanged for
// LeaseDuration, and a leader that cannot renew steps down after RenewDeadline.
func promises(s subjects.Settings) history.Promises {
	return history.Promises{
		ShortestLease: history.LeasePromises(renewDeadline(s), s.MaxClockDriftPPM).ShortestLease, FencedOnly: true,
	}
}

// Kubernetes defaults to a LeaseDuration of 15s, a RenewDeadline of 10s and a RetryPeriod of
// 2s. Here the first is the run's ttl, which should be whole seconds, and the others scale
// with it.
func renewDeadline(s subjects.Settings) time.Duration { return s.TTL * 10 / 15 }
func retryPeriod(s subjects.Settings) time.Duration   { return s.TTL * 2 / 15 }

func open(env guest.Env) (guest.Locker, error) {
	config := &rest.Config{
		Host: "http://" + env.Server.Address,
		// Connect through the network that injects the faults.
		Dial: env.Server.Dial,
		// As resourcelock.NewFromKubeconfig sets it.
		Timeout: renewDeadline(env.Settings) / 2,
	}
	config.ContentType = "application/json" // the fake API server does not speak protobuf
	client, err := coordination.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	return &locker{env, client}, nil
}

type locker struct {
	env    guest.Env
	client coordination.LeasesGetter
}

// Acquire campaigns until elected. A LeaderElector cannot try just once, so with o.Try it gets
// one request timeout.
func (l *locker) Acquire(ctx context.Context, name string, o guest.Options) (guest.Lease, error) {
	if o.Try {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, l.env.Settings.RequestTimeout, &lock.HeldError{Name: name})
		defer cancel()
	}
	leads := make(chan context.Context, 1)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Namespace: l.env.Server.Namespace, Name: name},
			Client:     l.client,
			LockConfig: resourcelock.ResourceLockConfig{Identity: l.env.Owner + "_" + rand.Text()},
		},
		LeaseDuration: l.env.Settings.TTL, RenewDeadline: renewDeadline(l.env.Settings), RetryPeriod: retryPeriod(l.env.Settings),
		ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) { leads <- ctx },
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return nil, err
	}
	run, stop := context.WithCancelCause(klog.NewContext(context.Background(), logr.Discard()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		elector.Run(run)
	}()
	select {
	case leading := <-leads:
		return &lease{leading, stop, done}, nil
	case <-ctx.Done():
		stop(lock.ErrReleased)
		<-done
		return nil, context.Cause(ctx)
	}
}

// lease is the time from OnStartedLeading until its context ends.
type lease struct {
	leading context.Context
	stop    context.CancelCauseFunc
	done    chan struct{}
}

// Token returns 0: a Lease counts its transitions, but the leader does not see the count.
func (l *lease) Token() uint64 { return 0 }

// ValidUntil returns false: the leader does not know its deadline.
func (l *lease) ValidUntil() (at time.Duration, bounded bool) { return 0, false }

// Lost returns the context passed to OnStartedLeading.
func (l *lease) Lost() context.Context { return l.leading }

// Release ends the election, which releases the Lease (ReleaseOnCancel). A failure is only logged.
func (l *lease) Release(context.Context) error {
	l.stop(lock.ErrReleased)
	<-l.done
	return nil
}
