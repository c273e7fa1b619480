package locktest

// This file tests a store against a server that stops in the middle of a reply. The probes cannot do that, because their
// faults hit whole requests and whole replies.

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/lock"
)

const (
	// partialCallTimeout is the deadline of a call whose reply is incomplete.
	partialCallTimeout = 500 * time.Millisecond
	// partialCallGrace is how much later that call must have returned. It is ample for a busy host.
	partialCallGrace = 10 * time.Second
)

// A storeCall calls one method of store on a key that has the record old. It returns the record that the key has
// afterwards, according to the call.
type storeCall func(ctx context.Context, store lock.Store, key string, old lock.Record) (lock.Record, error)

var storeCalls = []struct {
	name string
	call storeCall
}{
	{"Get", func(ctx context.Context, store lock.Store, key string, _ lock.Record) (lock.Record, error) {
		return store.Get(ctx, key)
	}},
	{"CompareAndSwap", func(ctx context.Context, store lock.Store, key string, old lock.Record) (r lock.Record, err error) {
		r.Value = []byte("second")
		r.Revision, err = store.CompareAndSwap(ctx, key, old.Revision, r.Value)
		return r, err
	}},
	{"Delete", func(ctx context.Context, store lock.Store, key string, old lock.Record) (lock.Record, error) {
		return lock.Record{}, store.Delete(ctx, key, old.Revision)
	}},
}

// testPartialReplies makes each call while the last byte of its reply is withheld. The connection then either hangs, or is
// closed. direct is a connection to the server at address.
func testPartialReplies(t *testing.T, address string, open reference.Opener, direct lock.Store) {
	t.Helper()
	for _, ending := range []string{"hangs", "is-cut-off"} {
		for _, c := range storeCalls {
			t.Run("reply-to-"+c.name+"-"+ending, func(t *testing.T) {
				proxy := newPartialProxy(t, address, ending == "is-cut-off")
				testPartialReply(t, c.call, proxy, openStore(t, open, proxy.address), direct)
			})
		}
	}
}

func testPartialReply(t *testing.T, call storeCall, proxy *partialProxy, proxied, direct lock.Store) {
	t.Helper()
	defer proxy.close() // before the store is closed, which may wait for its calls
	setUp, cancel := context.WithTimeout(t.Context(), 3*partialCallGrace)
	defer cancel()
	key := "backendtest-" + rand.Text()
	old := lock.Record{Value: []byte("first")}
	var err error
	if old.Revision, err = proxied.CompareAndSwap(setUp, key, "", old.Value); err != nil {
		t.Fatal(err)
	}
	proxy.withholds.Store(true)
	var claimed lock.Record
	returned := make(chan error, 1)
	go func() { // it is leaked only if the test fails
		ctx, cancel := context.WithTimeout(setUp, partialCallTimeout)
		defer cancel()
		var err error
		claimed, err = call(ctx, proxied, key, old)
		returned <- err
	}()
	select {
	case err = <-returned:
	case <-time.After(partialCallTimeout + partialCallGrace):
		t.Fatalf("the server stopped in the middle of its reply, and the call has not returned %s after its context ended", partialCallGrace)
	}
	actual, failure := direct.Get(setUp, key)
	switch {
	case failure != nil && !errors.Is(failure, lock.ErrNotFound):
		t.Fatal(failure)
	case err == nil && (claimed.Revision != actual.Revision || !bytes.Equal(claimed.Value, actual.Value)):
		t.Errorf("after an incomplete reply, the call succeeded with %q, but the key has %q", claimed, actual)
	case errors.Is(err, lock.ErrNotFound) && failure == nil:
		t.Errorf("after an incomplete reply, the call failed with %q, but the key exists", err)
	case errors.Is(err, lock.ErrRefused):
		t.Errorf("after an incomplete reply, the call failed with %q, which says that nothing was applied and that a retry is useless", err)
	}
}

// A partialProxy forwards connections to a server. While "withholds" is set, it holds back the last byte that the server has sent.
type partialProxy struct {
	address   string
	withholds atomic.Bool
	// cutsOff makes it close a connection once the server has been silent for a moment with a byte held back.
	cutsOff bool
	// close closes all connections, and waits for the goroutines.
	close func()
}

func newPartialProxy(t *testing.T, server string, cutsOff bool) *partialProxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	p := &partialProxy{address: listener.Addr().String(), cutsOff: cutsOff, close: func() {
		cancel()
		_ = listener.Close()
		running.Wait()
	}}
	t.Cleanup(p.close)
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { p.serve(ctx, client, server) })
		}
	})
	return p
}

// serve forwards one connection, until ctx ends or either side closes it.
func (p *partialProxy) serve(ctx context.Context, client net.Conn, address string) {
	defer client.Close()
	server, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	hangUp := func() { _, _ = client.Close(), server.Close() }
	defer context.AfterFunc(ctx, hangUp)()
	var requests sync.WaitGroup
	defer requests.Wait()
	defer hangUp()
	requests.Go(func() {
		_, _ = io.Copy(server, client)
		hangUp()
	})
	var held []byte
	for buffer := make([]byte, 1<<16); ; {
		n, err := server.Read(buffer)
		if err != nil {
			return
		}
		data := slices.Concat(held, buffer[:n])
		held = nil
		if p.withholds.Load() {
			held = bytes.Clone(data[len(data)-1:])
			data = data[:len(data)-1]
		}
		if _, err := client.Write(data); err != nil {
			return
		}
		if held != nil && p.cutsOff {
			_ = server.SetReadDeadline(time.Now().Add(partialCallTimeout / 5))
		}
	}
}
