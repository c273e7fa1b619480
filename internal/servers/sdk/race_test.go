//go:build sdk

package sdk_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
)

type idleClient struct{}

func (idleClient) Run(context.Context) {}
func (idleClient) Crash()              {}

// raceWorld returns a race of two clients on a new server, and their stores.
func raceWorld(t *testing.T, name string) (*world.Live, *[2]lock.Store) {
	t.Helper()
	k := sdk.Backend(t, name)
	require.Enabled(t, k.Server)
	s := scenario.Scenario{Backend: name, Clients: 2, TTL: scenario.Duration(time.Minute)}.WithDefaults()
	s.Probe = &script.Probe{Race: "version 1"}
	server, err := world.OpenServer(t.Context(), reference.Subject(), s, fault.Fault{}, []backend.Kind{k})
	require.Server(t, k.Server, err)
	t.Cleanup(func() { must(t, server.Close()) })
	var stores [2]lock.Store
	boot := func(m world.Machine) (world.Client, error) {
		stores[m.Env().Client] = m.Env().Store
		return idleClient{}, nil
	}
	w, err := server.NewLive(t.Context(), world.Config{Subject: reference.Subject(), Scenario: s, Boot: boot, Log: world.LogTraffic}, false)
	must(t, err)
	t.Cleanup(func() { must(t, w.Close()) })
	must(t, w.Run(t.Context(), func(ctx context.Context, _ lock.Runtime) { must(t, context.Cause(ctx)) }))
	return w, &stores
}

// awaitHeld waits until the log has n requests that a fault has held and for which done holds.
func awaitHeld(t *testing.T, log *wire.Log, n int, done func(wire.Request) bool) {
	t.Helper()
	for deadline := time.Now().Add(recoveryTimeout); ; time.Sleep(time.Millisecond) {
		found := 0
		for _, r := range log.Since(0) {
			if r.Fault == fault.DelayRequest && done(r) {
				found++
			}
		}
		if found == n {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("found %d requests, want %d in %+v", found, n, log.Since(0))
		}
	}
}

// Three writes create the same key, so the one that is delivered first wins. Their callers have given up by then,
// which over HTTP closes their connections.
func TestRaceDeliversAbandonedWritesInReverse(t *testing.T) {
	slow.Test(t)
	for _, name := range []string{"nats", "dynamodb", "kubernetes", "redis"} {
		t.Run(name, func(t *testing.T) {
			w, stores := raceWorld(t, name)
			_, err := stores[0].CompareAndSwap(t.Context(), "warm", "", []byte("up")) // Redis learns the script
			must(t, err)
			ctx, giveUp := context.WithCancel(t.Context())
			var calls sync.WaitGroup
			var ends []func() error
			for i, value := range []string{"first", "second", "third"} {
				end, err := w.Inject(fault.Fault{Effect: fault.DelayRequest, Target: i % 2, Class: fault.Writes, Nth: 1}, nil)
				must(t, err)
				ends = append(ends, end)
				calls.Go(func() { _, _ = stores[i%2].CompareAndSwap(ctx, "k", "", []byte(value)) })
				awaitHeld(t, w.Requests(), i+1, func(wire.Request) bool { return true })
			}
			giveUp()
			if name != "redis" { // its client waits for a reply until the deadline
				calls.Wait()
			}
			defer calls.Wait()
			for i := range ends {
				must(t, ends[len(ends)-1-i]())
				awaitHeld(t, w.Requests(), i+1, func(r wire.Request) bool { return r.Replied > 0 })
			}
			if got := get(t, stores[1], "k"); got != "third" {
				t.Errorf("the %s write was applied", got)
			}
		})
	}
}

func TestRaceFileDeliversInReverse(t *testing.T) {
	slow.Test(t)
	const steps = `ttl 2m
A acquire
B acquire on second
A2 acquire on third
A start release
hold A WRITE as first
B start release
hold B WRITE as second
A2 start release
hold A WRITE as third
deliver third
A2 await -> ok
deliver second
B await -> ok
deliver first
A await -> ok
C try -> granted
`
	for name, op := range map[string]string{"nats": "kv.update", "dynamodb": "PutItem", "kubernetes": "update", "redis": "EVALSHA"} {
		t.Run(name, func(t *testing.T) {
			k := sdk.Backend(t, name)
			require.Enabled(t, k.Server)
			race, err := racefile.Parse([]byte(strings.ReplaceAll(steps, "WRITE", op)))
			must(t, err)
			r, err := explore.PlayRace(t.Context(), reference.Subject(), scenario.Scenario{Backend: name}, "reverse", race, false, k)
			require.Server(t, k.Server, err)
			held := slices.DeleteFunc(slices.Clone(r.Requests), func(q wire.Request) bool { return q.Fault != fault.DelayRequest })
			if r.Outcome.Status != executor.ProbeOK || len(held) != 3 {
				t.Fatalf("the outcome is %+v, after the requests %+v", r.Outcome, r.Requests)
			}
			for i, q := range held {
				t.Log(q.Text, "->", q.Reply)
				if q.Connection == 0 || q.Class != fault.Writes || q.Delivered < held[2].Sent || i > 0 && q.Delivered > held[i-1].Delivered {
					t.Errorf("request %d is no write on the wire that was held for its turn: %+v", i, q)
				}
			}
		})
	}
}
