//go:build ignore

// A leads on a reply that arrived after B had taken over its Lease. If B releases the Lease within
// RenewDeadline, A's renewal acquires it again, and A is never told that it had lost it. A third
// candidate then waits in vain.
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

// An outcome says whether A was told to stop, and whether C became the leader.
type outcome struct{ told, replaced bool }

// run lets B lead beside A for the given time. C becomes a candidate 5 s after B has stopped, and waits for 20 s.
func run(both time.Duration) outcome {
	lease := strings.ToLower(rand.Text())
	b, stopB := context.WithCancel(context.Background())
	a := lead(context.Background(), lease, "a", func() { lead(b, lease, "b", func() {}) })
	time.Sleep(both)
	stopB()
	time.Sleep(5 * time.Second)
	c := make(chan context.Context, 1)
	go func() { c <- lead(context.Background(), lease, "c", func() {}) }()
	time.Sleep(20 * time.Second)
	return outcome{told: a.Err() != nil, replaced: len(c) > 0}
}

func main() {
	control := make(chan outcome)
	go func() { control <- run(20 * time.Second) }()
	early, late := run(5*time.Second), <-control
	if early.told || early.replaced || !late.told || !late.replaced {
		fmt.Printf("not reproduced: %+v if B released the Lease early, %+v if B kept it for longer\n", early, late)
		return
	}
	fmt.Println("control: when B kept the Lease for 20s, A was told to stop, and C led after B")
	fmt.Println("reproduced: A and B both led for 5s; 25s later A had still not been told to stop, and C could not lead")
}
