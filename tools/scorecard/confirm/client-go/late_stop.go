//go:build ignore

// With ReleaseOnCancel, a leader that is cut off from the API server is told to stop only after its
// successor has begun to lead. Without that option it is told in time.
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

func start(lease, id string, releaseOnCancel bool) *candidate {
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
		ReleaseOnCancel: releaseOnCancel,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(ctx context.Context) { c.leads <- ctx },
			OnStoppedLeading: func() { close(c.stopped) },
		},
	})
	return c
}

// overlap cuts off the leader A, and returns for how long both A and B lead.
func overlap(releaseOnCancel bool) time.Duration {
	lease := strings.ToLower(rand.Text())
	a := start(lease, "a", releaseOnCancel)
	aLeads := <-a.leads
	time.Sleep(500 * time.Millisecond) // between two renewals
	a.cutOff.Store(true)
	<-start(lease, "b", releaseOnCancel).leads
	if aLeads.Err() != nil {
		return 0
	}
	began := time.Now()
	select {
	case <-aLeads.Done():
	case <-a.stopped:
	}
	return time.Since(began)
}

func main() {
	control := make(chan time.Duration)
	go func() { control <- overlap(false) }()
	with, without := overlap(true), <-control
	if with == 0 || without > 0 {
		fmt.Printf("not reproduced: the overlap was %s with ReleaseOnCancel, and %s without\n", with, without)
		return
	}
	fmt.Println("control: without ReleaseOnCancel, A was told to stop before B began to lead")
	fmt.Printf("reproduced: A was told to stop %.1fs after B began to lead\n", with.Seconds())
}
