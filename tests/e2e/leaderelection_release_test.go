package e2e_test

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"

	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/require"
)

const leaseName = "lockproof-release-test"

// gate blocks requests while it is shut, as if the process were paused.
type gate struct {
	next http.RoundTripper
	mu   sync.Mutex
	shut chan struct{} // closed when the gate opens; nil: it was never shut
	// passing counts the in-flight requests that started before it was shut.
	passing sync.WaitGroup
}

func (g *gate) RoundTrip(r *http.Request) (*http.Response, error) {
	g.mu.Lock()
	shut := g.shut
	if shut == nil {
		g.passing.Add(1)
		defer g.passing.Done()
	}
	g.mu.Unlock()
	if shut != nil {
		select {
		case <-shut:
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	return g.next.RoundTrip(r)
}

// hold shuts the gate, waits for in-flight requests, and returns a function that opens it.
// It may be called only once.
func (g *gate) hold() (open func()) {
	shut := make(chan struct{})
	g.mu.Lock()
	g.shut = shut
	g.mu.Unlock()
	g.passing.Wait()
	return sync.OnceFunc(func() { close(shut) })
}

// A paused leader releases the Lease when it stops, even if another candidate leads by
// then: it rereads the Lease for its resource version, but checks the holder that it had
// cached. If this test fails, client-go has fixed the bug; note that in
// results/track-record.md.
//
//	a  leads ────── held back ─────────── gives up ──► the Lease of b has no holder
//	b  waits ─────────────────── leads ────────────────────────────────────────────
func TestLeaderElectionGivesUpTheLeaseOfTheNextLeader(t *testing.T) {
	require.Enabled(t, "kubernetes")
	server, err := container.Start(t.Context(), "kubernetes")
	require.Available(t, "kubernetes", err)
	t.Cleanup(func() {
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
	})
	goOn := lead(t, server.RESTConfig(""), "a").hold()
	defer goOn()
	atB := lead(t, server.RESTConfig(""), "b")
	leases := coordination.NewForConfigOrDie(server.RESTConfig("")).Leases(metav1.NamespaceDefault)
	changes, err := leases.Watch(t.Context(), metav1.ListOptions{FieldSelector: "metadata.name=" + leaseName})
	if err != nil {
		t.Fatal(err)
	}
	defer changes.Stop()
	// A renewal by b between a's read and write would make the write fail.
	defer atB.hold()()
	goOn()
	late := time.After(20 * time.Second)
	for holder := "b"; holder != ""; {
		select {
		case change := <-changes.ResultChan():
			if l, ok := change.Object.(*coordinationv1.Lease); ok && l.Spec.HolderIdentity != nil {
				holder = *l.Spec.HolderIdentity
			}
		case <-late:
			t.Fatalf("the Lease is still held by %s", holder)
		}
	}
}

// lead runs an elector until the test ends, and returns once it leads.
func lead(t *testing.T, config *rest.Config, identity string) *gate {
	t.Helper()
	at := &gate{}
	config.QPS = -1
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		at.next = next
		return at
	})
	leads := make(chan struct{})
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: &resourcelock.LeaseLock{
			LeaseMeta:  metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: leaseName},
			Client:     coordination.NewForConfigOrDie(config),
			LockConfig: resourcelock.ResourceLockConfig{Identity: identity},
		},
		// a renewed at most 200ms ago, so it stops renewing 300ms before b leads, and then
		// tries to release the Lease for four more seconds.
		LeaseDuration: 5 * time.Second, RenewDeadline: 4500 * time.Millisecond, RetryPeriod: 200 * time.Millisecond, ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(context.Context) { close(leads) }, OnStoppedLeading: func() {}},
	})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { elector.Run(t.Context()) })
	t.Cleanup(running.Wait)
	select {
	case <-leads:
	case <-time.After(time.Minute):
		t.Fatalf("%s does not lead", identity)
	}
	return at
}
