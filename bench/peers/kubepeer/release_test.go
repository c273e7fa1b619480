package kubepeer

import (
	"net/http"
	"sync"
	"testing"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"

	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed/require"
	"github.com/lockproof/lockproof/testbed/servers"
)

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
// cached. The leaderelection model does the same. If this test fails, client-go has fixed
// the bug; note that in results/track-record.md.
//
//	a  leads ────── held back ─────────── gives up ──► the Lease of b has no holder
//	b  waits ─────────────────── leads ────────────────────────────────────────────
func TestLeaderElectionGivesUpTheLeaseOfTheNextLeader(t *testing.T) {
	require.Enabled(t, "kubernetes")
	server, err := servers.StartKubernetes(t.Context(), servers.KubernetesConfig{})
	require.Available(t, "kubernetes", err)
	t.Cleanup(func() {
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
	})
	if err := prepare(t.Context(), server.RESTConfig("")); err != nil {
		t.Fatal(err)
	}
	a, atA := candidate(t, server, "a")
	b, atB := candidate(t, server, "b")
	if _, err := a.Acquire(t.Context(), "k", subjects.Options{}); err != nil {
		t.Fatal(err)
	}
	goOn := atA.hold()
	defer goOn()
	if _, err := b.Acquire(t.Context(), "k", subjects.Options{}); err != nil {
		t.Fatal(err)
	}
	changes, err := b.client.CoordinationV1().Leases(namespace).Watch(t.Context(), metav1.ListOptions{})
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

func candidate(t *testing.T, server *servers.Kubernetes, owner string) (*electionClient, *gate) {
	t.Helper()
	dialer, at := &adapter.Dialer{}, &gate{}
	config := configFor(server, dialer)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		at.next = next
		return at
	})
	client, err := clientset.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	c := &electionClient{
		client: client, dialer: dialer, owner: owner,
		// a renewed at most 200ms ago, so it stops renewing 300ms before b leads, and then
		// tries to release the Lease for four more seconds.
		settings: electionSettings{duration: 5 * time.Second, deadline: 4500 * time.Millisecond, retry: 200 * time.Millisecond},
	}
	t.Cleanup(c.Close)
	return c, at
}
