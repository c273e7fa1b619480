package mongodb

import (
	"context"
	"fmt"
	"regexp"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

var _ lock.Lister = (*Store)(nil)

// List returns the keys that begin with prefix. It reads from the primary.
func (s *Store) List(ctx context.Context, prefix string) ([]string, error) {
	keys, err := s.list(ctx, prefix)
	if err != nil {
		return nil, fmt.Errorf("mongodb: collection %q: list: %w", s.name(), err)
	}
	return keys, nil
}

func (s *Store) list(ctx context.Context, prefix string) ([]string, error) {
	if err := outcome.CheckContext(ctx); err != nil {
		return nil, err
	}
	primary := s.collection.Clone(options.Collection().SetReadPreference(readpref.Primary()))
	filter := bson.D{
		{Key: fieldID, Value: bson.Regex{Pattern: "^" + regexp.QuoteMeta(prefix)}},
		{Key: fieldRevision, Value: bson.D{{Key: "$exists", Value: true}}},
	}
	cursor, err := primary.Find(ctx, filter, options.Find().SetProjection(bson.D{{Key: fieldID, Value: 1}}))
	if err != nil {
		return nil, classify(ctx, err)
	}
	var found []struct {
		Key string `bson:"_id"`
	}
	if err := cursor.All(ctx, &found); err != nil {
		return nil, classify(ctx, err)
	}
	keys := make([]string, len(found))
	for i, document := range found {
		keys[i] = document.Key
	}
	return keys, nil
}
