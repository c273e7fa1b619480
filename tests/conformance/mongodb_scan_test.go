//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// A reply holds 16 MiB, so this directory takes a cursor.
func TestMongoDBScanOfSeveralReplies(t *testing.T) {
	const keys, size = 3, 6 << 20
	store, collection := freshMongoDB(t)
	patient, stop := context.WithTimeout(t.Context(), storetest.Timeout) // the store's own limit suits small records
	defer stop()
	for i := range keys {
		_, err := store.CompareAndSwap(patient, fmt.Sprint("dir/", i), "", make([]byte, size))
		storetest.Must(t, err)
	}
	if records, err := store.Scan(patient, "dir/"); err != nil || len(records) != keys {
		t.Errorf("got %d records, %v; want %d", len(records), err, keys)
	}

	// The server hangs, and the caller gives up, while the cursor is open.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	srv := shared(t, "mongodb")
	proxy := storetest.Proxy(t, srv.Address())
	hang := &event.CommandMonitor{Started: func(_ context.Context, e *event.CommandStartedEvent) {
		if e.CommandName == "getMore" {
			proxy.Hold()
			cancel()
		}
	}}
	client, closeClient, err := connect.MongoDB(srv.Endpoint(proxy.Addr(), 0), options.Client().SetMonitor(hang))
	storetest.Must(t, err)
	t.Cleanup(closeClient)
	hanging := openMongoDB(t, onClient(client, collection), mongodb.Config{NoWatch: true})
	done := make(chan error, 1)
	go func() {
		_, err := hanging.Scan(ctx, "dir/")
		done <- err
	}()
	if err := storetest.Await(t, done); !errors.Is(err, context.Canceled) {
		t.Error("a canceled scan:", err)
	}
}

func TestMongoDBScanRefusesForeignDocument(t *testing.T) {
	store, collection := freshMongoDB(t)
	_, err := collection.InsertOne(t.Context(), bson.D{{Key: "_id", Value: "dir/sub/theirs"}})
	storetest.Must(t, err)
	if _, err := store.Scan(t.Context(), "dir/sub/"); !errors.Is(err, lock.ErrRefused) {
		t.Error("its directory:", err)
	}
	if _, err := store.Scan(t.Context(), "dir/"); err != nil {
		t.Error("the directory above:", err)
	}
}
