//go:build sdk

package sdk_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// recoveryTimeout is how long a server may take to recover on a busy host.
const recoveryTimeout = time.Minute

// get retries a read until it succeeds.
func get(t *testing.T, store lock.Store, key string) string {
	t.Helper()
	deadline := time.Now().Add(recoveryTimeout)
	for {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		r, err := store.Get(ctx, key)
		cancel()
		if err == nil {
			return string(r.Value)
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

func TestRestartKeepsData(t *testing.T) {
	slow.Test(t)
	for _, k := range sdk.Stores() {
		t.Run(k.Name, func(t *testing.T) {
			opened := open(t, k)
			can := opened.Faults()
			if can.Stop == nil {
				t.Skip("it cannot be stopped")
			}
			c, err := opened.Connect(t.Context(), 0, "")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(c.Close)
			if _, err := c.Store.CompareAndSwap(t.Context(), "k", "", []byte("kept")); err != nil {
				t.Fatal(err)
			}
			if err := can.Stop(); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			if r, err := c.Store.Get(ctx, "k"); err == nil {
				t.Errorf("the stopped server returned %q", r.Value)
			}
			if err := can.Start(); err != nil {
				t.Fatal(err)
			}
			if got := get(t, c.Store, "k"); got != "kept" {
				t.Errorf("the value became %q", got)
			}
		})
	}
}

// Probes share one server among 30 sessions of three clients, and restart it more than once.
func TestManyClientsAndRepeatedRestarts(t *testing.T) {
	slow.Test(t)
	const clients = 90
	for _, name := range []string{"nats", "dynamodb", "kubernetes", "postgres", "redis"} {
		t.Run(name, func(t *testing.T) {
			// The test is about limits. With the default connect timeout, a busy host would connect nobody.
			opened := openWith(t, sdk.Backend(t, name), backend.Options{PingEvery: recoveryTimeout / 2})
			ctx, cancel := context.WithTimeout(t.Context(), 5*recoveryTimeout)
			defer cancel()
			stores := make([]lock.Store, clients)
			var group sync.WaitGroup
			for i := range stores {
				group.Go(func() {
					c, err := opened.Connect(ctx, i%3, "")
					if err != nil {
						t.Errorf("client %d: %v", i, err)
						return
					}
					t.Cleanup(c.Close)
					stores[i] = c.Store
					if err := takeTurn(ctx, c.Store, fmt.Sprint("lock-", i/3)); err != nil {
						t.Errorf("client %d: %v", i, err)
					}
				})
			}
			if group.Wait(); t.Failed() {
				return
			}
			if can := opened.Faults(); can.Stop != nil {
				_, err := stores[0].CompareAndSwap(ctx, "k", "", []byte("kept"))
				must(t, err)
				for round := range 2 {
					must(t, can.Stop())
					must(t, can.Start())
					if got := get(t, stores[round], "k"); got != "kept" {
						t.Errorf("the value became %q", got)
					}
				}
			}
		})
	}
}

// takeTurn acquires and releases a lock.
func takeTurn(ctx context.Context, store lock.Store, name string) error {
	client, err := lock.New(store, lock.Config{TTL: 3 * recoveryTimeout, RequestTimeout: recoveryTimeout, PollEvery: 200 * time.Millisecond})
	if err != nil {
		return err
	}
	lease, err := client.Acquire(ctx, name)
	if err != nil {
		return err
	}
	return lease.Release(ctx)
}

// A failover cuts off only the client of the stopped server.
func TestFailoverStopsOneServer(t *testing.T) {
	slow.Test(t)
	k, err := backend.Find(sdk.All(), "nats-cluster")
	if err != nil {
		t.Fatal(err)
	}
	opened := open(t, k)
	var stores []lock.Store
	for i := range 3 {
		c, err := opened.Connect(t.Context(), i, "")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		stores = append(stores, c.Store)
	}
	if _, err := stores[0].CompareAndSwap(t.Context(), "k", "", []byte("kept")); err != nil {
		t.Fatal(err)
	}
	restore, err := opened.Faults().Failover()
	if err != nil {
		t.Fatal(err)
	}
	deadline := time.Now().Add(recoveryTimeout)
	for countReachable(t, stores) != 2 {
		if time.Now().After(deadline) {
			t.Fatalf("%d of 3 clients get a response, want 2", countReachable(t, stores))
		}
	}
	if err := restore(); err != nil {
		t.Fatal(err)
	}
	for i, s := range stores {
		if got := get(t, s, "k"); got != "kept" {
			t.Errorf("client %d reads %q", i, got)
		}
	}
}

func countReachable(t *testing.T, stores []lock.Store) int {
	t.Helper()
	n := 0
	for _, s := range stores {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		if _, err := s.Get(ctx, "k"); err == nil {
			n++
		}
		cancel()
	}
	return n
}

// counter is a number on a server, accessed with the server's SDK.
type counter struct {
	add  func(ctx context.Context) error
	read func(ctx context.Context) (int, error)
}

// A protocol-aware proxy drops and duplicates single requests of an unmodified SDK, without
// breaking its connection.
func TestProxyFaultsSingleRequests(t *testing.T) {
	for name, connect := range map[string]func(*testing.T, string, subject.Credentials) counter{
		"nats": natsCounter, "dynamodb": dynamodbCounter,
	} {
		t.Run(name, func(t *testing.T) {
			k, err := backend.Find(sdk.All(), name)
			if err != nil {
				t.Fatal(err)
			}
			opened := open(t, k)
			choices := live.NewSyncChooser(sim.NewRandom(1))
			log := wire.NewLog(func() time.Duration { return 1 }, nil)
			p, err := live.NewProxy(opened.Address(0), live.ProxyConfig{Name: "c0", Chooser: choices, Protocol: k.Protocol, Log: log})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = p.Close() })
			c, err := opened.Connect(t.Context(), 0, "")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(c.Close)
			loseAndRepeat(t, connect(t, p.Addr(), c.Access), live.Targets{Clients: []live.Client{{Proxies: []*live.Proxy{p}}}})
			if err := p.ProtocolError(); err != nil {
				t.Error(err)
			}
		})
	}
}

func loseAndRepeat(t *testing.T, c counter, targets live.Targets) {
	t.Helper()
	want := 0
	for _, f := range []struct {
		name     string
		effect   fault.Effect
		answered bool
		applied  int
	}{
		{"no fault", "", true, 1},
		{"a lost request", fault.LoseRequest, false, 0},
		{"a lost reply", fault.LoseReply, false, 1},
		{"a request twice", fault.DuplicateRequest, true, 2},
		{"no fault any more", "", true, 1},
	} {
		timeout := 10 * time.Second
		if !f.answered {
			timeout = time.Second
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		end := func() error { return nil }
		if f.effect != "" {
			var err error
			if end, err = targets.Inject(f.effect.Forms()[0], nil); err != nil {
				t.Fatal(err)
			}
		}
		err := c.add(ctx)
		_ = end()
		cancel()
		if (err == nil) != f.answered {
			t.Errorf("%s: answered with %v", f.name, err)
		}
		want += f.applied
		for deadline := time.Now().Add(10 * time.Second); ; { // the duplicate may be applied a moment later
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
func natsCounter(t *testing.T, address string, _ subject.Credentials) counter {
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
func dynamodbCounter(t *testing.T, address string, a subject.Credentials) counter {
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
