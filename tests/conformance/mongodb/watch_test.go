package mongodb_test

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
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/testbed/require"
	"github.com/lockproof/lockproof/testbed/servers"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

// watching opens a store that has change streams, or skips the test.
func watching(t testing.TB, collection *mongo.Collection) *mongodb.Store {
	t.Helper()
	store := open(t, collection, mongodb.Config{})
	if !store.Capabilities().Watch {
		t.Skip("the server of MONGODB_URI has no change streams")
	}
	return store
}

// counting is a client that counts the commands called name.
func counting(t testing.TB, srv *servers.MongoDB, name string) (*mongo.Client, *atomic.Int64) {
	t.Helper()
	var n atomic.Int64
	client, err := mongo.Connect(options.Client().ApplyURI(srv.URI()).SetMonitor(&event.CommandMonitor{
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

func TestWaitersShareOneChangeStream(t *testing.T) {
	connect(t, "") // or skip
	client, opened := counting(t, shared, "aggregate")
	store := watching(t, freshCollection(t, client))
	probe := opened.Load()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var waits []<-chan error
	for i := range 20 {
		waits = append(waits, storetest.Waiting(ctx, store, "k"+strconv.Itoa(i%5), ""))
	}
	for i := range 4 {
		storetest.Create(t, store, "k"+strconv.Itoa(i))
	}
	for i, done := range waits {
		if i%5 == 4 {
			continue
		}
		if err := storetest.Ends(t, done); err != nil {
			t.Errorf("wait %d: %v", i, err)
		}
	}
	cancel()
	for i := 4; i < len(waits); i += 5 {
		if err := storetest.Ends(t, waits[i]); !errors.Is(err, context.Canceled) {
			t.Errorf("wait %d, given up: %v", i, err)
		}
	}
	if n := opened.Load() - probe; n != 1 {
		t.Errorf("%d change streams were opened for 20 waits", n)
	}
}

func TestCloseEndsWaits(t *testing.T) {
	connect(t, "") // or skip
	client, asked := counting(t, shared, "getMore")
	store := watching(t, freshCollection(t, client))
	done := storetest.Waiting(t.Context(), store, "k", "")
	storetest.Eventually(t, "a change stream", func() bool { return asked.Load() > 0 })
	storetest.CloseEndsWaits(t, store, done)
}

// What somebody else does by hand wakes, whether the event shows it or not.
func TestForeignWritesWake(t *testing.T) {
	collection := freshCollection(t, connect(t, ""))
	store := watching(t, collection)
	for i, update := range []bson.D{
		{{Key: "$set", Value: bson.D{{Key: "note", Value: "hello"}}}, {Key: "$unset", Value: bson.D{{Key: "revision", Value: 1}}}},
		{{Key: "$unset", Value: bson.D{{Key: "value", Value: 1}}}},
	} {
		key := fmt.Sprint("k", i)
		revision := storetest.Create(t, store, key)
		done := storetest.Waiting(t.Context(), store, key, revision)
		if _, err := collection.UpdateByID(t.Context(), key, update); err != nil {
			t.Fatal(err)
		}
		if err := storetest.Ends(t, done); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("update %d: %v", i, err)
		}
	}
}

// Waits go on over a restart, or end; none sleeps through a change after it.
func TestNoWaitSleepsThroughARestart(t *testing.T) {
	slow.Test(t)
	srv, err := servers.StartMongoDB(t.Context())
	require.Server(t, "mongodb", err)
	t.Cleanup(func() {
		if err := srv.Stop(); err != nil {
			t.Error(err)
		}
	})
	if srv.Local() == nil {
		t.Skip("the server is not ours to restart")
	}
	client, asked := counting(t, srv, "getMore")
	store := watching(t, freshCollection(t, client))
	revision := storetest.Create(t, store, "k")
	for range 3 {
		before := asked.Load()
		done := storetest.Waiting(t.Context(), store, "k", revision)
		storetest.Eventually(t, "a change stream", func() bool { return asked.Load() > before })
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

// A connection on which nothing comes any more, and nothing breaks, is noticed.
func TestASilentConnectionEndsWaits(t *testing.T) {
	collection := freshCollection(t, connect(t, ""))
	beside := watching(t, collection)
	proxy := storetest.Proxy(t, shared.Address())
	store := watching(t, at(connect(t, proxy.Addr()), collection))
	revision := storetest.Create(t, beside, "k")
	done := storetest.Waiting(t.Context(), store, "k", revision)
	other, err := store.CompareAndSwap(t.Context(), "other", "", nil) // the way is open
	if err != nil {
		t.Fatal(err)
	}
	proxy.Partition(live.Requests, live.Replies)
	if _, err := beside.CompareAndSwap(t.Context(), "k", revision, nil); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Ends(t, done); !errors.Is(err, lock.ErrUnavailable) {
		t.Errorf("a wait on a silent connection: %v", err)
	}
	proxy.Heal(live.Requests, live.Replies)
	storetest.Eventually(t, "a wait that works again", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), storetest.Patience/3)
		defer cancel()
		record, err := store.Wait(ctx, "k", revision)
		return err == nil && record.Revision != revision && record.Revision != other
	})
}

func TestWaitsPollWithoutChangeStreams(t *testing.T) {
	store := open(t, freshCollection(t, connect(t, "")), mongodb.Config{NoWatch: true})
	if store.Capabilities().Watch {
		t.Error("it declares that it can watch")
	}
	revision := storetest.Create(t, store, "k")
	done := storetest.Waiting(t.Context(), store, "k", revision)
	if err := store.Delete(t.Context(), "k", revision); err != nil {
		t.Fatal(err)
	}
	if err := storetest.Ends(t, done); !errors.Is(err, lock.ErrNotFound) {
		t.Error(err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	done = storetest.Waiting(ctx, store, "k", "")
	enough := errors.New("enough")
	cancel(enough)
	if err := storetest.Ends(t, done); !errors.Is(err, enough) {
		t.Error(err)
	}
}
