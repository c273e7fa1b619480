//go:build sdk

package conformance_test

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/nats"
	"github.com/lockproof/lockproof/internal/servers/local"
	"github.com/lockproof/lockproof/lock/fence"
)

// natsCounter is a key that holds a value and the greatest token seen. Every change
// is conditional on the revision at which they were checked. The same pattern works
// in any store with compare-and-swap.
type natsCounter struct{ kv jetstream.KeyValue }

type natsValue struct {
	Token uint64 `json:"token"`
	Value int64  `json:"value"`
}

func (c natsCounter) read(ctx context.Context, token uint64) (int64, error) {
	for {
		now, revision, err := c.get(ctx, token)
		if err != nil || now.Token == token {
			return now.Value, err // the token is already ours
		}
		now.Token = token
		if done, err := c.replace(ctx, revision, now); done {
			return now.Value, err
		}
	}
}

func (c natsCounter) write(ctx context.Context, token uint64, value int64) error {
	for {
		_, revision, err := c.get(ctx, token)
		if err != nil {
			return err
		}
		if done, err := c.replace(ctx, revision, natsValue{token, value}); done {
			return err
		}
	}
}

// get returns the current value, or a *fence.StaleError.
func (c natsCounter) get(ctx context.Context, token uint64) (now natsValue, revision uint64, err error) {
	entry, err := c.kv.Get(ctx, "a")
	if err != nil {
		return now, 0, err
	}
	if err := json.Unmarshal(entry.Value(), &now); err != nil {
		return now, 0, err
	}
	if token == 0 || token < now.Token {
		return natsValue{}, 0, &fence.StaleError{Token: token, Newest: now.Token}
	}
	return now, entry.Revision(), nil
}

// replace reports done == false on a conflict.
func (c natsCounter) replace(ctx context.Context, revision uint64, next natsValue) (done bool, err error) {
	b, err := json.Marshal(next)
	if err != nil {
		return true, err
	}
	_, err = c.kv.Update(ctx, "a", b, revision)
	return !errors.Is(err, jetstream.ErrKeyExists), err
}

func TestFenceNATS(t *testing.T) {
	server, err := local.StartNATS(t.Context(), local.NATSConfig{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Stop() })
	conn, err := server.Connect(t.Name())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	if err != nil {
		t.Fatal(err)
	}
	// This bucket is read from the leader, never from a lagging replica.
	bucket := "lockproof-fence-" + rand.Text()[:10]
	if err := nats.CreateBucket(t.Context(), js, nats.BucketConfig{Bucket: bucket}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := js.DeleteKeyValue(context.Background(), bucket); err != nil {
			t.Error(err)
		}
	})
	kv, err := js.KeyValue(t.Context(), bucket)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := kv.Create(t.Context(), "a", []byte(`{}`)); err != nil {
		t.Fatal(err)
	}
	testCounter(t, natsCounter{kv})
}
