package linearizability

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// genTaskHistory returns a history in which replicas begin the same task several times, with faults in between.
func genTaskHistory(t *rapid.T) (history.Params, history.Events) {
	text := "renewed; Clients=3 Delivery=at-least-once; start! c0 1; start! c1 1; start! c2 1"
	if rapid.Bool().Draw(t, "crash") { // it excuses one repetition
		text += "; task! c0 2- Task=a; exit! c0 3 info; start! c0 4"
	}
	at := 3000
	for range rapid.IntRange(2, 6).Draw(t, "items") {
		item := rapid.SampledFrom([]string{"task! c%d %d-%d Task=a", "task! c%d %d-%d Task=a", "cut! c%d %d-%d", "pause! c%d %d-%d"}).Draw(t, "item")
		end := at + rapid.SampledFrom([]int{10, 2000}).Draw(t, "length")
		text += "; " + fmt.Sprintf(item, rapid.IntRange(0, 2).Draw(t, "client"), at, end)
		at = end + rapid.SampledFrom([]int{1, 3000}).Draw(t, "gap")
	}
	p, h := probeHistory(text)
	p.Kind = history.KindTasks
	p.Profile.Work = history.Work{Every: history.Duration(500 * time.Millisecond), Tasks: history.TaskProfile{Ends: true, Loaded: true}}
	return p, h
}

// The rules find the same with and without Strict, which changes only the grades.
func TestStrictKeepsEvidence(t *testing.T) {
	p, h := randomHistory("renewed; cut! c0 10-600; acquire c0 2000-2001; acquire c1 2000-2002")
	plain := checked(t, verdict.MutualExclusion, p, h)
	p.Strict = true
	if strict := checked(t, verdict.MutualExclusion, p, h); strict.Counts() != plain.Counts() {
		t.Errorf("%q becomes %q", plain.Counts(), strict.Counts())
	}
}

func TestStrictOnlyAddsViolations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var p history.Params
		var h history.Events
		switch rapid.SampledFrom([]string{"random", "probe", "tasks"}).Draw(t, "kind") {
		case "random":
			p, h = genHistory(t, rapid.IntRange(2, 40).Draw(t, "events"))
		case "probe":
			p, h = probeHistory(rapid.SampledFrom(probeCases).Draw(t, "case").history)
		default:
			p, h = genTaskHistory(t)
		}
		if rapid.Bool().Draw(t, "stalls") {
			from := time.Duration(rapid.IntRange(0, 10).Draw(t, "from")) * time.Second
			p.Stalls = []history.Stall{{From: from, To: from + 2*time.Second}}
		}
		p.Strict = false
		plain := Check(context.Background(), p, h)
		p.Strict = true
		strict := Check(context.Background(), p, h)
		if plain.Malformed != "" || verdict.Worst(plain.Verdict, strict.Verdict) != strict.Verdict {
			t.Fatalf("the verdict %s becomes %s %s", plain.Verdict, strict.Verdict, plain.Malformed)
		}
		for _, s := range plain.Symptoms {
			same := func(o verdict.Symptom) bool {
				return o.Kind == s.Kind && o.Detail == s.Detail && o.Lacks == s.Lacks && o.Violates() == !s.Undecided
			}
			if !slices.ContainsFunc(strict.Symptoms, same) {
				t.Fatalf("%+v is not among %+v", s, strict.Symptoms)
			}
		}
		for i, property := range plain.Properties {
			if property.Verdict == verdict.Violation && !property.Informational && strict.Properties[i].Detail != property.Detail {
				t.Fatalf("%q becomes %q", property.Detail, strict.Properties[i].Detail)
			}
		}
	})
}
