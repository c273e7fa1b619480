//go:build ignore

// With ReleaseOnCancel, a leader that was cut off from the API server clears the Lease of its successor.
// A third candidate then leads at the same time as the successor, whom nothing has disturbed.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

// A candidate is an elector with the default durations of Kubernetes. Its requests wait while it is cut off.
type candidate struct {
	http.RoundTripper
	cutOff  atomic.Bool
	leads   chan context.Context // the context of OnStartedLeading
	stopped chan struct{}
}

func (c *candidate) RoundTrip(r *http.Request) (*http.Response, error) {
	for c.cutOff.Load() && r.Context().Err() == nil {
		time.Sleep(time.Millisecond)
	}
	return c.RoundTripper.RoundTrip(r)
}

func start(lease, id string) *candidate {
	c := &candidate{leads: make(chan context.Context, 1), stopped: make(chan struct{})}
	client := coordination.NewForConfigOrDie(&rest.Config{
		Host: "https://" + cmp.Or(os.Getenv("SERVER"), "localhost:6443"), BearerToken: os.Getenv("SERVER_TOKEN"),
		TLSClientConfig: rest.TLSClientConfig{Insecure: true},
		WrapTransport:   func(next http.RoundTripper) http.RoundTripper { c.RoundTripper = next; return c },
	})
	go leaderelection.RunOrDie(context.Background(), leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta: meta.ObjectMeta{Namespace: "default", Name: lease}, Client: client,
			LockConfig: resourcelock.ResourceLockConfig{Identity: id},
		},
		LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second,
		ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) { c.leads <- ctx },
			OnStoppedLeading: func() { close(c.stopped) },
		},
	})
	return c
}

// overlap returns for how long B and C both lead. A is cut off until B leads, or else until it has stopped.
func overlap(reconnect bool) time.Duration {
	lease := strings.ToLower(rand.Text())
	a := start(lease, "a")
	<-a.leads
	time.Sleep(500 * time.Millisecond) // between two renewals
	a.cutOff.Store(true)
	bLeads := <-start(lease, "b").leads
	time.Sleep(500 * time.Millisecond)
	a.cutOff.Store(!reconnect) // A has given up renewing, and is trying to release
	<-a.stopped

	select {
	case <-start(lease, "c").leads:
	case <-time.After(5 * time.Second):
		return 0
	}
	began := time.Now()
	select {
	case <-bLeads.Done():
	case <-time.After(20 * time.Second):
	}
	return time.Since(began)
}

func main() {
	control := make(chan time.Duration)
	go func() { control <- overlap(false) }()
	with, without := overlap(true), <-control
	if with < time.Second || without > 0 {
		fmt.Printf("not reproduced: the overlap was %s with A's release, and %s without\n", with, without)
		return
	}
	fmt.Println("control: when A stayed cut off, C did not lead")
	fmt.Printf("reproduced: after A's release, B and C both led for %.0fs\n", with.Seconds())
}
