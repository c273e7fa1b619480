//go:build sdk

package conformance_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/lockproof/lockproof/backends/etcd"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// openingEtcd returns a function for storetest.WantWarnings.
func openingEtcd(t *testing.T, client *clientv3.Client) func(*slog.Logger) {
	return func(l *slog.Logger) {
		store, err := etcd.Open(t.Context(), client, etcd.Config{Logger: l})
		storetest.Must(t, err)
		store.Close()
	}
}

// compactEtcd discards all history and returns its space to the file system.
func compactEtcd(t *testing.T, client *clientv3.Client) {
	t.Helper()
	resp, err := client.Get(t.Context(), "k")
	storetest.Must(t, err)
	_, err = client.Compact(t.Context(), resp.Header.Revision, clientv3.WithCompactPhysical())
	storetest.Must(t, err)
	_, err = client.Defragment(t.Context(), client.Endpoints()[0])
	storetest.Must(t, err)
}

func TestEtcdOpenWarnsOfMissingCompaction(t *testing.T) {
	client := connectEtcd(t, startEtcd(t), "")
	storetest.WantWarnings(t, openingEtcd(t, client))
	var all sync.WaitGroup
	for range 100 { // concurrent writes share an fsync
		all.Go(func() {
			for range 100 {
				if _, err := client.Put(t.Context(), "k", "v"); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	all.Wait()
	storetest.WantWarnings(t, openingEtcd(t, client), "--auto-compaction-retention")
	compactEtcd(t, client)
	storetest.WantWarnings(t, openingEtcd(t, client))
}

// The error and the warning name the remedy, and it works.
func TestEtcdHeartbeatsFillServerWithoutCompaction(t *testing.T) {
	client := connectEtcd(t, startEtcd(t, "--quota-backend-bytes", "262144"), "")
	locks := storetest.Client(t, openEtcd(t, client, ""), "holder", lock.Config{TTL: 10 * storetest.Timeout})
	lease, err := locks.Acquire(t.Context(), "job")
	for err == nil {
		// Renew retries while the server is full, so it needs a deadline.
		ctx, cancel := context.WithTimeout(t.Context(), storetest.Timeout/10)
		err = lease.Renew(ctx)
		cancel()
	}
	if !strings.Contains(err.Error(), "--auto-compaction-retention") {
		t.Error("the error does not name the remedy:", err)
	}
	storetest.WantWarnings(t, openingEtcd(t, client), "space quota")
	compactEtcd(t, client)
	_, err = client.AlarmDisarm(t.Context(), &clientv3.AlarmMember{})
	storetest.Must(t, err)
	storetest.WantWarnings(t, openingEtcd(t, client))
	storetest.Must(t, lease.Renew(t.Context()))
}

func TestEtcdOpenIgnoresFailedChecks(t *testing.T) {
	srv := startEtcd(t, "--bcrypt-cost", "4")
	anonymous := connectEtcd(t, srv, "")
	enableEtcdAuth(t, anonymous)
	storetest.WantWarnings(t, openingEtcd(t, anonymous))
	storetest.WantWarnings(t, openingEtcd(t, connectEtcd(t, srv, storetest.ClosedAddress(t))))
}

// enableEtcdAuth creates the user root with the password "secret".
func enableEtcdAuth(t *testing.T, client *clientv3.Client) {
	t.Helper()
	_, err := client.UserAdd(t.Context(), "root", "secret")
	storetest.Must(t, err)
	_, err = client.UserGrantRole(t.Context(), "root", "root")
	storetest.Must(t, err)
	_, err = client.AuthEnable(t.Context())
	storetest.Must(t, err)
}

func TestEtcdLockSurvivesMaintenance(t *testing.T) {
	srv := startEtcd(t, "--bcrypt-cost", "4")
	survives := func(name string, event func(t *testing.T)) {
		t.Run(name, func(t *testing.T) {
			storetest.Survives(t, openEtcd(t, connectEtcd(t, srv, ""), ""), openEtcd(t, connectEtcd(t, srv, ""), ""), func() { event(t) })
		})
	}
	restart := func(t *testing.T) {
		srv.Local().Kill()
		storetest.Must(t, srv.Local().Start(t.Context()))
	}
	survives("restart", restart)
	enableEtcdAuth(t, connectEtcd(t, srv, ""))
	t.Setenv("ETCDCTL_USER", "root:secret")
	survives("compaction", func(t *testing.T) { compactEtcd(t, connectEtcd(t, srv, "")) })
	survives("new user", func(t *testing.T) {
		_, err := connectEtcd(t, srv, "").UserAdd(t.Context(), "ann", "secret")
		storetest.Must(t, err)
	})
	survives("restart with authentication", func(t *testing.T) {
		// Flush the database. Otherwise the server replays its log, which restores the clients' tokens.
		compactEtcd(t, connectEtcd(t, srv, ""))
		restart(t)
	})
}
