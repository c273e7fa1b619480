package nats_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// shared is the server of all tests that do not restart theirs.
var shared *local.NATS

func TestMain(m *testing.M) {
	serveIfChild()
	slow.Overlap()
	var err error
	if shared, err = local.StartNATS(context.Background(), local.NATSConfig{}); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if err := keepOneStream(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	storetest.Main(m, shared.Stop)
}

// keepOneStream creates a stream that outlives the tests. When the last stream is
// deleted, nats-server 2.15 removes the account's directory in the background, and
// a concurrent create fails ("error creating store for stream").
func keepOneStream() error {
	conn, err := shared.Connect("keep")
	if err != nil {
		return err
	}
	defer conn.Close()
	js, err := jetstream.New(conn)
	if err != nil {
		return err
	}
	return nats.CreateBucket(context.Background(), js, nats.BucketConfig{Bucket: "keep"})
}

// connect opens a new connection and closes it after the test.
func connect(t *testing.T, srv *local.NATS, opts ...natsgo.Option) jetstream.JetStream {
	t.Helper()
	conn, err := srv.Connect(t.Name(), opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	if srv == shared {
		dropAfter(t, js)
	}
	return js
}

// dropAfter deletes the test's bucket after the test, to keep the server small.
func dropAfter(t *testing.T, js jetstream.JetStream) {
	t.Cleanup(func() {
		if js.Conn().IsClosed() {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), storetest.Timeout)
		defer cancel()
		if err := js.DeleteKeyValue(ctx, bucketName(t)); err != nil && !errors.Is(err, jetstream.ErrBucketNotFound) {
			t.Error(err)
		}
	})
}

// buckets maps each test to its bucket. A repeated test needs a new name, because
// the old bucket may still be being deleted.
var buckets sync.Map

// bucketName returns the test's bucket name: the sanitized test name and a random
// suffix.
func bucketName(t *testing.T) string {
	sanitized := strings.NewReplacer("/", "_", "#", "_").Replace(t.Name())
	name, _ := buckets.LoadOrStore(t, sanitized+"_"+rand.Text()[:8])
	return name.(string)
}

func open(t *testing.T, js jetstream.JetStream) *nats.Store {
	t.Helper()
	store, err := nats.Open(t.Context(), js, nats.Config{Bucket: bucketName(t)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	return store
}

// fresh creates a bucket for the test and opens it.
func fresh(t *testing.T, srv *local.NATS) (*nats.Store, jetstream.JetStream) {
	t.Helper()
	js := connect(t, srv)
	if err := nats.CreateBucket(t.Context(), js, nats.BucketConfig{Bucket: bucketName(t)}); err != nil {
		t.Fatal(err)
	}
	return open(t, js), js
}

// create creates the test's bucket as soon as the servers are ready, and opens it.
func create(t *testing.T, js jetstream.JetStream, replicas int) *nats.Store {
	t.Helper()
	retry(t, func(ctx context.Context) error {
		return nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: bucketName(t), Replicas: replicas})
	})
	settled(t, js, bucketName(t))
	return open(t, js)
}

// hold acquires a lock that is free.
func hold(t *testing.T, c *lock.Client, name string, options ...lock.Option) *lock.Lease {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), storetest.Timeout)
	defer cancel()
	lease, err := c.Acquire(ctx, name, options...)
	storetest.Must(t, err)
	return lease
}

// use acquires and releases a lock several times, and returns its last token.
func use(t *testing.T, c *lock.Client, name string, times int) (token uint64) {
	t.Helper()
	for range times {
		lease := hold(t, c, name)
		token = lease.Token()
		storetest.Must(t, lease.Release(t.Context()))
	}
	return token
}

// Buckets from `nats kv add` allow direct gets and keep history behind delete
// markers.
func TestContractOnOrdinaryBucket(t *testing.T) {
	slow.Test(t)
	js := connect(t, shared)
	_, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: bucketName(t), History: 5})
	if err != nil {
		t.Fatal(err)
	}
	storetest.ContractWithoutScan(t, open(t, js), open(t, connect(t, shared)))
}

func TestRecordsAreReadable(t *testing.T) {
	store, js := fresh(t, shared)
	revision, err := store.CompareAndSwap(t.Context(), "team/my report", "", []byte("v"))
	if err != nil {
		t.Fatal(err)
	}
	kv, err := js.KeyValue(t.Context(), bucketName(t))
	if err != nil {
		t.Fatal(err)
	}
	got, err := kv.Get(t.Context(), "team.my=20report")
	if err != nil || string(got.Value()) != "v" || fmt.Sprint(got.Revision()) != string(revision) {
		t.Fatalf("got %+v, %v; want v at %s", got, err, revision)
	}
	if err := kv.Delete(t.Context(), "team.my=20report"); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Get(t.Context(), "team/my report"); !errors.Is(err, lock.ErrNotFound) {
		t.Fatal("after a delete by the key-value API:", err)
	}
}

// Removing delete markers must not bring old revisions back.
func TestRevisionsNeverRepeatAfterPurge(t *testing.T) {
	store, js := fresh(t, shared)
	ctx := t.Context()
	first, err := store.CompareAndSwap(ctx, "k", "", []byte("v"))
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Delete(ctx, "k", first); err != nil {
		t.Fatal(err)
	}
	kv, err := js.KeyValue(ctx, bucketName(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := kv.PurgeDeletes(ctx, jetstream.DeleteMarkersOlderThan(-1)); err != nil {
		t.Fatal(err)
	}
	if _, err := store.CompareAndSwap(ctx, "k", first, nil); !errors.Is(err, lock.ErrConflict) {
		t.Fatal("update with an old revision:", err)
	}
	second, err := store.CompareAndSwap(ctx, "k", "", []byte("v"))
	if err != nil || second == first {
		t.Fatalf("recreated at %q, previously at %q, %v", second, first, err)
	}
}

func TestPutAndRemove(t *testing.T) {
	store, _ := fresh(t, shared)
	storetest.PutAndRemove(t, store)
}

func TestForeignRevisionsAreRefused(t *testing.T) {
	store, _ := fresh(t, shared)
	for _, revision := range []lock.Revision{"0", "00", "007", "+1", "-1", "x", "18446744073709551616"} {
		if _, err := store.CompareAndSwap(t.Context(), "k", revision, nil); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("update with revision %q: %v", revision, err)
		}
		if err := store.Delete(t.Context(), "k", revision); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("delete with revision %q: %v", revision, err)
		}
		if _, err := store.Wait(t.Context(), "k", revision); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("wait beyond revision %q: %v", revision, err)
		}
	}
}

func TestSizeLimits(t *testing.T) {
	store, _ := fresh(t, shared)
	if _, err := store.CompareAndSwap(t.Context(), "k", "", make([]byte, 2<<20)); !errors.Is(err, lock.ErrRefused) {
		t.Error("value beyond max_payload:", err)
	}
	if _, err := store.CompareAndSwap(t.Context(), strings.Repeat("k", 1025), "", nil); !errors.Is(err, lock.ErrRefused) {
		t.Error("key beyond 1024 bytes:", err)
	}
	if _, err := store.CompareAndSwap(t.Context(), strings.Repeat("k", 1024), "", nil); err != nil {
		t.Error("key of 1024 bytes:", err)
	}
}

func TestMissingStreamIsDefinite(t *testing.T) {
	store, js := fresh(t, shared)
	if err := js.DeleteKeyValue(t.Context(), bucketName(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := store.CompareAndSwap(t.Context(), "k", "", nil); !errors.Is(err, lock.ErrUnavailable) {
		t.Error("write without responders:", err)
	}
	if _, err := store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrRefused) {
		t.Error("read of a deleted bucket:", err)
	}
}

// warmUp makes the store cache its connected status, which must not outlive the
// connection.
func warmUp(t *testing.T, store lock.Store) {
	t.Helper()
	if _, err := store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Fatal(err)
	}
}

func TestClosedConnectionIsRefused(t *testing.T) {
	store, js := fresh(t, shared)
	connect(t, shared) // drops the bucket
	warmUp(t, store)
	js.Conn().Close()
	if _, err := store.CompareAndSwap(t.Context(), "k", "", nil); !errors.Is(err, lock.ErrRefused) {
		t.Error(err)
	}
}

// A write made while the server is down must not arrive after it restarts. The
// client library would buffer it.
func TestDisconnectedWriteIsNotBuffered(t *testing.T) {
	srv, err := local.StartNATS(t.Context(), local.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer srv.Stop()
	lost, back := make(chan struct{}, 8), make(chan struct{}, 8)
	js := connect(t, srv,
		natsgo.DisconnectErrHandler(func(*natsgo.Conn, error) { lost <- struct{}{} }),
		natsgo.ReconnectHandler(func(*natsgo.Conn) { back <- struct{}{} }))
	if err := nats.CreateBucket(t.Context(), js, nats.BucketConfig{Bucket: bucketName(t)}); err != nil {
		t.Fatal(err)
	}
	store := open(t, js)
	warmUp(t, store)
	srv.Shutdown()
	<-lost
	began := time.Now()
	if _, err := store.CompareAndSwap(t.Context(), "k", "", []byte("late")); !errors.Is(err, lock.ErrUnavailable) {
		t.Fatal("write while disconnected:", err)
	}
	if took := time.Since(began); took > 2*time.Second {
		t.Fatalf("a write that was not sent took %v", took)
	}
	if err := srv.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	<-back
	if _, err := store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Fatal("after reconnecting:", err)
	}
}

// hanging dials once and then hangs, like an unresponsive DNS server.
type hanging struct {
	first   chan struct{} // holds one token
	dialing chan struct{}
	release chan struct{}
	muted   *atomic.Bool // drops what the client writes
}

type mutable struct {
	net.Conn
	muted *atomic.Bool
}

func (c mutable) Write(b []byte) (int, error) {
	if c.muted.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (h hanging) Dial(network, address string) (net.Conn, error) {
	select {
	case <-h.first:
		conn, err := net.Dial(network, address)
		return mutable{conn, h.muted}, err
	case h.dialing <- struct{}{}:
	case <-h.release:
	}
	<-h.release
	return nil, errors.New("no response")
}

// nats.go holds its mutex while it reconnects, which blocks every call. A request
// must still return when its context is done, whether it began before or after.
func TestCancelDuringReconnect(t *testing.T) {
	srv, err := local.StartNATS(t.Context(), local.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = srv.Stop() })
	h := hanging{first: make(chan struct{}, 1), dialing: make(chan struct{}), release: make(chan struct{}), muted: new(atomic.Bool)}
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
	created := storetest.StartWait(t.Context(), store, "watched", "") // Close must end its consumer
	storetest.Eventually(t, "a subscription", func() bool { return js.Conn().NumSubscriptions() > 1 })
	storetest.Create(t, store, "watched")
	storetest.Must(t, storetest.Await(t, created))
	h.muted.Store(true)
	inFlight, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	sent, results := js.Conn().Stats().OutMsgs, make(chan error, 2)
	go func() { _, err := store.Get(inFlight, "a"); results <- err }()
	go func() { _, err := store.CompareAndSwap(inFlight, "a", "", []byte("v")); results <- err }()
	storetest.Eventually(t, "both requests are sent", func() bool { return js.Conn().Stats().OutMsgs >= sent+2 })
	srv.Shutdown()
	<-h.dialing
	giveUp()
	for range cap(results) {
		select {
		case err := <-results:
			if !errors.Is(err, context.Canceled) || lock.Definite(err) {
				t.Errorf("a request in flight: got %v", err)
			}
		case <-time.After(storetest.Timeout):
			t.Fatal("a request in flight did not return")
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := store.Get(ctx, "a"); !errors.Is(err, lock.ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	storetest.CancelEnds(t, map[string]func(context.Context) error{"Open": func(ctx context.Context) error {
		_, err := nats.Open(ctx, js, nats.Config{Bucket: "locks"})
		return err
	}})
	storetest.Returns(t, "Close", store.Close)
}
