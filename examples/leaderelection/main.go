// Command leaderelection is the leader election of client-go as it is: LeaderElector with a LeaseLock, on Leases of
// Kubernetes. As a program under test it runs in the simulator, where every run can be repeated:
//
//	go run ./cmd/locksim build ./examples/leaderelection
//	go run ./cmd/locksim run --backend sim:kubernetes --subject wasm:leaderelection.wasm --ttl 15s --duration 3m --faults pause --seed 14
//
// It finds that a leader which was paused gives up the Lease of the next leader when it stops (ReleaseOnCancel), so that
// a third one leads beside that.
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
	guest.Run(subjects.Subject{Name: "client-go's leader election", New: open, RealServer: true, Promises: promises})
}

// promises is what the package's documentation says, and no more: it "does not guarantee that only one client is acting as a
// leader". But others wait until a Lease has not changed for LeaseDuration, and a leader whose renewals
// fail gives up after RenewDeadline.
func promises(s subjects.Settings) history.Promises {
	return history.Promises{
		ShortestLease: history.LeasePromises(renewDeadline(s), s.MaxClockDriftPPM).ShortestLease, FencedOnly: true,
	}
}

// The defaults of Kubernetes are a LeaseDuration of 15 s, a RenewDeadline of 10 s and a RetryPeriod of 2 s. Here the first is
// the ttl of the run, which should be whole seconds, and the others are in proportion.
func renewDeadline(s subjects.Settings) time.Duration { return s.TTL * 10 / 15 }
func retryPeriod(s subjects.Settings) time.Duration   { return s.TTL * 2 / 15 }

func open(env guest.Env) (guest.Locker, error) {
	config := &rest.Config{
		Host: "http://" + env.Server.Address,
		// Its connections go through the network in which faults happen.
		Dial: env.Server.Dial,
		// As resourcelock.NewFromKubeconfig sets it.
		Timeout: renewDeadline(env.Settings) / 2,
	}
	config.ContentType = "application/json" // the server of the simulator has no protobuf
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

// Acquire runs for leader until elected. A LeaderElector cannot try once; with o.Try it is given the time of a request.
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

// Token returns 0: a Lease counts its transitions, but a leader is not told.
func (l *lease) Token() uint64 { return 0 }

// ValidUntil returns false: a leader is not told that either.
func (l *lease) ValidUntil() (at time.Duration, bounded bool) { return 0, false }

// Lost returns the context that a leader works with.
func (l *lease) Lost() context.Context { return l.leading }

// Release ends the election, which gives the Lease up (ReleaseOnCancel). Whether that worked is only logged.
func (l *lease) Release(context.Context) error {
	l.stop(lock.ErrReleased)
	<-l.done
	return nil
}
