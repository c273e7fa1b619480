//go:build sdk

package conformance_test

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// startEtcd starts a private server, ignoring any that the environment names.
func startEtcd(t *testing.T, options ...string) *container.Server {
	t.Helper()
	slow.Test(t)
	t.Setenv("LOCKPROOF_ETCD_URL", "")
	process, err := local.Etcd.Start(t.Context(), options...)
	require.Server(t, "etcd", err)
	srv := container.Child("etcd", process)
	storetest.StopOnCleanup(t, srv.Stop)
	return srv
}

// connectEtcd returns a new client, which uses the address via if it is not empty.
func connectEtcd(t testing.TB, srv *container.Server, via string) *clientv3.Client {
	t.Helper()
	endpoint := srv.Endpoint(via, time.Second)
	endpoint.Temporary = false // tests log in through ETCDCTL_USER, as users of lockrun do
	client, err := connect.Etcd(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func openEtcd(t testing.TB, client *clientv3.Client, prefix string) *etcd.Store {
	t.Helper()
	store, err := etcd.Open(t.Context(), client, etcd.Config{Prefix: prefix})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	return store
}

// freshEtcd opens a store with a unique prefix and deletes its keys after the test.
func freshEtcd(t testing.TB) (store *etcd.Store, client *clientv3.Client, prefix string) {
	t.Helper()
	client, prefix = connectEtcd(t, shared(t, "etcd"), ""), "lockproof-test-"+rand.Text()[:10]+"/"
	t.Cleanup(func() {
		if _, err := client.Delete(context.WithoutCancel(t.Context()), prefix, clientv3.WithPrefix()); err != nil {
			t.Error(err)
		}
	})
	return openEtcd(t, client, prefix), client, prefix
}

func TestEtcdRecordsAreReadable(t *testing.T) {
	store, client, prefix := freshEtcd(t)
	if _, err := store.CompareAndSwap(t.Context(), "my report", "", []byte(`{"a":1}`)); err != nil {
		t.Fatal(err)
	}
	resp, err := client.Get(t.Context(), prefix+"my report")
	if err != nil || len(resp.Kvs) != 1 || string(resp.Kvs[0].Value) != `{"a":1}` {
		t.Errorf("%v, %v", resp, err)
	}
}

func TestEtcdInvalidArgumentsAreRefused(t *testing.T) {
	store, _, _ := freshEtcd(t)
	_, keyErr := store.CompareAndSwap(t.Context(), strings.Repeat("k", 4<<10+1), "", nil)
	_, valueErr := store.CompareAndSwap(t.Context(), "k", "", make([]byte, 1<<20+1))
	_, foreignErr := store.CompareAndSwap(t.Context(), "k", "x", nil)
	_, zeroErr := store.CompareAndSwap(t.Context(), "k", "0", nil) // means "no such key" to etcd
	for _, err := range []error{keyErr, valueErr, foreignErr, zeroErr, store.Delete(t.Context(), "k", "")} {
		if !errors.Is(err, lock.ErrRefused) {
			t.Error(err)
		}
	}
	storetest.Create(t, store, strings.Repeat("k", 4<<10))
	if _, err := store.CompareAndSwap(t.Context(), "k", "", make([]byte, 1<<20)); err != nil {
		t.Error(err)
	}
	if _, err := etcd.Open(t.Context(), nil, etcd.Config{}); !errors.Is(err, lock.ErrRefused) {
		t.Error(err)
	}
}
