package testbed

import (
	"bytes"
	"context"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/sim/httpserver"
	fakekubernetes "github.com/lockproof/lockproof/testbed/fake/kubernetes"
)

var simKubernetesKind = backend.Simulated("kubernetes", "a fake Kubernetes API server in the simulator",
	func(context.Context) (*backend.Service, error) {
		return &backend.Service{
			Description: "Kubernetes API in memory", Hosts: simulatedHosts(1), Port: simKubernetesPort,
			WatchLag: fakekubernetes.MaxLag, Start: startSimKubernetes,
		}, nil
	})

// simKubernetesPort is the port of `kubectl proxy`, which also serves the API without TLS.
const simKubernetesPort = 8001

// startSimKubernetes starts a server with one namespace. Objects survive restarts; the watch
// cache does not.
func startSimKubernetes(n *sim.Node, o backend.Options, failed func(error)) (ready func() bool) {
	if err := o.RejectExpiry("kubernetes"); err != nil {
		failed(err)
	}
	w := n.World()
	server := fakekubernetes.New(fakekubernetes.Config{
		Now: n.Monotonic, Unsupported: failed,
		Wall:      func() time.Time { return time.Unix(0, int64(n.Wall())) },
		NewWaiter: func() fakekubernetes.Waiter { return &taskWaiter{node: n} },
		Lag: func() time.Duration {
			// Usually the watch cache sees a change before the writer gets its response.
			if w.Choose("kubernetes/late", 8) != 0 {
				return 0
			}
			return time.Duration(w.Choose("kubernetes/lag", uint64(fakekubernetes.MaxLag)+1))
		},
	})
	server.CreateNamespace(o.Namespace)
	n.OnStart(server.Restart)
	httpserver.Start(n, simKubernetesPort, server, kubernetesRequests)
	return func() bool { return n.Listening(simKubernetesPort) }
}

// taskWaiter blocks a watch in a simulator task.
type taskWaiter struct {
	node *sim.Node
	wake sim.Signal
}

// Wait implements fakekubernetes.Waiter. A watch notices a closed client at the next event.
func (t *taskWaiter) Wait(_ context.Context, d time.Duration) { t.node.Await(&t.wake, d) }

// Wake implements fakekubernetes.Waiter.
func (t *taskWaiter) Wake() { t.wake.Wake() }

// kubernetesRequests classifies a request as a read, a write or a watch.
func kubernetesRequests(b []byte) fault.Ops {
	line, _, _ := bytes.Cut(b, []byte("\r\n"))
	switch {
	case !bytes.HasPrefix(line, []byte("GET ")):
		return fault.Writes
	case bytes.Contains(line, []byte("watch=")):
		return fault.Waits
	}
	return fault.Reads
}
