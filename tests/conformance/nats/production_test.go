package nats_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// opening returns a function for storetest.WantWarnings.
func opening(t *testing.T, js jetstream.JetStream, config nats.Config) func(*slog.Logger) {
	return func(l *slog.Logger) {
		config.Logger = l
		store, err := nats.Open(t.Context(), js, config)
		storetest.Must(t, err)
		store.Close()
	}
}

func TestSingleServerIsAccepted(t *testing.T) {
	_, js := fresh(t, shared)
	storetest.WantWarnings(t, opening(t, js, nats.Config{Bucket: bucketName(t)}))
}

// What counts is where the bucket is stored, and not where the client is connected.
func TestReplicasFollowTheServers(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	leafPort := reserve(t)
	hub := startCluster(t, "leafnodes { listen: "+leafPort+" }", "", "")
	remote := "leafnodes { remotes: [{url: nats://" + leafPort + "}] }\n"
	for name, c := range map[string]struct {
		server   *process
		domain   string
		replicas int
	}{
		"cluster":              {hub["n0"], "hub", 3},
		"leaf-of-cluster":      {startProcess(t, "relay", remote), "hub", 3},
		"leaf-with-own-stream": {startProcess(t, "edge", remote+jetStream(t, "domain: edge")), "edge", 1},
	} {
		js, err := jetstream.NewWithDomain(dial(t, c.server.address).Conn(), c.domain)
		storetest.Must(t, err)
		retry(t, func(ctx context.Context) error { return nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: name}) })
		if got := settled(t, js, name).Config.Replicas; got != c.replicas {
			t.Errorf("%s: %d replicas, want %d", name, got, c.replicas)
		}
		storetest.WantWarnings(t, opening(t, js, nats.Config{Bucket: name}))
		if c.replicas == 1 {
			continue
		}
		single := name + "-single"
		storetest.Must(t, nats.CreateBucket(t.Context(), js, nats.BucketConfig{Bucket: single, Replicas: 1}))
		remedy := "nats stream edit KV_" + single + " --replicas 3"
		_, err = nats.Open(t.Context(), js, nats.Config{Bucket: single})
		wantRefusal(t, err, remedy, "AllowUnsafe")
		wantRefusal(t, nats.CreateBucket(t.Context(), js, nats.BucketConfig{Bucket: single}), remedy)
		storetest.WantWarnings(t, opening(t, js, nats.Config{Bucket: single, AllowUnsafe: true}), remedy)
	}
}

// A cluster whose third server has not joined yet could make a bucket with one replica.
func TestCreateBucketNeedsThreeServers(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	js := dial(t, startCluster(t, "", "")["n0"].address)
	retry(t, func(ctx context.Context) error {
		return nats.CreateBucket(ctx, js, nats.BucketConfig{Bucket: "single", Replicas: 1})
	})
	err := nats.CreateBucket(t.Context(), js, nats.BucketConfig{Bucket: "locks"})
	if err == nil || !strings.Contains(err.Error(), "needs 3 servers") {
		t.Error(err)
	}
	if _, err := js.KeyValue(t.Context(), "locks"); !errors.Is(err, jetstream.ErrBucketNotFound) {
		t.Error("after the failure:", err)
	}
}

// The client library's own defaults would close the connection after two minutes without a server,
// and would ask a silent server only as often whether it is there.
func TestConnectHasDefaultsForLocks(t *testing.T) {
	o := dial(t, shared.URL()).Conn().Opts
	unnoticed := o.PingInterval * time.Duration(o.MaxPingsOut+1)
	if o.MaxReconnect >= 0 || o.ReconnectBufSize >= 0 || unnoticed > (lock.Config{}).WithDefaults().TTL/2 {
		t.Errorf("%d reconnects, a buffer of %d bytes, a dead server unnoticed for %v", o.MaxReconnect, o.ReconnectBufSize, unnoticed)
	}
}

func TestLockSurvivesRestart(t *testing.T) {
	slow.Test(t)
	srv, err := local.StartNATS(t.Context(), local.NATSConfig{})
	storetest.Must(t, err)
	storetest.StopOnCleanup(t, srv.Stop)
	a, _ := fresh(t, srv)
	storetest.Survives(t, a, open(t, connect(t, srv)), func() { storetest.Must(t, srv.Restart(t.Context())) })
}

// The user has only the documented permissions.
func TestContractWithMinimalPermissions(t *testing.T) {
	store, conn := openRestricted(t, "$KV.locks.>")
	storetest.Contract(t, store, nil)
	storetest.Must(t, conn.LastError()) // a permissions violation
}

func TestLockWithMinimalPermissions(t *testing.T) {
	store, conn := openRestricted(t, "$KV.locks.>")
	for _, config := range []lock.Config{{}, {Fair: true}} {
		storetest.Contend(t, config, func(int) lock.Store { return store })
	}
	storetest.Must(t, conn.LastError())
}

// A write to any other key would hang, because the server does not answer a forbidden publish.
func TestLockWithPermissionForOneKey(t *testing.T) {
	store, _ := openRestricted(t, "$KV.locks.report")
	storetest.WorksWithOneKey(t, store, "report")
}

// openRestricted opens the bucket "locks" as a user who may write only to the given subject.
func openRestricted(t *testing.T, keys string) (*nats.Store, *natsgo.Conn) {
	t.Helper()
	slow.Test(t)
	permissions := &server.Permissions{
		Publish: &server.SubjectPermission{Allow: []string{
			keys, "$JS.API.STREAM.INFO.KV_locks", "$JS.API.STREAM.MSG.GET.KV_locks", "$JS.API.DIRECT.GET.KV_locks",
			"$JS.API.CONSUMER.*.KV_locks.>",
		}},
		Subscribe: &server.SubjectPermission{Allow: []string{"_INBOX.>"}},
	}
	srv, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: t.TempDir(), NoSigs: true,
		Users: []*server.User{{Username: "admin", Password: "secret"}, {Username: "app", Password: "secret", Permissions: permissions}},
	})
	storetest.Must(t, err)
	srv.Start()
	t.Cleanup(func() { srv.Shutdown(); srv.WaitForShutdown() })
	if !srv.ReadyForConnections(storetest.Timeout) {
		t.Fatal("the server did not start")
	}
	as := func(user string) jetstream.JetStream {
		conn, err := natsgo.Connect(srv.ClientURL(), natsgo.UserInfo(user, "secret"))
		storetest.Must(t, err)
		t.Cleanup(conn.Close)
		js, err := jetstream.New(conn)
		storetest.Must(t, err)
		return js
	}
	storetest.Must(t, nats.CreateBucket(t.Context(), as("admin"), nats.BucketConfig{Bucket: "locks"}))
	js := as("app")
	store, err := nats.Open(t.Context(), js, nats.Config{Bucket: "locks"})
	storetest.Must(t, err)
	t.Cleanup(store.Close)
	return store, js.Conn()
}
