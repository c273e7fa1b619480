//go:build sdk

package conformance_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/backends/mongodb"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// loseMongoDBReply makes one write whose reply is lost. The driver's heartbeat may absorb
// the cut, so it retries until a call fails.
func loseMongoDBReply(t *testing.T, proxy interface{ TruncateReplyAfter(int) <-chan struct{} }, write func() error) error {
	t.Helper()
	for range 20 {
		done := proxy.TruncateReplyAfter(0)
		if err := write(); err != nil && !errors.Is(err, lock.ErrUnavailable) {
			<-done
			return err
		}
	}
	t.Fatal("no reply was lost")
	return nil
}

func TestMongoDBLostReplyIsIndefinite(t *testing.T) {
	direct, collection := freshMongoDB(t)
	proxied, proxy := mongodbBehindProxy(t, collection)
	key := ""
	err := loseMongoDBReply(t, proxy, func() error {
		key += "k"
		_, err := proxied.CompareAndSwap(t.Context(), key, "", []byte("v"))
		return err
	})
	if lock.Definite(err) {
		t.Fatalf("a write whose reply was lost: %v", err)
	}
	record, err := direct.Get(t.Context(), key)
	if err != nil || string(record.Value) != "v" {
		t.Fatalf("it was not applied: %q, %v", record.Value, err)
	}
	// A resend conflicts with the first attempt, which is what a retrying driver
	// would report.
	if _, err := proxied.CompareAndSwap(t.Context(), key, "", []byte("v")); !errors.Is(err, lock.ErrConflict) {
		t.Fatalf("the second attempt: %v", err)
	}
}

func TestMongoDBLostDeleteReplyIsIndefinite(t *testing.T) {
	direct, collection := freshMongoDB(t)
	proxied, proxy := mongodbBehindProxy(t, collection)
	key := ""
	err := loseMongoDBReply(t, proxy, func() error {
		key += "k"
		revision, err := direct.CompareAndSwap(t.Context(), key, "", nil)
		if err != nil {
			t.Fatal(err)
		}
		return proxied.Delete(t.Context(), key, revision)
	})
	if lock.Definite(err) {
		t.Fatalf("a delete whose reply was lost: %v", err)
	}
	if _, err := direct.Get(t.Context(), key); !errors.Is(err, lock.ErrNotFound) {
		t.Fatalf("it was not applied: %v", err)
	}
}

// A write is sent once, whatever the client's retry settings.
func TestMongoDBWritesAreSentOnceWithTheirConcerns(t *testing.T) {
	collection := freshCollection(t, connectMongoDB(t, ""))
	var sent []bson.Raw
	client, err := mongo.Connect(options.Client().ApplyURI(shared(t, "mongodb").URL()).SetRetryWrites(true).SetMonitor(&event.CommandMonitor{
		Started: func(_ context.Context, e *event.CommandStartedEvent) {
			switch e.CommandName {
			case "insert", "update", "delete", "find":
				sent = append(sent, append(bson.Raw{}, e.Command...))
			}
		},
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Disconnect(context.Background()) }()
	store := openMongoDB(t, onClient(client, collection), mongodb.Config{NoWatch: true})
	revision := storetest.Create(t, store, "k")
	if revision, err = store.CompareAndSwap(t.Context(), "k", revision, []byte("v")); err != nil {
		t.Fatal(err)
	}
	if err := store.Delete(t.Context(), "k", revision); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Fatal(err)
	}
	if _, err := store.Scan(t.Context(), "dir/"); err != nil {
		t.Fatal(err)
	}
	if len(sent) != 5 {
		t.Fatalf("%d commands were sent for 5 calls: %v", len(sent), sent)
	}
	for _, command := range sent[:3] {
		if w, _ := command.Lookup("writeConcern", "w").StringValueOK(); w != "majority" || !command.Lookup("writeConcern", "j").Boolean() {
			t.Errorf("wrong write concern: %v", command)
		}
		if !command.Lookup("txnNumber").IsZero() {
			t.Errorf("the driver would retry it: %v", command)
		}
	}
	for _, command := range sent {
		if limit, ok := command.Lookup("maxTimeMS").AsInt64OK(); !ok || limit <= 0 || limit > 5000 {
			t.Errorf("missing or wrong maxTimeMS: %v", command)
		}
	}
	if level, ok := sent[3].Lookup("readConcern", "level").StringValueOK(); !ok || level != "local" && level != "linearizable" {
		t.Errorf("wrong read concern: %v", sent[3])
	}
	if !sent[4].Lookup("readConcern").Equal(sent[3].Lookup("readConcern")) {
		t.Errorf("Scan has another read concern than Get: %v", sent[4])
	}
}

func TestMongoDBWrongEndpointIsUnavailable(t *testing.T) {
	connectMongoDB(t, "") // or skip
	address := storetest.ClosedAddress(t)
	collection := connectToMongoDB(t, shared(t, "mongodb"), address).Database("d").Collection("locks")
	slow := errors.New("too slow")
	ctx, cancel := context.WithTimeoutCause(t.Context(), 300*time.Millisecond, slow)
	defer cancel()
	_, err := mongodb.Open(ctx, collection, mongodb.Config{})
	if !errors.Is(err, lock.ErrUnavailable) || !errors.Is(err, slow) || !strings.Contains(err.Error(), address) || !strings.Contains(err.Error(), `"d.locks"`) {
		t.Errorf("want an error that names address and collection, got %v", err)
	}
}

func TestMongoDBDialErrorIsDefinite(t *testing.T) {
	_, collection := freshMongoDB(t)
	proxied, proxy := mongodbBehindProxy(t, collection)
	proxy.RefuseDials()
	proxy.ResetAll()
	// The pool may still hold connections that were just reset, and a write to one is
	// indefinite. A few attempts use them up.
	for range 10 {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		_, err := proxied.CompareAndSwap(ctx, "k", "", nil)
		cancel()
		if errors.Is(err, lock.ErrUnavailable) {
			return
		} else if lock.Definite(err) {
			t.Fatal(err)
		}
	}
	t.Fatal("no write failed with ErrUnavailable")
}

func TestMongoDBCanceledContextSendsNothing(t *testing.T) {
	store, _ := freshMongoDB(t)
	ctx, cancel := context.WithCancelCause(t.Context())
	cause := errors.New("enough")
	cancel(cause)
	if _, err := store.CompareAndSwap(ctx, "k", "", nil); !errors.Is(err, lock.ErrUnavailable) || !errors.Is(err, cause) {
		t.Error(err)
	}
	if _, err := store.Get(t.Context(), "k"); !errors.Is(err, lock.ErrNotFound) {
		t.Error(err)
	}
}

// The request is held back, so the call must end with its context's cause.
func TestMongoDBCancelDuringWrite(t *testing.T) {
	direct, collection := freshMongoDB(t)
	proxied, proxy := mongodbBehindProxy(t, collection)
	proxy.Hold()
	slow := errors.New("too slow")
	ctx, cancel := context.WithTimeoutCause(t.Context(), 300*time.Millisecond, slow)
	defer cancel()
	_, err := proxied.CompareAndSwap(ctx, "k", "", nil)
	if !errors.Is(err, slow) || lock.Definite(err) {
		t.Errorf("got %v", err)
	}
	proxy.Release()
	storetest.Eventually(t, "the late write", func() bool {
		_, err := direct.Get(t.Context(), "k")
		return err == nil
	})
}

func TestMongoDBDisconnectedClientIsUnavailable(t *testing.T) {
	collection := freshCollection(t, connectMongoDB(t, ""))
	client, closeAll, err := connect.MongoDB(shared(t, "mongodb").Endpoint("", 0))
	if err != nil {
		t.Fatal(err)
	}
	store := openMongoDB(t, onClient(client, collection), mongodb.Config{NoWatch: true})
	closeAll()
	if _, err := store.CompareAndSwap(t.Context(), "k", "", nil); !errors.Is(err, lock.ErrUnavailable) {
		t.Error(err)
	}
}

// A server without users rejects a client that authenticates.
func TestMongoDBAuthenticationFailureIsReported(t *testing.T) {
	connectMongoDB(t, "")
	if shared(t, "mongodb").Local() == nil {
		t.Skip("the server of LOCKPROOF_MONGODB_URL may know the user")
	}
	client, err := mongo.Connect(options.Client().ApplyURI(shared(t, "mongodb").URL()).SetAuth(options.Credential{Username: "u", Password: "p"}))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Disconnect(context.Background()) }()
	_, err = mongodb.Open(t.Context(), client.Database("d").Collection("locks"), mongodb.Config{})
	if err == nil || !strings.Contains(err.Error(), "auth") {
		t.Errorf("got %v", err)
	}
}
