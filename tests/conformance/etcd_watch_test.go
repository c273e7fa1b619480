//go:build sdk

package conformance_test

import (
	"bufio"
	"context"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// etcdWatchers returns the number of watches on a server.
func etcdWatchers(t *testing.T, srv *container.Server) int {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+srv.Address()+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	defer http.DefaultClient.CloseIdleConnections()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if n, found := strings.CutPrefix(lines.Text(), "etcd_debugging_mvcc_watcher_total "); found {
			got, err := strconv.Atoi(n)
			if err != nil {
				t.Fatal(err)
			}
			return got
		}
	}
	t.Fatal("the server has no metric for its watches")
	return 0
}

func TestEtcdWaitsShareOneWatchPerKey(t *testing.T) {
	srv := startEtcd(t)
	store := openEtcd(t, connectEtcd(t, srv, ""), "")
	var waits []<-chan error
	for i := range 20 {
		waits = append(waits, storetest.StartWait(t.Context(), store, "k"+strconv.Itoa(i%5), ""))
	}
	storetest.Eventually(t, "a watch for each key", func() bool { return etcdWatchers(t, srv) >= 5 })
	if n := etcdWatchers(t, srv); n != 5 {
		t.Errorf("%d watches for 20 waits for 5 keys", n)
	}
	for i := range 5 {
		storetest.Create(t, store, "k"+strconv.Itoa(i))
	}
	for i, done := range waits {
		if err := storetest.Await(t, done); err != nil {
			t.Errorf("wait %d: %v", i, err)
		}
	}
	storetest.CloseEndsWaits(t, store, storetest.StartWait(t.Context(), store, "other", ""))
	storetest.Eventually(t, "no watch", func() bool { return etcdWatchers(t, srv) == 0 })
}

func TestEtcdWaitsOnManyKeys(t *testing.T) {
	srv := startEtcd(t)
	store := openEtcd(t, connectEtcd(t, srv, ""), "")
	waits := make([]<-chan error, 100)
	for i := range waits {
		waits[i] = storetest.StartWait(t.Context(), store, "k"+strconv.Itoa(i), "")
	}
	storetest.Eventually(t, "the watches", func() bool { return etcdWatchers(t, srv) == 65 })
	for i, done := range waits {
		storetest.Create(t, store, "k"+strconv.Itoa(i))
		if err := storetest.Await(t, done); err != nil {
			t.Errorf("wait %d: %v", i, err)
		}
	}
}

// Changes made while the connection was broken are delivered afterward.
func TestEtcdWaitSurvivesConnectionReset(t *testing.T) {
	direct, _, prefix := freshEtcd(t)
	proxy := storetest.Proxy(t, shared(t, "etcd").Address())
	store := openEtcd(t, connectEtcd(t, shared(t, "etcd"), proxy.Addr()), prefix)
	revision := storetest.Create(t, direct, "k")
	before := etcdWatchers(t, shared(t, "etcd"))
	done := storetest.StartWait(t.Context(), store, "k", revision)
	storetest.Eventually(t, "a watch", func() bool { return etcdWatchers(t, shared(t, "etcd")) > before })
	proxy.ResetAll()
	if _, err := direct.CompareAndSwap(t.Context(), "k", revision, []byte("meanwhile")); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Await(t, done); err != nil {
		t.Error(err)
	}
}

func TestEtcdWaitFailsOnPartition(t *testing.T) {
	direct, _, prefix := freshEtcd(t)
	proxy := storetest.Proxy(t, shared(t, "etcd").Address())
	store := openEtcd(t, connectEtcd(t, shared(t, "etcd"), proxy.Addr()), prefix)
	revision := storetest.Create(t, direct, "k")
	before := etcdWatchers(t, shared(t, "etcd"))
	done := storetest.StartWait(t.Context(), store, "k", revision)
	storetest.Eventually(t, "a watch", func() bool { return etcdWatchers(t, shared(t, "etcd")) > before })
	proxy.Partition(live.Requests, live.Replies)
	if err := storetest.Await(t, done); !errors.Is(err, lock.ErrUnavailable) {
		t.Error(err)
	}
	revision, err := direct.CompareAndSwap(t.Context(), "k", revision, nil)
	if err != nil {
		t.Fatal(err)
	}
	proxy.Heal(live.Requests, live.Replies)
	storetest.Eventually(t, "a wait that works again", func() bool {
		record, err := store.Wait(t.Context(), "k", "")
		return err == nil && record.Revision == revision
	})
}

// readTracker records that a read has returned.
type readTracker struct {
	clientv3.KV
	read atomic.Bool
}

func (r *readTracker) Get(ctx context.Context, key string, options ...clientv3.OpOption) (*clientv3.GetResponse, error) {
	defer r.read.Store(true)
	return r.KV.Get(ctx, key, options...)
}

// The watch would have to resume from a compacted revision.
func TestEtcdWaitFailsOnCompaction(t *testing.T) {
	direct, client, prefix := freshEtcd(t)
	proxy := storetest.Proxy(t, shared(t, "etcd").Address())
	proxied := connectEtcd(t, shared(t, "etcd"), proxy.Addr())
	store := openEtcd(t, proxied, prefix)
	kv := &readTracker{KV: proxied.KV}
	proxied.KV = kv
	revision := storetest.Create(t, direct, "k")
	done := storetest.StartWait(t.Context(), store, "k", revision)
	// The wait reads once its watch is open. A later read would find the new revision.
	storetest.Eventually(t, "the first read", kv.read.Load)
	proxy.RefuseDials()
	proxy.ResetAll()
	for range 3 {
		var err error
		if revision, err = direct.CompareAndSwap(t.Context(), "k", revision, nil); err != nil {
			t.Fatal(err)
		}
	}
	at, err := strconv.ParseInt(string(revision), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Compact(t.Context(), at); err != nil {
		t.Fatal(err)
	}
	if err := proxy.AllowDials(); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Await(t, done); !errors.Is(err, lock.ErrUnavailable) {
		t.Error(err)
	}
}
