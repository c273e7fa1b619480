package conformance_test

import (
	"log/slog"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/internal/servers/container"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

func TestMongoDBOpenWarnsOfUnjournaledMajority(t *testing.T) {
	slow.Test(t)
	t.Setenv("LOCKPROOF_MONGODB_URL", "")
	t.Setenv("LOCKPROOF_DOCKER", "off")
	srv, err := container.Start(t.Context(), "mongodb")
	require.Server(t, "mongodb", err)
	storetest.StopOnCleanup(t, srv.Stop)
	client := connectToMongoDB(t, srv, "")
	admin, collection := client.Database("admin"), freshCollection(t, client)
	// A change stream would block for a while after the forced reconfiguration.
	opening := func(l *slog.Logger) { openMongoDB(t, collection, mongodb.Config{NoWatch: true, Logger: l}) }
	storetest.WantWarnings(t, opening)

	var set struct{ Config bson.M }
	storetest.Must(t, admin.RunCommand(t.Context(), bson.M{"replSetGetConfig": 1}).Decode(&set))
	set.Config["writeConcernMajorityJournalDefault"] = false
	storetest.Must(t, admin.RunCommand(t.Context(), bson.D{{Key: "replSetReconfig", Value: set.Config}, {Key: "force", Value: true}}).Err())
	storetest.WantWarnings(t, opening, "writeConcernMajorityJournalDefault")
}

func TestMongoDBOpenWarnsOfMissingPermission(t *testing.T) {
	slow.Test(t)
	process, err := local.StartMongod(t.Context(), "--setParameter", "enableTestCommands=1")
	require.Server(t, "mongodb", err)
	srv := container.Child("mongodb", process)
	storetest.StopOnCleanup(t, srv.Stop)
	client := connectToMongoDB(t, srv, "")
	collection := freshCollection(t, client)
	const unauthorized = 13
	storetest.Must(t, client.Database("admin").RunCommand(t.Context(), bson.D{
		{Key: "configureFailPoint", Value: "failCommand"},
		{Key: "mode", Value: "alwaysOn"},
		{Key: "data", Value: bson.M{"failCommands": []string{"listCollections"}, "errorCode": unauthorized}},
	}).Err())
	storetest.WantWarnings(t, func(l *slog.Logger) { openMongoDB(t, collection, mongodb.Config{Logger: l}) }, "allow listCollections")
}
