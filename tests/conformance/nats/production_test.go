package nats_test

import (
	"log/slog"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// opening creates a bucket and returns a function for storetest.WantWarnings.
func opening(t *testing.T, js jetstream.JetStream, config nats.BucketConfig) func(*slog.Logger) {
	t.Helper()
	storetest.Must(t, nats.CreateBucket(t.Context(), js, config))
	return func(l *slog.Logger) {
		store, err := nats.Open(t.Context(), js, nats.Config{Bucket: config.Bucket, Logger: l})
		storetest.Must(t, err)
		store.Close()
	}
}

func TestOpenWarnsOfMemoryStorage(t *testing.T) {
	for storage, want := range map[jetstream.StorageType][]string{jetstream.FileStorage: nil, jetstream.MemoryStorage: {"file storage"}} {
		t.Run(storage.String(), func(t *testing.T) {
			storetest.WantWarnings(t, opening(t, connect(t, shared), nats.BucketConfig{Bucket: bucketName(t), Storage: storage}), want...)
		})
	}
}

func TestOpenWarnsOfOneReplicaInCluster(t *testing.T) {
	slow.Test(t)
	c, _ := cluster(t)
	conn, err := natsgo.Connect(c.URLs()[0])
	storetest.Must(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	storetest.Must(t, err)
	storetest.WantWarnings(t, opening(t, js, nats.BucketConfig{Bucket: "replicated", Replicas: 3}))
	storetest.WantWarnings(t, opening(t, js, nats.BucketConfig{Bucket: "single"}), "KV_single --replicas 3")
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
