package nats_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func TestLeasesOutlastKilledLeaders(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	servers := startCluster(t, "", "", "")
	js := dial(t, servers["n0"].address)
	create(t, js, 0)
	// The renewals are spread over their interval, so one is about to be due at each kill. So are the
	// clients over the servers, so some lose their connection too.
	const holders = 9
	var leases []*lock.Lease
	next := time.Tick(lock.Config{}.WithDefaults().RenewEvery / holders)
	for i := range holders {
		store := open(t, dial(t, servers[fmt.Sprint("n", i%len(servers))].address))
		leases = append(leases, hold(t, storetest.Client(t, store, "holder", lock.Config{}), fmt.Sprint("job-", i)))
		<-next
	}
	for kill := range 5 {
		leader := servers[settled(t, js, bucketName(t)).Cluster.Leader]
		leader.kill()
		// A renewal that was sent after the kill makes a lease outlast one that began at the kill.
		latest := lock.SystemRuntime{}.Now() + lock.Config{}.WithDefaults().TTL
		storetest.Eventually(t, "every lease is renewed", func() bool {
			return !slices.ContainsFunc(leases, func(l *lock.Lease) bool {
				if !l.Valid() {
					t.Fatalf("kill %d: %v", kill+1, context.Cause(l.Context()))
				}
				return l.ValidUntil() <= latest
			})
		})
		leader.start(t)
	}
}

// The bucket's leader is replaced by a server with an empty disk while a lock is held.
func TestServerReturnsWithEmptyDisk(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	for name, replicas := range map[string]int{"default": 0, "two": 2} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, js := embeddedCluster(t)
			a := storetest.Client(t, create(t, js, replicas), "a", lock.Config{})
			use(t, a, "job", 5)
			held := hold(t, a, "job")
			leader := settled(t, js, bucketName(t)).Cluster.Leader
			storetest.Must(t, c.EraseServer(leader))
			storetest.Must(t, c.StartServer(t.Context(), leader))
			settled(t, js, bucketName(t))

			b := storetest.Client(t, open(t, dial(t, c.URL())), "b", lock.Config{})
			if second, err := b.TryAcquire(t.Context(), "job"); err == nil {
				t.Fatalf("token %d was granted beside token %d", second.Token(), held.Token())
			} else if !errors.Is(err, lock.ErrHeld) {
				t.Fatal(err)
			}
			storetest.Must(t, held.Release(t.Context()))
			if token := use(t, b, "job", 1); token != held.Token()+1 {
				t.Errorf("token %d came after %d", token, held.Token())
			}
		})
	}
}

// A server that has lost writes gives out their sequences again. A ttl later, a client that
// remembers one of them must not take it for its own.
func TestServerReturnsWithOlderData(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	data, backup := filepath.Join(t.TempDir(), "data"), filepath.Join(t.TempDir(), "backup")
	srv, err := local.StartNATS(t.Context(), local.NATSConfig{StoreDir: data})
	storetest.Must(t, err)
	storetest.StopOnCleanup(t, srv.Stop)
	store := create(t, dial(t, srv.URL()), 0)
	revision := func() (r lock.Revision) {
		retry(t, func(ctx context.Context) error {
			record, err := store.Get(ctx, "job")
			r = record.Revision
			return err
		})
		return r
	}
	whileDown := func(change func() error) {
		srv.Shutdown()
		storetest.Must(t, change())
		storetest.Must(t, srv.Start(t.Context()))
		revision()
	}
	const ttl = 3 * time.Second // only this test's wait depends on it
	a := storetest.Client(t, store, "a", lock.Config{TTL: ttl})
	use(t, a, "job", 1)
	whileDown(func() error { return os.CopyFS(backup, os.DirFS(data)) })
	use(t, a, "job", 1)
	remembered, forgotten := revision(), time.After(ttl)
	whileDown(func() error { return errors.Join(os.RemoveAll(data), os.Rename(backup, data)) })
	<-forgotten

	held := hold(t, storetest.Client(t, store, "b", lock.Config{}), "job", lock.WithManualRenewal())
	storetest.Eventually(t, "the sequence is given out again", func() bool {
		storetest.Must(t, held.Renew(t.Context()))
		return revision() == remembered
	})
	if second, err := a.TryAcquire(t.Context(), "job"); err == nil {
		t.Fatalf("token %d was granted beside token %d", second.Token(), held.Token())
	}
	storetest.Must(t, held.Renew(t.Context()))
}

func TestDeletedRecordGivesNoOldToken(t *testing.T) {
	store, js := fresh(t, shared)
	c := storetest.Client(t, store, "a", lock.Config{})
	last := use(t, c, "job", 5)
	kv, err := js.KeyValue(t.Context(), bucketName(t))
	storetest.Must(t, err)
	storetest.Must(t, kv.Delete(t.Context(), "job"))
	if token := use(t, c, "job", 1); token <= last {
		t.Errorf("token %d came after %d", token, last)
	}
}
