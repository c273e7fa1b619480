//go:build sdk

package conformance_test

import (
	"errors"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func TestEtcdLostReplyIsIndefiniteAndNotRetried(t *testing.T) {
	direct, client, prefix := freshEtcd(t)
	proxy := storetest.Proxy(t, shared(t, "etcd").Address())
	store := openEtcd(t, connectEtcd(t, shared(t, "etcd"), proxy.Addr()), prefix)
	revision, writes := storetest.Create(t, store, "k"), int64(1)
	// If an HTTP/2 control frame is mistaken for the reply, either nothing is lost or
	// the write is lost too, so retry.
	for try := range 50 {
		value := strconv.Itoa(try)
		done := proxy.TruncateReplyAfter(0)
		next, err := store.CompareAndSwap(t.Context(), "k", revision, []byte(value))
		<-done
		if err == nil {
			revision, writes = next, writes+1
			continue
		}
		if lock.Definite(err) {
			t.Fatalf("a write whose reply was lost: %v", err)
		}
		if !etcdApplied(t, direct, value) {
			continue
		}
		if resp, err := client.Get(t.Context(), prefix+"k"); err != nil || resp.Kvs[0].Version != writes+1 {
			t.Errorf("want version %d: %v, %v", writes+1, resp, err)
		}
		return
	}
	t.Fatal("no write was applied without a reply")
}

// etcdApplied reports whether a write in doubt becomes visible.
func etcdApplied(t *testing.T, store lock.Store, value string) bool {
	for range 50 {
		if record, err := store.Get(t.Context(), "k"); err == nil && string(record.Value) == value {
			return true
		}
		time.Sleep(10 * time.Millisecond)
	}
	return false
}

func TestEtcdDialErrorIsDefinite(t *testing.T) {
	_, _, prefix := freshEtcd(t)
	proxy := storetest.Proxy(t, shared(t, "etcd").Address())
	store := openEtcd(t, connectEtcd(t, shared(t, "etcd"), proxy.Addr()), prefix)
	storetest.DialErrorIsDefinite(t, store, proxy)
}

func TestEtcdPermissionDeniedIsRefused(t *testing.T) {
	srv := startEtcd(t)
	admin := connectEtcd(t, srv, "")
	for _, step := range []func() error{
		func() error { _, err := admin.RoleAdd(t.Context(), "root"); return err },
		func() error { _, err := admin.UserAdd(t.Context(), "root", "secret"); return err },
		func() error { _, err := admin.UserGrantRole(t.Context(), "root", "root"); return err },
		func() error { _, err := admin.RoleAdd(t.Context(), "reader"); return err },
		func() error {
			_, err := admin.RoleGrantPermission(t.Context(), "reader", "lockproof/", clientv3.GetPrefixRangeEnd("lockproof/"), clientv3.PermissionType(clientv3.PermRead))
			return err
		},
		func() error { _, err := admin.UserAdd(t.Context(), "ann", "a:b"); return err },
		func() error { _, err := admin.UserGrantRole(t.Context(), "ann", "reader"); return err },
		func() error { _, err := admin.AuthEnable(t.Context()); return err },
	} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	anonymous := openEtcd(t, admin, "")
	t.Setenv("ETCDCTL_USER", "ann:a:b")
	reader := openEtcd(t, connectEtcd(t, srv, ""), "")
	if _, err := reader.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Errorf("read-only user: %v", err)
	}
	_, anonymousErr := anonymous.CompareAndSwap(t.Context(), "k", "", nil)
	_, readerErr := reader.CompareAndSwap(t.Context(), "k", "", nil)
	for _, err := range []error{anonymousErr, readerErr} {
		if !errors.Is(err, lock.ErrRefused) {
			t.Error(err)
		}
	}
}
