package nats_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/tests/internal/storetest"
)

// fill uses new names until the store takes no more, and returns the error.
func fill(t *testing.T, c *lock.Client) error {
	t.Helper()
	for i := range 1000 {
		if err := c.TryDo(t.Context(), fmt.Sprint("job-", i), func(context.Context, *lock.Lease) error { return nil }); err != nil {
			return err
		}
	}
	t.Fatal("the store has no limit")
	return nil
}

func TestFullBucketKeepsItsLeases(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, js jetstream.JetStream) {
		for limit, set := range map[string]func(*jetstream.StreamConfig){
			"max_bytes": func(c *jetstream.StreamConfig) { c.MaxBytes = 4000 },
			"max_msgs":  func(c *jetstream.StreamConfig) { c.MaxMsgs = 10 },
		} {
			t.Run(limit, func(t *testing.T) {
				create(t, js, 0)
				edit(t, js, set)
				store := open(t, js)
				a, b := storetest.Client(t, store, "a", lock.Config{}), storetest.Client(t, store, "b", lock.Config{})
				held := hold(t, a, "leader")
				full := fill(t, a)
				storetest.Must(t, held.Renew(t.Context()))
				wantRefusal(t, full, "full", limit, "nats stream edit KV_"+bucketName(t))
				if _, err := b.TryAcquire(t.Context(), "leader"); !errors.Is(err, lock.ErrHeld) {
					t.Error("a lock that is held:", err)
				}
				storetest.Must(t, held.Release(t.Context()))
				use(t, b, "leader", 1)
				edit(t, js, func(c *jetstream.StreamConfig) { c.MaxBytes, c.MaxMsgs = -1, -1 })
				use(t, b, "new", 1)
			})
		}
		t.Run("limit-after-open", func(t *testing.T) {
			c := storetest.Client(t, create(t, js, 0), "a", lock.Config{})
			use(t, c, "old", 1)
			edit(t, js, func(c *jetstream.StreamConfig) { c.MaxMsgs = 1 })
			_, err := c.TryAcquire(t.Context(), "new")
			wantRefusal(t, err, "the bucket is full")
		})
	}
	t.Run("single", func(t *testing.T) { test(t, connect(t, shared)) })
	t.Run("cluster", func(t *testing.T) {
		slow.Test(t)
		_, js := embeddedCluster(t)
		test(t, js)
	})
}

func TestFullStorageIsNamed(t *testing.T) {
	t.Parallel()
	for cause, config := range map[string]string{
		"account's JetStream storage is full": jetStream(t, "") +
			"accounts { A { jetstream { max_file: 4000 }, users: [{user: app, password: secret}] } }\nno_auth_user: app",
		"server's JetStream storage is full": jetStream(t, "max_file_store: 4000"),
	} {
		store := create(t, dial(t, startProcess(t, "single", config).address), 0)
		var err error
		for i := 0; err == nil && i < 1000; i++ {
			_, err = store.CompareAndSwap(t.Context(), fmt.Sprint("key-", i), "", make([]byte, 1000))
		}
		wantRefusal(t, err, cause)
	}
}
