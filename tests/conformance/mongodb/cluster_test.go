package mongodb_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/testbed/require"
	"github.com/lockproof/lockproof/testbed/servers"
	"github.com/lockproof/lockproof/tests/conformance/storetest"
)

// cluster starts a replica set of three, with a collection.
func cluster(t *testing.T) (*servers.MongoDBCluster, *mongo.Collection) {
	t.Helper()
	slow.Test(t)
	c, err := servers.StartMongoDBCluster(t.Context(), 3)
	require.Server(t, "mongodb", err)
	t.Cleanup(func() {
		if err := c.Stop(); err != nil {
			t.Error(err)
		}
	})
	collection := clusterClient(t, c).Database("d").Collection("locks")
	if err := mongodb.CreateCollection(t.Context(), collection.Database(), mongodb.CollectionConfig{Name: "locks"}); err != nil {
		t.Fatal(err)
	}
	return c, collection
}

func clusterClient(t *testing.T, c *servers.MongoDBCluster) *mongo.Client {
	t.Helper()
	client, closeAll, err := c.Connect("")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(closeAll)
	return client
}

// writer counts up in a record of its own, and remembers what was acknowledged.
type writer struct {
	store    lock.Store
	key      string
	revision lock.Revision
	count    int // acknowledged
	maybe    int // the greatest that was sent
}

func (w *writer) write(ctx context.Context) error {
	w.maybe++
	next, err := w.store.CompareAndSwap(ctx, w.key, w.revision, []byte(fmt.Sprint(w.maybe)))
	if err == nil {
		w.revision, w.count = next, w.maybe
		return nil
	}
	// Only this writer writes here. So it reads whether the write was applied.
	record, readErr := w.store.Get(ctx, w.key)
	if errors.Is(readErr, lock.ErrNotFound) && w.revision == "" {
		return err
	}
	if readErr != nil {
		w.maybe-- // the next try may meet it
		return errors.Join(err, readErr)
	}
	var found int
	if _, err := fmt.Sscan(string(record.Value), &found); err != nil {
		return err
	}
	if found < w.count {
		return fmt.Errorf("%w: %d was acknowledged, and now it is %d", errForgotten, w.count, found)
	}
	w.revision, w.count = record.Revision, found
	return err
}

var errForgotten = errors.New("an acknowledged write is gone")

// What was acknowledged outlives the primary, whether that is killed or cut off from the
// others, and what a read has found is not undone.
func TestAcknowledgedWritesOutliveThePrimary(t *testing.T) {
	c, collection := cluster(t)
	for name, fail := range map[string]func(context.Context) (func() error, error){"killed": c.KillPrimary, "cut off": c.IsolatePrimary} {
		ctx, cancel := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		var all []*writer
		progress := make(chan struct{}, 1)
		for i := range 4 {
			w := &writer{store: open(t, at(clusterClient(t, c), collection), mongodb.Config{}), key: fmt.Sprint(name, i)}
			all = append(all, w)
			writers.Go(func() {
				for ctx.Err() == nil {
					call, cancel := context.WithTimeout(ctx, time.Second)
					err := w.write(call)
					cancel()
					if errors.Is(err, errForgotten) {
						t.Errorf("the primary was %s: %v", name, err)
						return
					}
					if err == nil {
						select {
						case progress <- struct{}{}:
						default:
						}
					}
				}
			})
		}
		writes := func(n int) {
			for range n {
				select {
				case <-progress:
				case <-time.After(storetest.Patience):
					t.Fatalf("no write succeeds after the primary was %s", name)
				}
			}
		}
		writes(20)
		restore, err := fail(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		writes(20)
		if err := restore(); err != nil {
			t.Fatal(err)
		}
		writes(20)
		cancel()
		writers.Wait()
		for _, w := range all {
			record, err := w.store.Get(t.Context(), w.key)
			var found int
			_, _ = fmt.Sscan(string(record.Value), &found)
			if err != nil || found < w.count {
				t.Errorf("the primary was %s: %d was acknowledged, and there is %d, %v", name, w.count, found, err)
			}
		}
	}
}

// A primary that was deposed and does not know it has an answer, but not a linearizable one.
func TestADeposedPrimaryDoesNotAnswerFromThePast(t *testing.T) {
	c, collection := cluster(t)
	store := open(t, collection, mongodb.Config{})
	revision := storetest.Create(t, store, "k")
	client, closeAll, err := c.ConnectToPrimary(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(closeAll)
	deposed := open(t, at(client, collection), mongodb.Config{NoWatch: true})
	if r, err := deposed.Get(t.Context(), "k"); err != nil || r.Revision != revision {
		t.Fatalf("before it is deposed: %v, %v", r, err)
	}
	if _, err := c.IsolatePrimary(t.Context()); err != nil {
		t.Fatal(err)
	}
	storetest.Eventually(t, "a write by the next primary", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := store.CompareAndSwap(ctx, "k", revision, []byte("new")); err == nil {
			return true
		}
		r, err := store.Get(ctx, "k")
		return err == nil && r.Revision != revision
	})
	majority := at(client, collection).Clone(options.Collection().SetReadConcern(readconcern.Majority()))
	if old := one(t, majority, "k"); old.Lookup("revision").StringValue() != string(revision) {
		t.Errorf("the deposed primary knows of the write, so that this shows nothing: %v", old)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if r, err := deposed.Get(ctx, "k"); err == nil {
		t.Errorf("it answered with %q", r.Value)
	}
}
