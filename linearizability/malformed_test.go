package linearizability_test

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// runOfKind returns the history of a script of historytest.Parse, with the least header that its kind needs.
func runOfKind(kind history.Kind, script string) (history.Params, history.Events) {
	p, h := historytest.Parse("TTL=1000000000 Clients=3;" + script)
	p.Kind = kind
	if kind.IsProbe() {
		p.Profile = new(history.Profile)
	}
	switch kind {
	case history.KindLeader:
		p.Profile.Work.Every = 1
	case history.KindTasks:
		p.Contract.Delivery = history.AtLeastOnce
	}
	return p, h
}

func TestMalformedProbes(t *testing.T) {
	for _, c := range []struct {
		kind         history.Kind
		script, want string
	}{
		{history.KindTasks, "drain! c1 1-2", "client must be 0"},
		{history.KindTasks, "submit! c1 1 Task=a", "client must be 0"},
		{history.KindTasks, "drain! c0 1", "no drain has begun"},
		{history.KindTasks, "drain! c0 1-4; drain! c0 2-3", "the previous drain has not ended"},
		{history.KindTasks, "acquire c0 1-2", `kind "tasks" has no acquire`},
		{history.KindTasks, "work! c0 1 info", `kind "tasks" has no work`},
		{history.KindLeader, "task! c0 1-2 Task=a", `kind "leader" has no task`},
		{history.KindLeader, "crash c0 1", `kind "leader" has no crash`},
		{history.KindLibrary, "work! c0 1 info", `kind "library" has no work`},
		{history.KindRandom, "task! c0 1-2 Task=a", `kind "random" has no task`},
		{history.KindLibrary, "stall! c0 1", "no stall has begun"},
		{history.KindLibrary, "acquire c0 1-2; extend! c0 3-4 Grant=2", "grant 2 is unknown"},
		{history.KindLibrary, "acquire c0 1-2; extend! c1 3-4 Grant=1", "grant 1 belongs to c0"},
		{history.KindLibrary, "TTL=0", "a probe needs a ttl"},
		{history.KindLibrary, "TTL=1000000000000000000", "is out of range"},
		{history.KindRandom, "paused c3 1-2", "client 3 is out of range"},
	} {
		p, h := runOfKind(c.kind, c.script)
		if err := linearizability.Validate(p, h); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s, %s: got %v, want %q", c.kind, c.script, err, c.want)
		}
	}
}

func TestProbeThatTestedNothingIsUnknown(t *testing.T) {
	for kind, tested := range map[history.Kind]string{
		history.KindLibrary: "acquire c0 5-6",
		history.KindLeader:  "work! c0 5 info",
		history.KindTasks:   "task! c0 5-6 Task=a",
		"other":             "acquire c0 5-6",
	} {
		for script, want := range map[string]verdict.Status{
			"":                         verdict.Unknown,
			"start! c0 1; cut! c0 2-3": verdict.Unknown,
			"start! c0 1;" + tested:    verdict.OK,
		} {
			p, h := runOfKind(kind, script)
			if v := linearizability.Check(t.Context(), p, h); v.Verdict != want || v.Malformed != "" {
				t.Errorf("%s, %q: got %v (%s%s), want %v", kind, script, v.Verdict, v.Vacuous, v.Malformed, want)
			}
		}
	}
}

func TestIdleReplicaIsFoundWithoutNumberOfClients(t *testing.T) {
	p, h := runOfKind(history.KindTasks, "Clients=0 End=3600000000000; start! c0 1; task! c0 5-6 Task=a")
	if v := linearizability.Check(t.Context(), p, h); v.Verdict != verdict.Violation {
		t.Errorf("got %v (%s%s)", v.Verdict, v.Vacuous, v.Malformed)
	}
}
