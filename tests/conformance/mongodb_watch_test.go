//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// watchingMongoDB opens a store that has change streams, or skips the test.
func watchingMongoDB(t testing.TB, collection *mongo.Collection) *mongodb.Store {
	t.Helper()
	store := openMongoDB(t, collection, mongodb.Config{})
	if !store.Capabilities().Watch {
		t.Skip("the server of LOCKPROOF_MONGODB_URL has no change streams")
	}
	return store
}

// countingMongoDB returns a client and a count of its commands with the given name.
func countingMongoDB(t testing.TB, srv *container.Server, name string) (*mongo.Client, *atomic.Int64) {
	t.Helper()
	var n atomic.Int64
	client, err := mongo.Connect(options.Client().ApplyURI(srv.URL()).SetMonitor(&event.CommandMonitor{
		Started: func(_ context.Context, e *event.CommandStartedEvent) {
			if e.CommandName == name {
				n.Add(1)
			}
		},
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Disconnect(context.Background()) })
	return client, &n
}

func TestMongoDBWaitsShareOneChangeStream(t *testing.T) {
	connectMongoDB(t, "") // or skip
	client, opened := countingMongoDB(t, shared(t, "mongodb"), "aggregate")
	store := watchingMongoDB(t, freshCollection(t, client))
	probe := opened.Load()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var waits []<-chan error
	for i := range 20 {
		waits = append(waits, storetest.StartWait(ctx, store, "k"+strconv.Itoa(i%5), ""))
	}
	for i := range 4 {
		storetest.Create(t, store, "k"+strconv.Itoa(i))
	}
	for i, done := range waits {
		if i%5 == 4 {
			continue
		}
		if err := storetest.Await(t, done); err != nil {
			t.Errorf("wait %d: %v", i, err)
		}
	}
	cancel()
	for i := 4; i < len(waits); i += 5 {
		if err := storetest.Await(t, waits[i]); !errors.Is(err, context.Canceled) {
			t.Errorf("wait %d, canceled: %v", i, err)
		}
	}
	if n := opened.Load() - probe; n != 1 {
		t.Errorf("%d change streams were opened for 20 waits", n)
	}
}

func TestMongoDBCloseEndsWaits(t *testing.T) {
	connectMongoDB(t, "") // or skip
	client, getMores := countingMongoDB(t, shared(t, "mongodb"), "getMore")
	store := watchingMongoDB(t, freshCollection(t, client))
	done := storetest.StartWait(t.Context(), store, "k", "")
	storetest.Eventually(t, "a change stream", func() bool { return getMores.Load() > 0 })
	storetest.CloseEndsWaits(t, store, done)
}

// A manual update wakes waiters, whether or not its event has the document.
func TestMongoDBWaitSeesForeignWrites(t *testing.T) {
	collection := freshCollection(t, connectMongoDB(t, ""))
	store := watchingMongoDB(t, collection)
	for i, update := range []bson.D{
		{{Key: "$set", Value: bson.D{{Key: "note", Value: "hello"}}}, {Key: "$unset", Value: bson.D{{Key: "revision", Value: 1}}}},
		{{Key: "$unset", Value: bson.D{{Key: "value", Value: 1}}}},
	} {
		key := fmt.Sprint("k", i)
		revision := storetest.Create(t, store, key)
		done := storetest.StartWait(t.Context(), store, key, revision)
		if _, err := collection.UpdateByID(t.Context(), key, update); err != nil {
			t.Fatal(err)
		}
		if err := storetest.Await(t, done); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("update %d: %v", i, err)
		}
	}
}

// A wait either survives a restart or fails. It never misses a later change.
func TestMongoDBWaitMissesNothingAfterRestart(t *testing.T) {
	slow.Test(t)
	srv, err := container.Start(t.Context(), "mongodb")
	require.Server(t, "mongodb", err)
	storetest.StopOnCleanup(t, srv.Stop)
	if srv.Local() == nil {
		t.Skip("cannot restart an external server")
	}
	client, getMores := countingMongoDB(t, srv, "getMore")
	store := watchingMongoDB(t, freshCollection(t, client))
	revision := storetest.Create(t, store, "k")
	for range 3 {
		before := getMores.Load()
		done := storetest.StartWait(t.Context(), store, "k", revision)
		storetest.Eventually(t, "a change stream", func() bool { return getMores.Load() > before })
		if err := errors.Join(srv.Local().Shutdown(), srv.Local().Start(t.Context())); err != nil {
			t.Fatal(err)
		}
		storetest.Eventually(t, "the record as it was", func() bool {
			record, err := store.Get(t.Context(), "k")
			return err == nil && record.Revision == revision
		})
		ended := false
		storetest.Eventually(t, "the end of a wait", func() bool {
			if next, err := store.CompareAndSwap(t.Context(), "k", revision, []byte("v")); err == nil {
				revision = next
			}
			select {
			case err := <-done:
				if ended = true; err != nil && !errors.Is(err, lock.ErrUnavailable) {
					t.Errorf("a wait during a restart: %v", err)
				}
			default:
			}
			return ended
		})
	}
}

// A connection that is blackholed rather than closed must be detected.
func TestMongoDBWaitFailsOnPartition(t *testing.T) {
	collection := freshCollection(t, connectMongoDB(t, ""))
	direct := watchingMongoDB(t, collection)
	proxy := storetest.Proxy(t, shared(t, "mongodb").Address())
	store := watchingMongoDB(t, onClient(connectMongoDB(t, proxy.Addr()), collection))
	revision := storetest.Create(t, direct, "k")
	done := storetest.StartWait(t.Context(), store, "k", revision)
	other, err := store.CompareAndSwap(t.Context(), "other", "", nil) // the proxy works
	if err != nil {
		t.Fatal(err)
	}
	proxy.Partition(live.Requests, live.Replies)
	if _, err := direct.CompareAndSwap(t.Context(), "k", revision, nil); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Await(t, done); !errors.Is(err, lock.ErrUnavailable) {
		t.Errorf("a wait on a silent connection: %v", err)
	}
	proxy.Heal(live.Requests, live.Replies)
	storetest.Eventually(t, "a wait that works again", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), storetest.Timeout/3)
		defer cancel()
		record, err := store.Wait(ctx, "k", revision)
		return err == nil && record.Revision != revision && record.Revision != other
	})
}

func TestMongoDBWaitsPollWithoutChangeStreams(t *testing.T) {
	store := openMongoDB(t, freshCollection(t, connectMongoDB(t, "")), mongodb.Config{NoWatch: true})
	if store.Capabilities().Watch {
		t.Error("the store declares Watch")
	}
	revision := storetest.Create(t, store, "k")
	done := storetest.StartWait(t.Context(), store, "k", revision)
	if err := store.Delete(t.Context(), "k", revision); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Await(t, done); !errors.Is(err, lock.ErrNotFound) {
		t.Error(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	done = storetest.StartWait(ctx, store, "k", "")
	cause := errors.New("enough")
	cancel(cause)
	if err := storetest.Await(t, done); !errors.Is(err, cause) {
		t.Error(err)
	}
}
