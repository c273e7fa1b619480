//go:build sdk

package conformance_test

import (
	"errors"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func TestMongoDBOpenRefusesMissingCollection(t *testing.T) {
	collection := freshDatabase(t, connectMongoDB(t, "")).Collection("there-is-none")
	_, err := mongodb.Open(t.Context(), collection, mongodb.Config{})
	if !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "there-is-none") || !strings.Contains(err.Error(), "CreateCollection") {
		t.Errorf("want an error that names the collection and the fix, got %v", err)
	}
	if _, err := mongodb.Open(t.Context(), nil, mongodb.Config{}); !errors.Is(err, lock.ErrRefused) {
		t.Errorf("nil collection: %v", err)
	}
}

func TestMongoDBOpenUnchecked(t *testing.T) {
	collection := freshDatabase(t, connectMongoDB(t, "")).Collection("not-yet")
	store := openMongoDB(t, collection, mongodb.Config{Unchecked: true})
	if _, err := store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Error(err)
	}
}

func addIndex(t *testing.T, collection *mongo.Collection, field string, o *options.IndexOptionsBuilder) {
	t.Helper()
	if _, err := collection.Indexes().CreateOne(t.Context(), mongo.IndexModel{Keys: bson.D{{Key: field, Value: 1}}, Options: o}); err != nil {
		t.Fatal(err)
	}
}

func TestMongoDBOpenRefusesTTLIndex(t *testing.T) {
	collection := freshCollection(t, connectMongoDB(t, ""))
	addIndex(t, collection, "at", options.Index().SetExpireAfterSeconds(60).SetName("ttl"))
	wantRisks(t, openingMongoDB(t, collection), `TTL index "ttl"`)
}

func TestMongoDBOpenRefusesUniqueIndex(t *testing.T) {
	collection := freshCollection(t, connectMongoDB(t, ""))
	store := openMongoDB(t, collection, mongodb.Config{})
	addIndex(t, collection, "value", options.Index().SetUnique(true).SetName("single"))
	if _, err := mongodb.Open(t.Context(), collection, mongodb.Config{AllowUnsafe: true}); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), `"single"`) {
		t.Errorf("want a refusal that names the index, got %v", err)
	}
	storetest.Create(t, store, "one")
	if _, err := store.CompareAndSwap(t.Context(), "two", "", []byte("v")); !lock.Definite(err) {
		t.Errorf("a second record with the same value: %v", err)
	}
}

func TestMongoDBOpenAcceptsOtherIndexes(t *testing.T) {
	collection := freshCollection(t, connectMongoDB(t, ""))
	addIndex(t, collection, "value", options.Index())
	storetest.Create(t, openMongoDB(t, collection, mongodb.Config{}), "k")
}

func TestMongoDBCreateCollectionAcceptsExisting(t *testing.T) {
	database := freshDatabase(t, connectMongoDB(t, ""))
	config := mongodb.CollectionConfig{Name: "locks", Validate: true}
	for range 2 {
		if err := mongodb.CreateCollection(t.Context(), database, config); err != nil {
			t.Fatal(err)
		}
	}
	store := openMongoDB(t, database.Collection("locks"), mongodb.Config{})
	revision := storetest.Create(t, store, "k")
	if _, err := store.CompareAndSwap(t.Context(), "k", revision, []byte{0xff}); err != nil {
		t.Error("binary value:", err)
	}
	_, err := database.Collection("locks").InsertOne(t.Context(), bson.D{{Key: "_id", Value: "foreign"}})
	if err == nil {
		t.Error("a foreign document was accepted")
	}
}

func TestMongoDBCreateCollectionNeedsAName(t *testing.T) {
	database := connectMongoDB(t, "").Database("d")
	if err := mongodb.CreateCollection(t.Context(), database, mongodb.CollectionConfig{}); !errors.Is(err, lock.ErrRefused) || !strings.Contains(err.Error(), "CollectionConfig.Name") {
		t.Error(err)
	}
}
