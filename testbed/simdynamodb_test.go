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

// dynamoDBWorld returns a world with one client and a node for the server, which is not started yet.
func dynamoDBWorld(t *testing.T) (*sim.World, *backend.Service) {
	t.Helper()
	service, err := simDynamoDBKind.Load(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w, err := sim.New(sim.Config{Chooser: sim.NewRandom(1), Clients: 1, Servers: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w, service
}

// A client in the simulator reaches the server, whose items survive a restart.
func TestSimDynamoDBRestart(t *testing.T) {
	w, service := dynamoDBWorld(t)
	ready := service.Start(w.Server(0), backend.Options{Namespace: "locks"}, func(err error) { t.Error(err) })
	client := w.Node(0)
	send := func(operation, body string) (response string) {
		var wake sim.Signal
		c := client.Dial(w.Server(0), service.Port)
		c.OnChange(wake.Wake)
		for !c.Writable() {
			client.Await(&wake, -1)
		}
		if _, err := fmt.Fprintf(c, "POST / HTTP/1.0\r\nX-Amz-Target: DynamoDB_20120810.%s\r\nContent-Length: %d\r\n\r\n%s", operation, len(body), body); err != nil {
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
	var put, got string
	client.Go(func() {
		put = send("PutItem", `{"TableName":"locks","Item":{"key":{"S":"l"}}}`)
		w.Server(0).Crash(time.Second)
		client.Await(new(sim.Signal), 2*time.Second)
		got = send("GetItem", `{"TableName":"locks","ConsistentRead":true,"Key":{"key":{"S":"l"}}}`)
	})
	if err := w.Run(time.Minute); err != nil {
		t.Fatal(err)
	}
	if !ready() || !strings.Contains(put, " 200 OK") || !strings.HasSuffix(got, `{"Item":{"key":{"S":"l"}}}`) {
		t.Errorf("ready %v\n%s\n%s", ready(), put, got)
	}
}

// Subjects that need keys to expire are refused, because DynamoDB takes days to expire an
// item.
func TestSimDynamoDBRejectsExpiry(t *testing.T) {
	w, service := dynamoDBWorld(t)
	var failed error
	service.Start(w.Server(0), backend.Options{Namespace: "locks", Expiry: time.Second}, func(err error) { failed = err })
	if failed == nil || !strings.Contains(failed.Error(), "expire") {
		t.Error(failed)
	}
}

func TestSimDynamoDBClassifiesRequests(t *testing.T) {
	for request, want := range map[string]fault.Ops{
		"POST / HTTP/1.1\r\nX-Amz-Target: DynamoDB_20120810.GetItem\r\n\r\n{}":      fault.Reads,
		"POST / HTTP/1.1\r\nX-Amz-Target: DynamoDB_20120810.BatchGetItem\r\n\r\n{}": fault.Reads,
		"POST / HTTP/1.1\r\nX-Amz-Target: DynamoDB_20120810.PutItem\r\n\r\n{}":      fault.Writes,
	} {
		if got := dynamoDBRequests([]byte(request)); got != want {
			t.Errorf("%q is classified as %v", request, got)
		}
	}
}
