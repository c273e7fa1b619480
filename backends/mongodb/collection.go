package mongodb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

const remedyCreate = "create one for locks with CreateCollection"

// serverInfo is the response to the hello command.
type serverInfo struct {
	SetName string `bson:"setName"` // of the replica set
	Msg     string `bson:"msg"`     // "isdbgrid" from the router of a sharded cluster
}

func (s serverInfo) sharded() bool { return s.Msg == "isdbgrid" }

func (s serverInfo) standalone() bool { return s.SetName == "" && !s.sharded() }

// readLevel returns the read concern that makes a single-document read
// linearizable. "linearizable" applies only to primaries of replica sets (MongoDB
// manual, "Read Concern "linearizable"").
func (s serverInfo) readLevel() string {
	if s.standalone() {
		return "local"
	}
	return "linearizable"
}

// hello sends the hello command, falling back to the legacy isMaster.
func (s *Store) hello(ctx context.Context) (serverInfo, error) {
	resp, err := s.call(ctx, bson.D{{Key: "hello", Value: 1}})
	if hasCode(err, codeCommandNotFound) {
		resp, err = s.call(ctx, bson.D{{Key: "isMaster", Value: 1}})
	}
	var info serverInfo
	if err == nil {
		err = bson.Unmarshal(resp, &info)
	}
	return info, err
}

// collectionInfo is an entry in the response to listCollections.
type collectionInfo struct {
	Name    string `bson:"name"`
	Type    string `bson:"type"` // "collection", "view", "timeseries"
	Options struct {
		Capped             bool `bson:"capped"`
		ExpireAfterSeconds any  `bson:"expireAfterSeconds"`
		Collation          *struct {
			Locale string `bson:"locale"`
		} `bson:"collation"`
	} `bson:"options"`
}

// checkSchema returns an error if the collection cannot hold locks.
func (d collectionInfo) checkSchema() error {
	switch {
	case d.Type != "" && d.Type != "collection":
		return fmt.Errorf("%w: it is a %s; %s", lock.ErrRefused, d.Type, remedyCreate)
	case d.Options.Collation != nil && d.Options.Collation.Locale != "simple":
		return fmt.Errorf("%w: its collation %q treats different names as equal; %s", lock.ErrRefused, d.Options.Collation.Locale, remedyCreate)
	}
	return nil
}

// risks returns the ways in which the collection removes documents by itself.
func (d collectionInfo) risks() []string {
	switch {
	case d.Options.Capped:
		return []string{"the collection is capped, so it loses holders and fencing tokens; " + remedyCreate}
	case d.Options.ExpireAfterSeconds != nil:
		return []string{"the collection's documents expire, so it loses holders and fencing tokens; " + remedyCreate}
	}
	return nil
}

// indexInfo is an entry in the response to listIndexes.
type indexInfo struct {
	Name               string `bson:"name"`
	Key                bson.D `bson:"key"`
	Unique             bool   `bson:"unique"`
	ExpireAfterSeconds any    `bson:"expireAfterSeconds"`
}

func (i indexInfo) checkSchema() error {
	if i.Unique && (len(i.Key) != 1 || i.Key[0].Key != fieldID) {
		return fmt.Errorf("%w: its unique index %q would make locks exclude each other; drop it, or %s", lock.ErrRefused, i.Name, remedyCreate)
	}
	return nil
}

// check verifies that the collection exists and is suitable, and returns the ways in which it can lose
// records. A part of the check that is not permitted is logged, and the others are still made.
func (s *Store) check(ctx context.Context, server serverInfo, logger *slog.Logger) ([]string, error) {
	parts := []func(context.Context) ([]string, error){s.checkOptions, s.checkIndexes}
	switch {
	case server.sharded():
		parts = append(parts, func(ctx context.Context) ([]string, error) { return nil, s.checkShardKey(ctx) })
	case server.SetName != "":
		parts = append(parts, s.checkJournal)
	}
	var risks []string
	for _, part := range parts {
		found, err := part(ctx)
		if hasCode(err, codeUnauthorized) {
			logger.WarnContext(ctx, fmt.Sprintf("mongodb: collection %q: %v", s.name(), err))
		} else if err != nil {
			return nil, err
		}
		risks = append(risks, found...)
	}
	return risks, nil
}

func (s *Store) checkOptions(ctx context.Context) (risks []string, _ error) {
	collection, err := s.describe(ctx)
	if err != nil {
		return nil, err
	}
	return collection.risks(), collection.checkSchema()
}

func (s *Store) checkIndexes(ctx context.Context) (risks []string, _ error) {
	indexes, err := inspect[indexInfo](ctx, s.collection.Database(), bson.D{{Key: "listIndexes", Value: s.collection.Name()}})
	for _, i := range indexes {
		if err := i.checkSchema(); err != nil {
			return nil, err
		}
		if i.ExpireAfterSeconds != nil {
			risks = append(risks, fmt.Sprintf("the TTL index %q makes documents expire, which loses holders and fencing tokens; drop it, or %s", i.Name, remedyCreate))
		}
	}
	return risks, err
}

// describe returns the collection's description. Some servers ignore the filter.
func (s *Store) describe(ctx context.Context) (collectionInfo, error) {
	found, err := inspect[collectionInfo](ctx, s.collection.Database(), bson.D{
		{Key: "listCollections", Value: 1},
		{Key: "filter", Value: bson.D{{Key: "name", Value: s.collection.Name()}}},
	})
	if err != nil {
		return collectionInfo{}, err
	}
	for _, d := range found {
		if d.Name == s.collection.Name() {
			return d, nil
		}
	}
	return collectionInfo{}, fmt.Errorf("%w: there is no such collection; create it with CreateCollection, or check the names", lock.ErrRefused)
}

// inspect runs listCollections or listIndexes, and explains a permission error.
func inspect[T any](ctx context.Context, database *mongo.Database, command bson.D) ([]T, error) {
	found, err := documents[T](ctx, database, command)
	if hasCode(err, codeUnauthorized) {
		return nil, fmt.Errorf("no permission to inspect it; allow %s, or set Config.Unchecked: %w", command[0].Key, err)
	}
	return found, err
}

// checkShardKey verifies that _id is the shard key. Otherwise an _id is unique only
// within one shard.
func (s *Store) checkShardKey(ctx context.Context) error {
	found, err := documents[bson.Raw](ctx, s.collection.Database().Client().Database("config"), bson.D{
		{Key: "find", Value: "collections"},
		{Key: "filter", Value: bson.D{{Key: fieldID, Value: s.name()}}},
		{Key: "limit", Value: 1},
		{Key: "singleBatch", Value: true},
	})
	if hasCode(err, codeUnauthorized) {
		return fmt.Errorf("no permission to read the shard key from config.collections; allow it, or set Config.Unchecked if the key is _id: %w", err)
	}
	if err != nil || len(found) == 0 {
		return err // unsharded
	}
	return validateShardKey(found[0])
}

func validateShardKey(collection bson.Raw) error {
	key, ok := collection.Lookup("key").DocumentOK()
	if !ok {
		return nil // tracked but unsharded
	}
	elements, err := key.Elements()
	if err != nil || len(elements) != 1 || elements[0].Key() != fieldID {
		return fmt.Errorf("%w: its shard key %v does not keep an _id unique; shard it by _id alone, or use an unsharded collection", lock.ErrRefused, key)
	}
	return nil
}

// checkJournal looks for a replica set whose reads may return writes that a crash loses. Neither the
// role readWrite nor some managed services let it see that, which is too common to be logged.
func (s *Store) checkJournal(ctx context.Context) (risks []string, _ error) {
	resp, err := call(ctx, s.collection.Database().Client().Database("admin"), bson.D{{Key: "replSetGetConfig", Value: 1}})
	if hasCode(err, codeUnauthorized, codeCommandNotFound, codeNotSupported, codeDocumentDBUnsupported, codeAtlasDenied) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("replSetGetConfig: %w", err)
	}
	if journaled, ok := resp.Lookup("config", "writeConcernMajorityJournalDefault").BooleanOK(); !ok || journaled {
		return nil, nil
	}
	return []string{"writeConcernMajorityJournalDefault is false, so a waiter can read a grant that a crash then loses; set it to true with rs.reconfig"}, nil
}

// hasChangeStreams tries to open a change stream. Missing support or permission is
// not an error; the lock then polls. On a standalone server any error response
// means no support: MongoDB has none there, and compatible servers return their own
// codes.
func (s *Store) hasChangeStreams(ctx context.Context, server serverInfo) (bool, error) {
	stream, err := s.openStream(ctx)
	if hasCode(err, codeUnauthorized, codeIllegalOperation, codeCommandNotFound, codeNotSupported, codeUnknownStage, codeNoChangeStreams) ||
		server.standalone() && isServerError(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("change stream: %w", classify(ctx, err))
	}
	alive := stream.ID() != 0
	return alive, stream.Close(ctx)
}

// CollectionConfig configures [CreateCollection].
type CollectionConfig struct {
	// Name is the collection's name. Required.
	Name string
	// Validate adds a schema validator that rejects documents that are not lock
	// records, such as manual inserts.
	Validate bool
}

// CreateCollection creates a lock collection. An existing collection is left
// unchanged: CreateCollection succeeds if its options and indexes let it hold locks, and
// fails with [lock.ErrRefused] otherwise. Whether it can lose them is checked by [Open], not here.
func CreateCollection(ctx context.Context, database *mongo.Database, config CollectionConfig) error {
	if database == nil || config.Name == "" {
		return fmt.Errorf("mongodb: %w: CollectionConfig.Name is empty, or the database is nil", lock.ErrRefused)
	}
	s := &Store{collection: database.Collection(config.Name)}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	if err := s.createCollection(ctx, config); err != nil {
		return fmt.Errorf("mongodb: create collection %q: %w", s.name(), err)
	}
	return nil
}

func (s *Store) createCollection(ctx context.Context, config CollectionConfig) error {
	// Set the collation explicitly, so that no default applies.
	command := bson.D{
		{Key: "create", Value: config.Name},
		{Key: "collation", Value: bson.D{{Key: "locale", Value: "simple"}}},
		{Key: "writeConcern", Value: bson.D{{Key: "w", Value: "majority"}}},
	}
	if config.Validate {
		command = append(command, bson.E{Key: "validator", Value: validator()})
	}
	_, err := s.call(ctx, command)
	switch {
	case hasCode(err, codeNamespaceExists):
	case hasCode(err, codeBadValue) && !errors.Is(err, lock.ErrRefused):
		return fmt.Errorf("%w: %w", lock.ErrRefused, err)
	case err != nil:
		return err
	}
	if _, err := s.checkOptions(ctx); err != nil {
		return err
	}
	_, err = s.checkIndexes(ctx)
	return err
}

// validator returns the JSON schema of the documents that encode produces.
func validator() bson.D {
	kind := func(types ...string) bson.D { return bson.D{{Key: "bsonType", Value: types}} }
	return bson.D{{Key: "$jsonSchema", Value: bson.D{
		{Key: "required", Value: []string{fieldID, fieldRevision, fieldValue}},
		{Key: "properties", Value: bson.D{
			{Key: fieldID, Value: kind("string")},
			{Key: fieldRevision, Value: kind("string")},
			{Key: fieldValue, Value: kind("string", "binData")},
		}},
	}}}
}
