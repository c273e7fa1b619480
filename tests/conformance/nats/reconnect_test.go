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

// hanging dials once and then hangs, like an unresponsive DNS server.
type hanging struct {
	first   chan struct{} // holds one token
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
	return nil, errors.New("no response")
}

// nats.go holds its mutex while it reconnects, which blocks every call. A request
// must still return when its context is done.
func TestCancelDuringReconnect(t *testing.T) {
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
	warmUp(t, store)
	srv.Shutdown()
	<-h.dialing
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := store.Get(ctx, "a"); !errors.Is(err, lock.ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}
