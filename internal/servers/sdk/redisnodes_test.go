//go:build sdk

package sdk_test

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/slow"
)

// redisClient returns a client that never repeats a command.
func redisClient(t *testing.T, address string) *goredis.Client {
	client := goredis.NewClient(&goredis.Options{Addr: address, MaxRetries: -1, ReadTimeout: recoveryTimeout})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantRedisValue checks the key k on a new connection.
func wantRedisValue(t *testing.T, address, want string) {
	t.Helper()
	if got, err := redisClient(t, address).Get(t.Context(), "k").Result(); err != nil || got != want {
		t.Fatalf("%s has %q, %v; want %q", address, got, err, want)
	}
}

func TestRedisQuorumRestartsOneServer(t *testing.T) {
	slow.Test(t)
	opened := open(t, sdk.Backend(t, "redis-quorum"))
	addresses := backend.Addresses(opened, 0)
	if len(addresses) != 3 || addresses[0] != opened.Address(0) {
		t.Fatalf("addresses %v, address %s", addresses, opened.Address(0))
	}
	for _, address := range addresses {
		must(t, redisClient(t, address).Set(t.Context(), "k", address, 0).Err())
	}
	for range 2 {
		must(t, opened.Faults().Stop())
		for i, address := range addresses {
			if err := redisClient(t, address).Ping(t.Context()).Err(); (err != nil) != (i == 0) {
				t.Errorf("server %d: %v", i, err)
			}
		}
		must(t, opened.Faults().Start())
		for _, address := range addresses {
			wantRedisValue(t, address, address)
		}
	}
}

func TestRedisFailoverKeepsAcknowledgedWrites(t *testing.T) {
	slow.Test(t)
	opened := open(t, sdk.Backend(t, "redis-replica"))
	for round := range 3 {
		// Writers run until their connection to the old primary breaks.
		var acknowledged atomic.Int64
		var started, writers sync.WaitGroup
		key := strconv.Itoa(round)
		for range 4 {
			conn := redisClient(t, opened.Address(0)).Conn()
			started.Add(1)
			writers.Go(func() {
				defer conn.Close()
				first := sync.OnceFunc(started.Done)
				defer first()
				for conn.Incr(context.Background(), key).Err() == nil {
					acknowledged.Add(1)
					first()
				}
			})
		}
		started.Wait()
		restore, err := opened.Faults().Failover()
		must(t, err)
		writers.Wait()
		got, err := redisClient(t, opened.Address(0)).Get(t.Context(), key).Int64()
		if err != nil || got < acknowledged.Load() {
			t.Fatalf("round %d: %d writes were acknowledged, and the new primary has %d, %v", round, acknowledged.Load(), got, err)
		}
		if round > 0 { // a failover may begin before the last has ended
			must(t, restore())
		}
	}
}

// WAIT counts the replica unless it is detached, and each new replica is at the second address.
func TestRedisReplicaAddress(t *testing.T) {
	slow.Test(t)
	opened := open(t, sdk.Backend(t, "redis-replica"))
	addresses := backend.Addresses(opened, 0)
	if len(addresses) != 2 {
		t.Fatalf("addresses %v", addresses)
	}
	write := func(value string, replicas int64, timeout time.Duration) {
		t.Helper()
		client := redisClient(t, addresses[0])
		must(t, client.Set(t.Context(), "k", value, 0).Err())
		if n, err := client.Wait(t.Context(), 1, timeout).Result(); n != replicas || err != nil {
			t.Fatalf("%s: WAIT returned %d, %v", value, n, err)
		}
	}
	for _, kept := range []string{"first", "second", "third"} {
		write(kept, 1, recoveryTimeout)
		failover, err := opened.Faults().LoseWrites()
		must(t, err)
		write("lost", 0, 50*time.Millisecond)
		wantRedisValue(t, addresses[1], kept)
		must(t, failover())
	}
}

// min-replicas-to-write looks like a way to make sure that a replica has a lock, and a detached replica
// seems to confirm that. Only one that lags shows that it is not.
func TestRedisReplicaLags(t *testing.T) {
	slow.Test(t)
	ctx, opened := t.Context(), open(t, sdk.Backend(t, "redis-replica"))
	addresses := backend.Addresses(opened, 0)
	primary := redisClient(t, addresses[0])
	must(t, primary.Set(ctx, "k", "free", 0).Err())
	must(t, primary.Wait(ctx, 1, recoveryTimeout).Err())
	must(t, primary.ConfigSet(ctx, "min-replicas-to-write", "1").Err())

	must(t, opened.Faults().Lag(5*time.Second))
	must(t, primary.Set(ctx, "k", "held", 0).Err())
	if n, err := primary.Wait(ctx, 1, 50*time.Millisecond).Result(); n != 0 || err != nil {
		t.Fatalf("WAIT returned %d, %v", n, err)
	}
	wantRedisValue(t, addresses[1], "free")
	must(t, opened.Faults().Lag(0))
	wantRedisValue(t, addresses[1], "held")

	failover, err := opened.Faults().LoseWrites()
	must(t, err)
	for err == nil { // until the primary has noticed
		err = primary.Set(ctx, "k", "lost", 0).Err()
	}
	if !goredis.HasErrorPrefix(err, "NOREPLICAS") {
		t.Errorf("a write without a replica: %v", err)
	}
	must(t, failover())
}

func TestRedisLoseWrites(t *testing.T) {
	slow.Test(t)
	opened := open(t, sdk.Backend(t, "redis-replica"))
	address := opened.Address(0)
	for _, kept := range []string{"first", "second"} {
		client := redisClient(t, address)
		must(t, client.Set(t.Context(), "k", kept, 0).Err())
		failover, err := opened.Faults().LoseWrites()
		must(t, err)
		must(t, client.Set(t.Context(), "k", "lost", 0).Err())
		wantRedisValue(t, address, "lost")
		must(t, failover())
		wantRedisValue(t, address, kept)
	}
}
