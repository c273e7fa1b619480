//go:build sdk

package conformance_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// connectMongoDB returns a new client, which uses the address via if it is not empty.
func connectMongoDB(t testing.TB, via string) *mongo.Client {
	t.Helper()
	return connectToMongoDB(t, shared(t, "mongodb"), via)
}

func connectToMongoDB(t testing.TB, srv *container.Server, via string) *mongo.Client {
	t.Helper()
	client, closeAll, err := connect.MongoDB(srv.Endpoint(via, 0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(closeAll)
	return client
}

// freshDatabase returns a new database and drops it after the test.
func freshDatabase(t testing.TB, client *mongo.Client) *mongo.Database {
	t.Helper()
	database := client.Database("lockproof-" + rand.Text()[:10])
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), storetest.Timeout)
		defer cancel()
		if err := database.Drop(ctx); err != nil {
			t.Error(err)
		}
	})
	return database
}

// freshCollection creates a collection for the test.
func freshCollection(t testing.TB, client *mongo.Client) *mongo.Collection {
	t.Helper()
	database := freshDatabase(t, client)
	if err := mongodb.CreateCollection(t.Context(), database, mongodb.CollectionConfig{Name: "locks"}); err != nil {
		t.Fatal(err)
	}
	return database.Collection("locks")
}

// onClient returns the same collection on another client.
func onClient(client *mongo.Client, collection *mongo.Collection) *mongo.Collection {
	return client.Database(collection.Database().Name()).Collection(collection.Name())
}

func openMongoDB(t testing.TB, collection *mongo.Collection, config mongodb.Config) *mongodb.Store {
	t.Helper()
	store, err := mongodb.Open(t.Context(), collection, config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(store.Close)
	return store
}

// freshMongoDB creates a collection for the test and opens it.
func freshMongoDB(t testing.TB) (*mongodb.Store, *mongo.Collection) {
	t.Helper()
	collection := freshCollection(t, connectMongoDB(t, ""))
	return openMongoDB(t, collection, mongodb.Config{}), collection
}

// mongodbBehindProxy opens a store on the collection through a proxy. The connection is
// already established.
func mongodbBehindProxy(t *testing.T, collection *mongo.Collection) (*mongodb.Store, *live.Proxy) {
	t.Helper()
	p := storetest.Proxy(t, shared(t, "mongodb").Address())
	return openMongoDB(t, onClient(connectMongoDB(t, p.Addr()), collection), mongodb.Config{NoWatch: true}), p
}

func findDocument(t *testing.T, collection *mongo.Collection, key string) bson.Raw {
	t.Helper()
	document, err := collection.FindOne(t.Context(), bson.D{{Key: "_id", Value: key}}).Raw()
	if err != nil {
		t.Fatal(err)
	}
	return document
}

// A standalone server has neither change streams nor linearizable reads. It has the
// only copy, so local reads suffice.
func TestMongoDBContractOnStandaloneServer(t *testing.T) {
	slow.Test(t)
	process, err := local.StartMongod(t.Context())
	require.Server(t, "mongodb", err)
	srv := container.Child("mongodb", process)
	storetest.StopOnCleanup(t, srv.Stop)
	collection := freshCollection(t, connectToMongoDB(t, srv, ""))
	store := openMongoDB(t, collection, mongodb.Config{})
	if store.Capabilities().Watch {
		t.Error("the store declares Watch")
	}
	storetest.Contract(t, store, openMongoDB(t, onClient(connectToMongoDB(t, srv, ""), collection), mongodb.Config{}))
}

func TestMongoDBRecordsAreReadable(t *testing.T) {
	store, collection := freshMongoDB(t)
	first, err := store.CompareAndSwap(t.Context(), "my report", "", []byte(`{"a":1}`))
	if err != nil {
		t.Fatal(err)
	}
	document := findDocument(t, collection, "my report")
	if value, ok := document.Lookup("value").StringValueOK(); !ok || value != `{"a":1}` {
		t.Errorf("JSON is stored as %v", document)
	}
	if r, ok := document.Lookup("revision").StringValueOK(); !ok || r != string(first) {
		t.Errorf("revision %q is stored as %v", first, document)
	}
	if _, err := store.CompareAndSwap(t.Context(), "my report", first, []byte("\xff")); err != nil {
		t.Fatal(err)
	}
	if _, data, ok := findDocument(t, collection, "my report").Lookup("value").BinaryOK(); !ok || string(data) != "\xff" {
		t.Error("invalid UTF-8 is not stored as binary")
	}
}

func TestMongoDBDeleteDistinguishesMissingFromConflict(t *testing.T) {
	store, _ := freshMongoDB(t)
	ctx := t.Context()
	first, err := store.CompareAndSwap(ctx, "k", "", []byte("v"))
	if err != nil {
		t.Fatal(err)
	}
	second, err := store.CompareAndSwap(ctx, "k", first, []byte("w"))
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Delete(ctx, "k", first); !errors.Is(err, lock.ErrConflict) {
		t.Errorf("delete of an older revision: %v", err)
	}
	if err := store.Delete(ctx, "k", second); err != nil {
		t.Fatal(err)
	}
	if err := store.Delete(ctx, "k", second); !errors.Is(err, lock.ErrNotFound) || errors.Is(err, lock.ErrConflict) {
		t.Errorf("delete of a deleted document: %v", err)
	}
}

func TestMongoDBForeignDocumentsAreRefused(t *testing.T) {
	store, collection := freshMongoDB(t)
	good := "ABCDEFGHIJKLM-1-ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	for i, foreign := range []bson.D{
		{{Key: "owner", Value: "me"}},
		{{Key: "revision", Value: good}},
		{{Key: "revision", Value: 1}, {Key: "value", Value: "v"}},
		{{Key: "revision", Value: "1"}, {Key: "value", Value: "v"}},
		{{Key: "revision", Value: good}, {Key: "value", Value: 1}},
	} {
		key := fmt.Sprint("foreign", i)
		if _, err := collection.InsertOne(t.Context(), append(bson.D{{Key: "_id", Value: key}}, foreign...)); err != nil {
			t.Fatal(err)
		}
		if _, err := store.Get(t.Context(), key); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), key) || !strings.Contains(err.Error(), "locks") {
			t.Errorf("get of document %d: %v", i, err)
		}
		if _, err := store.CompareAndSwap(t.Context(), key, "", []byte("v")); !errors.Is(err, lock.ErrConflict) {
			t.Errorf("create over document %d: %v", i, err)
		}
		if len(foreign) > 0 && findDocument(t, collection, key).Lookup(foreign[0].Key).IsZero() {
			t.Errorf("document %d was overwritten", i)
		}
	}
	c := storetest.Client(t, store, "c", lock.Config{TTL: 3 * time.Second})
	if _, err := c.Acquire(t.Context(), "foreign0"); !errors.Is(err, lock.ErrRefused) {
		t.Errorf("acquire: %v", err)
	}
}

func TestMongoDBInvalidKeysAreRefused(t *testing.T) {
	store, _ := freshMongoDB(t)
	for name, key := range map[string]string{"empty": "", "too long": strings.Repeat("k", 1025), "not UTF-8": "a\xffb"} {
		_, getErr := store.Get(t.Context(), key)
		_, writeErr := store.CompareAndSwap(t.Context(), key, "", nil)
		for _, err := range []error{getErr, writeErr} {
			if !errors.Is(err, lock.ErrRefused) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	for _, key := range []string{strings.Repeat("é", 512), "$where", "a.b", "a\x00b", "A", "a", "{}"} {
		if _, err := store.CompareAndSwap(t.Context(), key, "", []byte(key)); err != nil {
			t.Errorf("%q: %v", shorten(key), err)
		}
		if record, err := store.Get(t.Context(), key); err != nil || string(record.Value) != key {
			t.Errorf("%q: got %q, %v", shorten(key), record.Value, err)
		}
	}
}

func shorten(s string) string { return s[:min(len(s), 40)] }

func TestMongoDBForeignRevisionsAreRefused(t *testing.T) {
	store, _ := freshMongoDB(t)
	for _, r := range []lock.Revision{"1", "a-b-c", "ABCDEFGHIJKLM-01-ABCDEFGHIJKLMNOPQRSTUVWXYZ", "ABCDEFGHIJKLM-0-ABCDEFGHIJKLMNOPQRSTUVWXYZ"} {
		if _, err := store.CompareAndSwap(t.Context(), "k", r, nil); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("write at %q: %v", r, err)
		}
		if err := store.Delete(t.Context(), "k", r); !errors.Is(err, lock.ErrRefused) {
			t.Errorf("delete at %q: %v", r, err)
		}
	}
}

// The server must accept the largest document that the store sends.
func TestMongoDBDocumentSizeLimit(t *testing.T) {
	store, collection := freshMongoDB(t)
	revision, err := store.CompareAndSwap(t.Context(), "k", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	// The next revision has the same length.
	largest := 16<<20 - 16<<10 - len(findDocument(t, collection, "k"))
	if _, err = store.CompareAndSwap(t.Context(), "k", revision, bytes.Repeat([]byte("v"), largest+1)); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "16760832") {
		t.Errorf("%d bytes: %v", largest+1, err)
	}
	// On a busy host, 16 MB take longer than the store's default timeout.
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	if _, err = store.CompareAndSwap(ctx, "k", revision, bytes.Repeat([]byte("v"), largest)); err != nil {
		t.Errorf("%d bytes: %v", largest, err)
	}
}

func TestMongoDBConcurrentUse(t *testing.T) {
	store, _ := freshMongoDB(t)
	storetest.ConcurrentCreates(t, store)
}

// A lock must not join the caller's session or transaction.
func TestMongoDBSessionInContextIsIgnored(t *testing.T) {
	store, collection := freshMongoDB(t)
	session, err := collection.Database().Client().StartSession()
	if err != nil {
		t.Skip("the server has no sessions: ", err)
	}
	defer session.EndSession(t.Context())
	if err := session.StartTransaction(); err != nil {
		t.Fatal(err)
	}
	ctx := mongo.NewSessionContext(t.Context(), session)
	if _, err := store.CompareAndSwap(ctx, "k", "", []byte("v")); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Get(t.Context(), "k"); err != nil {
		t.Errorf("the write is not visible outside the transaction: %v", err)
	}
}
