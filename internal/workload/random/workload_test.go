package random_test

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// What the workload can do, it does.
func TestWorkloadCoversAllOperations(t *testing.T) {
	first := fixture.FirstSeed(t)
	ops := map[history.Op]int{}
	requests := map[history.Op]int{}
	tasks, several := 0, 0
	s := fixture.Default(t, reference.Name, "all")
	s.Locks = 3
	seeds := max(20, fixture.Count(20, 10)) // no single seed shows everything
	for seed := first; seed < first+uint64(seeds); seed++ {
		asking, holding := map[int]map[int]bool{}, map[int]int{}
		for _, e := range simulated(t, fixture.Draw(t, s, seed)).History {
			ops[e.Op]++
			if e.Requests > 0 {
				requests[e.Op]++
			}
			if asking[e.Client] == nil {
				asking[e.Client] = map[int]bool{}
			}
			switch {
			case e.Op == history.OpAcquire && e.Phase == history.Invoke:
				asking[e.Client][e.Process] = true
				tasks = max(tasks, len(asking[e.Client]))
			case e.Op == history.OpAcquire:
				delete(asking[e.Client], e.Process)
			case e.Op == history.OpCrash:
				clear(asking[e.Client])
				holding[e.Client] = 0
			}
			switch {
			case e.Op == history.OpAcquire && e.Phase == history.OK:
				if holding[e.Client]++; holding[e.Client] > 1 {
					several++
				}
			case e.Op == history.OpRelease && e.Phase == history.Invoke:
				holding[e.Client]--
			}
		}
	}
	for _, op := range []history.Op{
		history.OpGiveUp, history.OpAsk, history.OpInspect, history.OpClose, history.OpRenew,
	} {
		if ops[op] == 0 {
			t.Errorf("nothing was recorded of %v", op)
		}
	}
	for _, op := range []history.Op{
		history.OpAcquire, history.OpRenew, history.OpRelease, history.OpInspect,
	} {
		if requests[op] == 0 {
			t.Errorf("the requests of %v were not counted", op)
		}
	}
	if tasks < 2 || several == 0 {
		t.Errorf("at most %d acquires of a client at once, %d grants while holding another", tasks, several)
	}
}

// An older scenario file lacks the newer probabilities, and must run without their operations.
func TestWorkloadOmittedFieldsAreOff(t *testing.T) {
	b, err := fixture.Draw(t, fixture.Default(t, reference.Name, "all"), 7).Encode()
	if err != nil {
		t.Fatal(err)
	}
	var file map[string]any
	if err := json.Unmarshal(b, &file); err != nil {
		t.Fatal(err)
	}
	maps.DeleteFunc(file["workload"].(map[string]any), func(key string, _ any) bool {
		name, isProbability := strings.CutSuffix(key, "_permille")
		return isProbability && !slices.Contains([]string{"try", "give_up", "abandon", "die"}, name)
	})
	delete(file, "leases")
	if b, err = json.Marshal(file); err != nil {
		t.Fatal(err)
	}
	s, err := scenario.Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range simulated(t, s).History {
		switch e.Op {
		case history.OpAsk, history.OpInspect, history.OpClose:
			t.Fatalf("%v in the run of an old file", e.Op)
		}
	}
}

// ownTTL makes a contender use its own ttl instead of the one in the record.
type ownTTL struct {
	subject.RawStore
	ttl time.Duration
}

func (s ownTTL) Capabilities() lock.Capabilities { return lock.Capabilities{} }

func (s ownTTL) Get(ctx context.Context, key string) (lock.Record, error) {
	rec, err := s.RawStore.Get(ctx, key)
	var fields map[string]any
	if err != nil || json.Unmarshal(rec.Value, &fields) != nil {
		return rec, err
	}
	if holder, ok := fields["holder"].(map[string]any); ok {
		holder["ttl_ms"] = s.ttl.Milliseconds()
	}
	rec.Value, _ = json.Marshal(fields)
	return rec, err
}

// A contender that ignores the holder's ttl is caught only if the clients' settings differ.
func TestWorkloadSpreadCatchesIgnoredTTL(t *testing.T) {
	tested, err := registry.Find(reference.Name)
	if err != nil {
		t.Fatal(err)
	}
	open := tested.New
	tested.New = func(env subject.Env) (subject.Locker, error) {
		env.Store = ownTTL{env.Store, env.Settings.TTL}
		return open(env)
	}
	base := fixture.Default(t, reference.Name, "none")
	for spread, want := range map[uint64]verdict.Status{0: verdict.OK, 1000: verdict.Violation} {
		base.Workload.Spread = spread
		seeds := fixture.Count(30, 10)
		if want == verdict.Violation {
			seeds = max(seeds, 30) // not every seed shows it, and the campaign stops at the first that does
		}
		s := campaign(t, search.Campaign{Base: base, First: fixture.FirstSeed(t), Seeds: seeds, Subject: tested, StopAfter: 1})
		if p := property(t, s, verdict.MutualExclusion); p.Verdict != want {
			t.Errorf("spread %d: %s: %s, want %s", spread, p.Verdict, p.Detail, want)
		}
	}
}
