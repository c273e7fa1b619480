package testbed_test

import (
	"context"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/sim"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/testbed"
)

// counter is a number on a server, and the server's own client library.
type counter struct {
	add  func(ctx context.Context) error
	read func(ctx context.Context) (int, error)
}

// A proxy that knows the protocol loses and repeats single requests of a client library
// that knows nothing of it, and its connection goes on.
func TestSingleCallsOfClientLibrariesGoWrong(t *testing.T) {
	for name, connect := range map[string]func(*testing.T, string, subjects.Credentials) counter{
		"nats": natsCounter, "dynamodb": dynamodbCounter,
	} {
		t.Run(name, func(t *testing.T) {
			k, err := testbed.Find(name)
			if err != nil {
				t.Fatal(err)
			}
			opened := open(t, k)
			choices := live.NewSyncChooser(sim.NewRandom(1))
			calls := live.NewStoreFaults("c0", choices)
			p, err := live.NewProxy(opened.Address(0), live.ProxyConfig{Name: "c0", Chooser: choices, Protocol: k.Protocol, Faults: calls})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = p.Close() })
			c, err := opened.Connect(t.Context(), 0, "")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(c.Close)
			loseAndRepeat(t, connect(t, p.Addr(), c.Access), calls)
			if err := p.ProtocolError(); err != nil {
				t.Error(err)
			}
		})
	}
}

func loseAndRepeat(t *testing.T, c counter, calls *live.StoreFaults) {
	t.Helper()
	want := 0
	for _, f := range []struct {
		name     string
		add      func(int64)
		answered bool
		applied  int
	}{
		{"no fault", func(int64) {}, true, 1},
		{"a lost request", calls.AddLoseRequest, false, 0},
		{"a lost reply", calls.AddLoseReply, false, 1},
		{"a request twice", calls.AddDuplicate, true, 2},
		{"no fault any more", func(int64) {}, true, 1},
	} {
		patience := 10 * time.Second
		if !f.answered {
			patience = time.Second
		}
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		f.add(1000)
		err := c.add(ctx)
		f.add(-1000)
		cancel()
		if (err == nil) != f.answered {
			t.Errorf("%s: answered with %v", f.name, err)
		}
		want += f.applied
		for deadline := time.Now().Add(10 * time.Second); ; { // a copy may be served a moment later
			got, err := c.read(t.Context())
			if err == nil && got == want {
				break
			}
			if err != nil || time.Now().After(deadline) {
				t.Fatalf("%s: the counter is at %d, want %d: %v", f.name, got, want, err)
			}
		}
	}
}

// natsCounter counts by the revisions of a key.
func natsCounter(t *testing.T, address string, _ subjects.Credentials) counter {
	t.Helper()
	conn, err := nats.Connect("nats://" + address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	kv, err := js.KeyValue(t.Context(), "lockproof-target-test")
	if err != nil {
		t.Fatal(err)
	}
	return counter{
		add: func(ctx context.Context) error {
			_, err := kv.Put(ctx, "n", []byte("x"))
			return err
		},
		read: func(ctx context.Context) (int, error) {
			e, err := kv.Get(ctx, "n")
			if err != nil {
				return 0, err
			}
			return int(e.Revision()), nil
		},
	}
}

// dynamodbCounter counts by an update that adds to a list.
func dynamodbCounter(t *testing.T, address string, a subjects.Credentials) counter {
	t.Helper()
	api := dynamodb.New(dynamodb.Options{
		BaseEndpoint: aws.String("http://" + address), Region: "us-east-1", Retryer: aws.NopRetryer{},
		Credentials: credentials.NewStaticCredentialsProvider(a.User, a.Password, a.Token),
	})
	table := aws.String("lockproof-target-test")
	key := map[string]types.AttributeValue{"key": &types.AttributeValueMemberS{Value: "n"}}
	return counter{
		add: func(ctx context.Context) error {
			_, err := api.UpdateItem(ctx, &dynamodb.UpdateItemInput{
				TableName: table, Key: key, UpdateExpression: aws.String("SET l = list_append(if_not_exists(l, :none), :one)"),
				ExpressionAttributeValues: map[string]types.AttributeValue{
					":none": &types.AttributeValueMemberL{}, ":one": &types.AttributeValueMemberL{Value: []types.AttributeValue{key["key"]}},
				},
			})
			return err
		},
		read: func(ctx context.Context) (int, error) {
			got, err := api.GetItem(ctx, &dynamodb.GetItemInput{TableName: table, Key: key, ConsistentRead: aws.Bool(true)})
			if err != nil {
				return 0, err
			}
			l, _ := got.Item["l"].(*types.AttributeValueMemberL)
			if l == nil {
				return 0, nil
			}
			return len(l.Value), nil
		},
	}
}
