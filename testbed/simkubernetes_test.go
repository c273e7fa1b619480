package testbed

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/sim"
)

// A client in the simulator reaches the server. Leases survive a restart, and watches do not.
func TestSimKubernetesRestart(t *testing.T) {
	service, err := simKubernetesKind.Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Servers: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	ready := service.Start(w.Server(0), backend.Options{Namespace: "locks"}, func(err error) { t.Error(err) })
	client := w.Node(0)
	send := func(method, path, body string) (response string) {
		var wake sim.Signal
		c := client.Dial(w.Server(0), service.Port)
		c.OnChange(wake.Wake)
		for !c.Writable() {
			client.Await(&wake, -1)
		}
		if _, err := fmt.Fprintf(c, "%s /apis/coordination.k8s.io/v1/namespaces/locks/leases%s HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", method, path, len(body), body); err != nil {
			t.Error(err)
		}
		for b := make([]byte, 4096); ; {
			n, err := c.Read(b)
			switch response += string(b[:n]); {
			case errors.Is(err, sim.ErrNotReady):
				client.Await(&wake, -1)
			case n == 0:
				return response
			}
		}
	}
	var watched, got, late string
	client.Go(func() {
		join := client.Go(func() { watched = send("GET", "?watch=1&timeoutSeconds=5", "") })
		client.Await(new(sim.Signal), time.Second)
		send("POST", "", `{"metadata":{"name":"l"}}`)
		join()
		w.Server(0).Crash(time.Second)
		client.Await(new(sim.Signal), 2*time.Second)
		got = send("GET", "/l", "")
		late = send("GET", "?watch=1&timeoutSeconds=5&resourceVersion=1000", "")
	})
	if err := w.Run(time.Minute); err != nil {
		t.Fatal(err)
	}
	if !ready() || !strings.Contains(watched, `"ADDED"`) || !strings.Contains(got, " 200 OK") || !strings.Contains(late, `"code":410`) {
		t.Errorf("ready %v\n%s\n%s\n%s", ready(), watched, got, late)
	}
}

func TestSimKubernetesClassifiesRequests(t *testing.T) {
	for request, want := range map[string]fault.Ops{
		"GET /apis/x/leases/a HTTP/1.1\r\nHost: h\r\n\r\n":       fault.Reads,
		"GET /apis/x/leases?watch=1 HTTP/1.1\r\nHost: h\r\n\r\n": fault.Waits,
		"PATCH /apis/x/leases/a HTTP/1.1\r\nHost: h\r\n\r\n{}":   fault.Writes,
	} {
		if got := kubernetesRequests([]byte(request)); got != want {
			t.Errorf("%q is classified as %v", request, got)
		}
	}
}
