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
	storetest.StopOnCleanup(t, c.Stop)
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

// writer increments its own record and tracks what was acknowledged.
type writer struct {
	store    lock.Store
	key      string
	revision lock.Revision
	count    int // acknowledged
	sent     int // the greatest value sent
}

func (w *writer) write(ctx context.Context) error {
	w.sent++
	next, err := w.store.CompareAndSwap(ctx, w.key, w.revision, []byte(fmt.Sprint(w.sent)))
	if err == nil {
		w.revision, w.count = next, w.sent
		return nil
	}
	// This is the only writer, so a read tells whether the write was applied.
	record, readErr := w.store.Get(ctx, w.key)
	if errors.Is(readErr, lock.ErrNotFound) && w.revision == "" {
		return err
	}
	if readErr != nil {
		w.sent-- // the next attempt may find it
		return errors.Join(err, readErr)
	}
	var found int
	if _, err := fmt.Sscan(string(record.Value), &found); err != nil {
		return err
	}
	if found < w.count {
		return fmt.Errorf("%w: %d was acknowledged, and now it is %d", errLostWrite, w.count, found)
	}
	w.revision, w.count = record.Revision, found
	return err
}

var errLostWrite = errors.New("an acknowledged write was lost")

// Acknowledged writes, and writes that a read has returned, survive when the
// primary is killed or partitioned.
func TestFailoverKeepsAcknowledgedWrites(t *testing.T) {
	c, collection := cluster(t)
	for name, fail := range map[string]func(context.Context) (func() error, error){"killed": c.KillPrimary, "partitioned": c.IsolatePrimary} {
		ctx, cancel := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		var all []*writer
		progress := make(chan struct{}, 1)
		for i := range 4 {
			w := &writer{store: open(t, onClient(clusterClient(t, c), collection), mongodb.Config{}), key: fmt.Sprint(name, i)}
			all = append(all, w)
			writers.Go(func() {
				for ctx.Err() == nil {
					call, cancel := context.WithTimeout(ctx, time.Second)
					err := w.write(call)
					cancel()
					if errors.Is(err, errLostWrite) {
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
				case <-time.After(storetest.Timeout):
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

// A deposed primary that does not know it yet can serve stale reads, but not
// linearizable ones.
func TestDeposedPrimaryServesNoStaleReads(t *testing.T) {
	c, collection := cluster(t)
	store := open(t, collection, mongodb.Config{})
	revision := storetest.Create(t, store, "k")
	client, closeAll, err := c.ConnectToPrimary(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(closeAll)
	deposed := open(t, onClient(client, collection), mongodb.Config{NoWatch: true})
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
	majority := onClient(client, collection).Clone(options.Collection().SetReadConcern(readconcern.Majority()))
	if old := findDocument(t, majority, "k"); old.Lookup("revision").StringValue() != string(revision) {
		t.Errorf("the deposed primary has the new write, so the test is vacuous: %v", old)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if r, err := deposed.Get(ctx, "k"); err == nil {
		t.Errorf("the deposed primary returned %q", r.Value)
	}
}
