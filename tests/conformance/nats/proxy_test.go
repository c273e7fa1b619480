package nats_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// This file tests the live world's proxy between a real client and a real
// server.

// natsRig is a real server with one client behind a proxy and one connected
// directly.
type natsRig struct {
	server     *local.NATS
	proxy      *live.Proxy
	proxied    jetstream.KeyValue
	direct     jetstream.KeyValue
	reconnects atomic.Int64
}

func newNATSRig(t *testing.T) *natsRig {
	t.Helper()
	server, err := local.StartNATS(t.Context(), local.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	storetest.StopOnCleanup(t, server.Stop)
	r := &natsRig{server: server, proxy: newProxy(t, strings.TrimPrefix(server.URL(), "nats://"))}
	direct, err := server.Connect("direct")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(direct.Close)
	proxied, err := nats.Connect("nats://"+r.proxy.Addr(),
		nats.MaxReconnects(-1), nats.ReconnectWait(10*time.Millisecond), nats.ReconnectJitter(0, 0),
		nats.Timeout(time.Second),
		nats.ReconnectHandler(func(*nats.Conn) { r.reconnects.Add(1) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxied.Close)
	r.direct, r.proxied = r.bucket(t, direct), r.bucket(t, proxied)
	return r
}

func (r *natsRig) bucket(t *testing.T, conn *nats.Conn) jetstream.KeyValue {
	t.Helper()
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	kv, err := js.CreateOrUpdateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "b"})
	if err != nil {
		t.Fatal(err)
	}
	return kv
}

// put writes through the proxy with the given timeout.
func (r *natsRig) put(t *testing.T, key string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	_, err := r.proxied.Put(ctx, key, []byte("v"))
	return err
}

// has reports whether the server has key, bypassing the proxy.
func (r *natsRig) has(t *testing.T, key string) bool {
	t.Helper()
	_, err := r.direct.Get(t.Context(), key)
	if err != nil && !errors.Is(err, jetstream.ErrKeyNotFound) {
		t.Fatal(err)
	}
	return err == nil
}

// awaitRecovery waits until the client behind the proxy can write again.
func (r *natsRig) awaitRecovery(t *testing.T, key string) {
	t.Helper()
	storetest.Eventually(t, "the client works again", func() bool { return r.put(t, key, time.Second) == nil })
	if !r.has(t, key) {
		t.Errorf("%s was acknowledged and is not there", key)
	}
}

func TestProxyLatency(t *testing.T) {
	r := newNATSRig(t)
	const latency = 30 * time.Millisecond
	r.proxy.AddLatency(live.Requests, latency)
	r.proxy.AddLatency(live.Replies, latency)
	begun := time.Now()
	if err := r.put(t, "k", storetest.Timeout); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(begun); took < 2*latency {
		t.Errorf("a round trip took %s with a latency of %s each way", took, latency)
	}
	if _, err := r.proxied.Get(t.Context(), "k"); err != nil {
		t.Error(err)
	}
}

func TestProxyRequestPartition(t *testing.T) {
	r := newNATSRig(t)
	r.proxy.Partition(live.Requests)
	if err := r.put(t, "lost", 200*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	r.proxy.Heal(live.Requests)
	r.awaitRecovery(t, "after")
	if r.has(t, "lost") {
		t.Error("a request that was cut was applied")
	}
	// The client calls its reconnect handler asynchronously.
	storetest.Eventually(t, "it has reconnected", func() bool { return r.reconnects.Load() > 0 })
}

func TestProxyReplyPartition(t *testing.T) {
	t.Parallel()
	r := newNATSRig(t)
	r.proxy.Partition(live.Replies)
	if err := r.put(t, "applied", 200*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	storetest.Eventually(t, "the write was applied", func() bool { return r.has(t, "applied") })
	r.proxy.Heal(live.Replies)
	r.awaitRecovery(t, "after")
}

func TestProxyHoldDelaysWrite(t *testing.T) {
	r := newNATSRig(t)
	r.proxy.Hold()
	if err := r.put(t, "late", 200*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	if r.has(t, "late") {
		t.Error("a request that is held was applied")
	}
	r.proxy.Release()
	storetest.Eventually(t, "the write lands after its caller gave up", func() bool { return r.has(t, "late") })
	r.awaitRecovery(t, "after")
	if r.reconnects.Load() != 0 || r.proxy.Counts().Reset != 0 {
		t.Errorf("a hold broke the connection: %d reconnects, %+v", r.reconnects.Load(), r.proxy.Counts())
	}
}

func TestProxyReconnectsAfterReset(t *testing.T) {
	t.Parallel()
	r := newNATSRig(t)
	r.proxy.ResetAll()
	r.awaitRecovery(t, "after")
	storetest.Eventually(t, "it has reconnected", func() bool { return r.reconnects.Load() > 0 })
}

func TestProxyTruncatedReply(t *testing.T) {
	r := newNATSRig(t)
	done := r.proxy.TruncateReplyAfter(5)
	if err := r.put(t, "applied", 200*time.Millisecond); err == nil {
		t.Error("acknowledged by a reply that was cut")
	}
	<-done
	if !r.has(t, "applied") {
		t.Error("the write whose reply was cut was not applied")
	}
	r.awaitRecovery(t, "after")
}

// A plan of network and server faults runs in real time and must leave everything
// healed.
func TestProxyFaultPlan(t *testing.T) {
	r := newNATSRig(t)
	plan := parse(t, `
		0ms   +400ms latency c0 2ms
		20ms  +60ms  jitter c0 2ms
		50ms  +50ms  partition c0
		120ms +50ms  hold c0
		180ms +50ms  store-restart store
		300ms +50ms  store-down store`)
	targets := live.Targets{
		Clients: []live.Client{{Proxies: []*live.Proxy{r.proxy}}},
		Server: &live.Server{
			Stop:  func() error { r.server.Shutdown(); return nil },
			Start: func() error { return r.server.Start(context.Background()) },
		},
	}
	writing, stop := context.WithCancel(t.Context())
	failed := make(chan int)
	go func() {
		failures := 0
		for writing.Err() == nil {
			if r.put(t, "k", 20*time.Millisecond) != nil {
				failures++
			}
		}
		failed <- failures
	}()
	var faults sync.WaitGroup
	for _, f := range plan {
		faults.Go(func() {
			time.Sleep(f.Start)
			end, err := targets.Inject(f, nil)
			if err == nil {
				time.Sleep(f.Duration)
				err = end()
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
	faults.Wait()
	stop()
	if failures := <-failed; failures == 0 {
		t.Error("no write failed")
	}
	if !r.proxy.Healthy() {
		t.Errorf("a network fault was not healed: %+v", r.proxy.Counts())
	}
	r.awaitRecovery(t, "after")
}

func newProxy(t *testing.T, upstream string) *live.Proxy {
	t.Helper()
	p, err := live.NewProxy(upstream, live.ProxyConfig{Name: "c0", Chooser: live.NewSyncChooser(sim.NewRandom(1))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

func parse(t *testing.T, text string) fault.Plan {
	t.Helper()
	p, err := fault.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return p
}
