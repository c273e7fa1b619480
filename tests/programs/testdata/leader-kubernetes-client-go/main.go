// A controller that is elected by client-go's leaderelection, and exits when it loses the Lease.
//
// The library alone is not enough: it counts from a renewal's reply, and notices a pause only after RenewDeadline.
// So the lock is wrapped, to note when the last successful write was sent, and the controller works only for
// renewDeadline after that, by the monotonic clock. Standbys wait for leaseDuration after they saw the record change.
// They compare its times in whole seconds and may thus start a second early, which the margin covers.
// The Lease is never released, so nobody can start while this process is still stopping.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

const (
	leaseDuration = 3 * time.Second
	renewDeadline = 1500 * time.Millisecond
	retryPeriod   = 400 * time.Millisecond
)

// timedLock remembers when the last successful write of the Lease was sent.
type timedLock struct {
	resourcelock.Interface
	renewed atomic.Pointer[time.Time]
}

func (l *timedLock) Create(ctx context.Context, r resourcelock.LeaderElectionRecord) error {
	return l.timed(func() error { return l.Interface.Create(ctx, r) })
}

func (l *timedLock) Update(ctx context.Context, r resourcelock.LeaderElectionRecord) error {
	return l.timed(func() error { return l.Interface.Update(ctx, r) })
}

func (l *timedLock) timed(write func() error) error {
	sent := time.Now()
	if err := write(); err != nil {
		return err
	}
	l.renewed.Store(&sent)
	return nil
}

func (l *timedLock) fresh() bool {
	sent := l.renewed.Load()
	return sent != nil && time.Since(*sent) < renewDeadline
}

func reconcile(ctx context.Context, lock *timedLock) {
	for round := 1; ctx.Err() == nil; round++ {
		if lock.fresh() {
			fmt.Println("reconcile", round)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		log.Fatal(err)
	}
	config.Timeout = time.Second
	config.QPS, config.Burst = 20, 30
	host, err := os.Hostname()
	if err != nil {
		log.Fatal(err)
	}
	identity := fmt.Sprintf("%s_%d_%d", host, os.Getpid(), time.Now().UnixNano())
	lock := &timedLock{Interface: &resourcelock.LeaseLock{
		LeaseMeta:  metav1.ObjectMeta{Namespace: os.Getenv("POD_NAMESPACE"), Name: "widget-controller"},
		Client:     coordination.NewForConfigOrDie(config),
		LockConfig: resourcelock.ResourceLockConfig{Identity: identity},
	}}

	leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock:          lock,
		LeaseDuration: leaseDuration,
		RenewDeadline: renewDeadline,
		RetryPeriod:   retryPeriod,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) { reconcile(ctx, lock) },
			OnStoppedLeading: func() {
				if ctx.Err() == nil {
					log.Fatal("leader election lost")
				}
			},
		},
	})
}
