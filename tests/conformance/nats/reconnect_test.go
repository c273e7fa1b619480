package nats_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/testbed/servers"
)

// hanging dials once, and then hangs, as where a name server does not answer.
type hanging struct {
	first   chan struct{} // has one element
	dialing chan struct{}
	release chan struct{}
}

func (h hanging) Dial(network, address string) (net.Conn, error) {
	select {
	case <-h.first:
		return net.Dial(network, address)
	case h.dialing <- struct{}{}:
	case <-h.release:
	}
	<-h.release
	return nil, errors.New("no answer")
}

// nats.go holds its mutex while it connects again, and every call waits for that. A request must
// end with its context all the same.
func TestARequestDoesNotWaitForADialBeyondItsContext(t *testing.T) {
	srv, err := servers.StartNATS(t.Context(), servers.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = srv.Stop() })
	h := hanging{first: make(chan struct{}, 1), dialing: make(chan struct{}), release: make(chan struct{})}
	h.first <- struct{}{}
	js := connect(t, srv, natsgo.SetCustomDialer(h), natsgo.ReconnectWait(time.Millisecond))
	t.Cleanup(func() { close(h.release) }) // before the connection is closed
	if err := nats.CreateBucket(t.Context(), js, nats.BucketConfig{Bucket: "locks"}); err != nil {
		t.Fatal(err)
	}
	store, err := nats.Open(t.Context(), js, nats.Config{Bucket: "locks"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	used(t, store)
	srv.Shutdown()
	<-h.dialing
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := store.Get(ctx, "a"); !errors.Is(err, lock.ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
