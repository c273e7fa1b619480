//go:build sdk

package conformance_test

import (
	"errors"
	"log/slog"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// openingMongoDB returns a function for wantRisks. It opens no change stream, which would block for a
// while after a forced reconfiguration.
func openingMongoDB(t *testing.T, collection *mongo.Collection) func(bool, *slog.Logger) error {
	return func(allow bool, l *slog.Logger) error {
		_, err := mongodb.Open(t.Context(), collection, mongodb.Config{NoWatch: true, AllowUnsafe: allow, Logger: l})
		return err
	}
}

func TestMongoDBOpenRefusesUnjournaledMajority(t *testing.T) {
	slow.Test(t)
	t.Setenv("LOCKPROOF_MONGODB_URL", "")
	t.Setenv("LOCKPROOF_DOCKER", "off")
	srv, err := container.Start(t.Context(), "mongodb")
	require.Server(t, "mongodb", err)
	storetest.StopOnCleanup(t, srv.Stop)
	client := connectToMongoDB(t, srv, "")
	admin, collection := client.Database("admin"), freshCollection(t, client)
	opening := openingMongoDB(t, collection)
	wantRisks(t, opening)

	var set struct{ Config bson.M }
	storetest.Must(t, admin.RunCommand(t.Context(), bson.M{"replSetGetConfig": 1}).Decode(&set))
	set.Config["writeConcernMajorityJournalDefault"] = false
	storetest.Must(t, admin.RunCommand(t.Context(), bson.D{{Key: "replSetReconfig", Value: set.Config}, {Key: "force", Value: true}}).Err())
	wantRisks(t, opening, "writeConcernMajorityJournalDefault")
}

func TestMongoDBOpenWithFailingChecks(t *testing.T) {
	slow.Test(t)
	process, err := local.StartMongod(t.Context(), "--setParameter", "enableTestCommands=1", "--replSet", "rs0")
	require.Server(t, "mongodb", err)
	srv := container.Child("mongodb", process)
	storetest.StopOnCleanup(t, srv.Stop)
	storetest.Eventually(t, "a primary", func() bool {
		_, err := local.MakeMongoDBPrimary(t.Context(), srv.Address(), srv.Address())
		return err == nil
	})
	client := connectToMongoDB(t, srv, "")
	collection := freshCollection(t, client)
	opening := openingMongoDB(t, collection)
	fail := func(command string, code int) {
		storetest.Must(t, client.Database("admin").RunCommand(t.Context(), bson.D{
			{Key: "configureFailPoint", Value: "failCommand"},
			{Key: "mode", Value: "alwaysOn"},
			{Key: "data", Value: bson.M{"failCommands": []string{command}, "errorCode": code}},
		}).Err())
	}
	const unauthorized, timeLimit = 13, 262
	fail("replSetGetConfig", timeLimit)
	if err := opening(true, nil); err == nil || errors.Is(err, lock.ErrRefused) {
		t.Error("a check that timed out:", err)
	}
	fail("replSetGetConfig", unauthorized)
	wantRisks(t, opening)

	fail("listCollections", unauthorized)
	storetest.WantWarnings(t, func(l *slog.Logger) { storetest.Must(t, opening(false, l)) }, "allow listCollections")
	addIndex(t, collection, "at", options.Index().SetExpireAfterSeconds(60))
	if err := opening(false, slog.New(slog.DiscardHandler)); !errors.Is(err, lock.ErrUnsafe) {
		t.Error("a TTL index, which listIndexes shows:", err)
	}
}
