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

// gate holds requests back while it is shut, as if the process stood still.
type gate struct {
	next http.RoundTripper
	mu   sync.Mutex
	shut chan struct{} // closed when the gate opens; nil: it was never shut
	// passing are the requests that went through before it was shut.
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

// hold shuts the gate once, waits for the requests that have passed it, and returns what opens it.
func (g *gate) hold() (open func()) {
	shut := make(chan struct{})
	g.mu.Lock()
	g.shut = shut
	g.mu.Unlock()
	g.passing.Wait()
	return sync.OnceFunc(func() { close(shut) })
}

// A leader whose requests stood still gives the Lease up when it stops, although another leads by then: it reads
// the Lease for its version, and compares the holder that it knew before. The model of leader election in package
// subjects does the same. If this fails, client-go has mended it; say so in results/track-record.md.
//
//	a  leads ────── held back ─────────── gives up ──► the Lease of b has no holder
//	b  waits ─────────────────── leads ────────────────────────────────────────────
func TestLeaderElectionGivesUpTheLeaseOfTheNextLeader(t *testing.T) {
	server, err := servers.StartKubernetes(t.Context(), servers.KubernetesConfig{})
	require.Server(t, "kubernetes", err)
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
	// A renewal of b between the two requests of a would make the second one fail.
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
	line, at := &adapter.Line{}, &gate{}
	config := configFor(server, line)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		at.next = next
		return at
	})
	client, err := clientset.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	c := &electionClient{
		client: client, line: line, owner: owner,
		// a, whose last renewal was at most 200 ms ago, stops trying 300 ms before b leads, and tries to give
		// the Lease up for four seconds more.
		settings: electionSettings{duration: 5 * time.Second, deadline: 4500 * time.Millisecond, retry: 200 * time.Millisecond},
	}
	t.Cleanup(c.Close)
	return c, at
}
