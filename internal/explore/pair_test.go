package explore_test

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
)

func pair(t *testing.T, a, b subjects.Subject) (subjects.Subject, scenario.Scenario) {
	t.Helper()
	s := watchable
	b.Name, s.OtherSubject = "other", "other"
	both, err := world.Pair(a, b)
	if err != nil {
		t.Fatal(err)
	}
	return both, s
}

type prefixed struct{ subject.Locker }

func (p prefixed) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	return p.Locker.Acquire(ctx, "v2-"+name, o)
}

func TestPairWithDifferentKeysHasTwoHolders(t *testing.T) {
	v1, v2 := toy{}.subject(), toy{}.subject()
	v2.New = func(env subject.Env) (subject.Locker, error) {
		l, err := v1.New(env)
		return prefixed{l}, err
	}
	c := explore.Config{Only: []string{"A.acquire"}} // in which the other subject makes no call
	wantVerdict(t, run(t, v2, watchable, c), verdict.OK)
	both, s := pair(t, v1, v2)
	if got := ids(run(t, both, s, c), false); !slices.ContainsFunc(got, func(id string) bool { return strings.HasSuffix(id, "/two-holders") }) {
		t.Errorf("found %q", got)
	}
}

// What is measured of the victim must not be demanded of the other subject.
func TestPairOfCompatibleLocksPasses(t *testing.T) {
	slow.Test(t)
	for name, toys := range map[string][2]toy{
		"deadline":    {{}, {noDeadline: true}},
		"waiting":     {{watches: true}, {manual: true, reentrant: true}},
		"loss signal": {{renews: true, signals: true}, {renews: true, noDeadline: true}},
	} {
		t.Run(name, func(t *testing.T) {
			for i := range toys {
				both, s := pair(t, toys[i].subject(), toys[1-i].subject())
				wantVerdict(t, run(t, both, s, explore.Config{}), verdict.OK)
			}
		})
	}
}

func TestPairNeedsOneContract(t *testing.T) {
	promising := func(p history.Promises) subjects.Subject {
		s := toy{}.subject()
		s.Promises = func(subject.Settings) history.Promises { return p }
		return s
	}
	for want, other := range map[string]subjects.Subject{
		"other declares a renewed lease": toy{renews: true}.subject(),
		"threads of a client share":      toy{sharedByThreads: true}.subject(),
		"permits":                        promising(history.Promises{Holders: 2}),
		"fenced_only":                    promising(history.Promises{FencedOnly: true, Tokens: true}),
	} {
		both, s := pair(t, toy{}.subject(), other)
		if _, err := explore.Run(t.Context(), both, s, explore.Config{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestPairListsWhatOnlyOneHas(t *testing.T) {
	both, _ := pair(t, toy{}.subject(), toy{reentrant: true}.subject())
	if got := world.Unshared(both, subject.Settings{}); len(got) != 1 || !strings.HasPrefix(got[0], "the reentry of other") {
		t.Errorf("got %q", got)
	}
}

// The first run of a probe has shared processes, and its repetition new ones.
func TestPairOfProgramsStartsBoth(t *testing.T) {
	slow.Test(t)
	address := serveLocks(t)
	program := func(quirk string) subjects.Subject {
		s, err := world.Command(t.Context(), backend.Kind{}, quirk, os.Args[0], "adapter", quirk, address, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	both, s := pair(t, program("none"), program("grants all"))
	s.Backend, s.World = backend.TCPPrefix+address, nil
	found := run(t, both, s, explore.Config{Only: []string{"A.acquire+B.wait"}}).Findings
	if len(found) == 0 || found[0].Symptom.Kind != verdict.TwoHolders || found[0].Shown < 2 {
		t.Errorf("found %+v", found)
	}
}
