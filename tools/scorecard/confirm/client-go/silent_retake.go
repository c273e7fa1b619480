//go:build ignore

// A leads on a reply that arrived after B had taken over its Lease. If B releases the Lease within
// RenewDeadline, A's renewal acquires it again, and A is never told that it had lost it.
package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

// slowCreate calls delay before it passes on the reply to the request that creates the Lease.
type slowCreate struct {
	http.RoundTripper
	delay func()
}

func (s slowCreate) RoundTrip(r *http.Request) (*http.Response, error) {
	reply, err := s.RoundTripper.RoundTrip(r)
	if r.Method == http.MethodPost {
		s.delay()
	}
	return reply, err
}

// lead runs an elector with the durations of Kubernetes, and returns the context of OnStartedLeading.
func lead(ctx context.Context, lease, id string, delay func()) context.Context {
	client := coordination.NewForConfigOrDie(&rest.Config{
		Host: "https://" + cmp.Or(os.Getenv("SERVER"), "localhost:6443"), BearerToken: os.Getenv("SERVER_TOKEN"),
		TLSClientConfig: rest.TLSClientConfig{Insecure: true},
		WrapTransport:   func(next http.RoundTripper) http.RoundTripper { return slowCreate{next, delay} },
	})
	leads := make(chan context.Context)
	go leaderelection.RunOrDie(ctx, leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta: meta.ObjectMeta{Namespace: "default", Name: lease}, Client: client,
			LockConfig: resourcelock.ResourceLockConfig{Identity: id},
		},
		LeaseDuration: 15 * time.Second, RenewDeadline: 10 * time.Second, RetryPeriod: 2 * time.Second, ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(ctx context.Context) { leads <- ctx }, OnStoppedLeading: func() {}},
	})
	return <-leads
}

// told reports whether A is told to stop within 25 s, if B leads beside it for the given time.
func told(both time.Duration) bool {
	lease := strings.ToLower(rand.Text())
	b, stopB := context.WithCancel(context.Background())
	a := lead(context.Background(), lease, "a", func() { lead(b, lease, "b", func() {}) })
	time.AfterFunc(both, stopB)
	select {
	case <-a.Done():
		return true
	case <-time.After(25 * time.Second):
		return false
	}
}

func main() {
	control := make(chan bool)
	go func() { control <- told(time.Minute) }()
	if ifReleased, ifKept := told(5*time.Second), <-control; ifReleased || !ifKept {
		fmt.Printf("not reproduced: A was told: %v if B released the Lease, %v if B kept it\n", ifReleased, ifKept)
		return
	}
	fmt.Println("control: when B kept the Lease, A was told to stop")
	fmt.Println("reproduced: A and B both led for 5s, and 20s later A had still not been told to stop")
}
