package random_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

func wantSetupError(t *testing.T, err error, cause string) {
	t.Helper()
	if !errors.Is(err, executor.ErrSetup) || !strings.Contains(err.Error(), cause) {
		t.Errorf("error %v, want a set-up error with %q", err, cause)
	}
}

func TestSetupErrors(t *testing.T) {
	for cause, lock := range map[string]expiring{
		"no such table":           {failure: "no such table"},
		"does not follow the ttl": {lease: func(time.Duration) time.Duration { return 10 * time.Second }},
		"every release fails, even without faults: access denied": {releaseFailure: "access denied"},
		"shortest_lease of 5s": {promises: history.Promises{ShortestLease: 5 * time.Second, NoRetake: true}},
	} {
		_, err := lock.campaign(t, "crash", 10)
		wantSetupError(t, err, cause)
	}
}

func TestSetupErrorInShards(t *testing.T) {
	cp := expiring{failure: "no such table"}.newCampaign(t, "crash", 2)
	shards := search.NewShardResult()
	for n := range cp.Seeds {
		shard, err := cp.RunShard(t.Context(), n, 1)
		if err != nil {
			t.Fatal(err)
		}
		shards.Add(shard)
	}
	_, err := cp.Merge(t.Context(), shards)
	wantSetupError(t, err, "no such table")
}

func TestSetupBypassedProxy(t *testing.T) {
	slow.Test(t)
	address := startLockServer(t)
	always := func(env *subject.Env) {
		env.Server.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err == nil {
				context.AfterFunc(env.Server.Lifetime, func() { _ = conn.Close() })
			}
			return conn, err
		}
	}
	afterDiscovery := func(env *subject.Env) {
		var once sync.Once
		proxy := env.Server.Dial
		always(env)
		direct := env.Server.Dial
		env.Server.Dial = func(ctx context.Context, network, to string) (net.Conn, error) {
			dial := direct
			once.Do(func() { dial = proxy })
			return dial(ctx, network, to)
		}
	}
	for name, c := range map[string]struct {
		adapt  func(*subject.Env)
		faults string
		hold   time.Duration // below half the ttl there is no prologue
		want   error
	}{
		"through the proxy":  {func(*subject.Env) {}, "partition", time.Second, nil},
		"after discovery":    {afterDiscovery, "partition", time.Second, executor.ErrSetup},
		"without a prologue": {always, "partition", time.Millisecond, executor.ErrSetup},
		"no network fault":   {always, "crash", time.Millisecond, nil},
	} {
		subject := adapted(libraryLock(), c.adapt)
		s := scenario.Scenario{
			Subject: subject.Name, Backend: "locks", Clients: 2, Kinds: fixture.Default(t, "", c.faults).Kinds,
			TTL: scenario.Duration(100 * time.Millisecond), Duration: scenario.Duration(time.Second),
		}.WithDefaults()
		s.Workload.HoldMax = scenario.Duration(c.hold)
		s, err := s.Draw(subject, 1, 0)
		if err == nil {
			_, err = random.Run(t.Context(), subject, s, backend.Server("locks", address))
		}
		if !errors.Is(err, c.want) {
			t.Errorf("%s: error %v, want %v", name, err, c.want)
		}
	}
}

// These bugs have the symptoms of set-up errors.
func TestSetupCheckKeepsViolations(t *testing.T) {
	for name, c := range map[string]struct {
		lock   expiring
		broken string
	}{
		"lease of ten ttl": {expiring{lease: func(ttl time.Duration) time.Duration { return 10 * ttl }}, verdict.Progress},
		"no expiry":        {expiring{lease: func(time.Duration) time.Duration { return time.Hour }}, verdict.Progress},
	} {
		if s, err := c.lock.campaign(t, "crash", 10); err != nil || property(t, s, c.broken).Verdict != verdict.Violation {
			t.Errorf("%s: error %v, want a violation of %s", name, err, c.broken)
		}
	}
}

// refusingStore refuses all writes.
type refusingStore struct{ lock.Store }

func (refusingStore) CompareAndSwap(context.Context, string, lock.Revision, []byte) (lock.Revision, error) {
	return "", lock.ErrRefused
}

func TestSetupErrorsLive(t *testing.T) {
	for cause, adapt := range map[string]func(*subject.Env){
		"cannot acquire the lock without faults": func(env *subject.Env) { env.Store = subjects.CASOnly(refusingStore{env.Store}) },
		"does not follow the ttl":                func(env *subject.Env) { env.Settings.TTL = time.Second },
	} {
		_, err := campaignLive(t, adapted(plainLive(plain{}), adapt), "lose-request", 1)
		wantSetupError(t, err, cause)
	}
}
