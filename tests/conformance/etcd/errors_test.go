package etcd_test

import (
	"errors"
	"strconv"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

func TestALostReplyIsIndefiniteAndTheWriteSentOnce(t *testing.T) {
	beside, client, prefix := fresh(t)
	proxy := storetest.Proxy(t, shared.Address())
	store := open(t, connect(t, shared, proxy.Addr()), prefix)
	revision, writes := storetest.Create(t, store, "k"), int64(1)
	// HTTP/2 has frames of its own. If one of them is taken for the reply, either nothing is lost or the write is, too.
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
		if !applied(t, beside, value) {
			continue
		}
		if answer, err := client.Get(t.Context(), prefix+"k"); err != nil || answer.Kvs[0].Version != writes+1 {
			t.Errorf("want version %d: %v, %v", writes+1, answer, err)
		}
		return
	}
	t.Fatal("no write was applied without a reply")
}

// applied reports whether a write that may be on its way arrives.
func applied(t *testing.T, store lock.Store, value string) bool {
	for range 50 {
		if record, err := store.Get(t.Context(), "k"); err == nil && string(record.Value) == value {
			return true
		}
		time.Sleep(10 * time.Millisecond)
	}
	return false
}

func TestNobodyThereIsDefinite(t *testing.T) {
	_, _, prefix := fresh(t)
	proxy := storetest.Proxy(t, shared.Address())
	store := open(t, connect(t, shared, proxy.Addr()), prefix)
	proxy.RefuseDials()
	proxy.ResetAll()
	storetest.Eventually(t, "a refused connection", func() bool {
		_, err := store.CompareAndSwap(t.Context(), "k", "", nil)
		if err == nil {
			t.Fatal("it was written")
		}
		return errors.Is(err, lock.ErrUnavailable)
	})
}

func TestWhoMayNotWriteIsRefused(t *testing.T) {
	srv := start(t)
	admin := connect(t, srv, "")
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
	stranger := open(t, admin, "")
	t.Setenv("ETCDCTL_USER", "ann:a:b")
	reader := open(t, connect(t, srv, ""), "")
	if _, err := reader.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Errorf("who may read: %v", err)
	}
	_, strangerErr := stranger.CompareAndSwap(t.Context(), "k", "", nil)
	_, readerErr := reader.CompareAndSwap(t.Context(), "k", "", nil)
	for _, err := range []error{strangerErr, readerErr} {
		if !errors.Is(err, lock.ErrRefused) {
			t.Error(err)
		}
	}
}
