package report

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// runView returns the view of one history, with the checker's own verdict.
func runView(r *executor.Result) *view {
	s := search.Summarize(r)
	s.Verdict, s.Vacuous, s.Base.TTL = r.Verdict.Verdict, r.Verdict.Vacuous, scenario.Duration(r.Params.TTL)
	return seedsView(s)
}

// seedsView returns the view of one or more random runs.
func seedsView(s *search.Summary) *view {
	v := &view{Findings: seedFindings(s), Outcome: seedsOutcome(s), random: newRandomData(s),
		Subject: cmp.Or(s.Base.Subject, "recorded history"), Backend: s.Base.Backend, Verdict: s.Verdict, Interrupted: s.Interrupted,
		Warnings: seedWarnings(s), TTL: s.Base.TTL.D(), TraceHash: hexHash(s.HashOfHashes), WallSeconds: rounded(s.Counters.Wall.Seconds())}
	v.Other = s.Base.OtherSubject
	v.Title = titleOf(v.Subject+when(v.Other != "", " with "+v.Other), v.Backend)
	if s.Sample != nil && s.Sample.Server != "" && !scenario.Simulated(v.Backend) {
		v.Server = s.Sample.Server
		v.Title += " (" + v.Server + ")"
	}
	switch first := s.Base.Seed; {
	case v.Backend == "":
	case isOneRun(s):
		v.Title, v.TraceHash = v.Title+", "+s.Sample.Scenario.Label(), hexHash(s.Sample.TraceHash)
	case s.Gaps || s.Interrupted || s.Seeds < s.Requested: // the seeds that ran need not be contiguous
		v.Title += fmt.Sprintf(", seeds from %d", first)
	default:
		v.Title += fmt.Sprintf(", seeds %d-%d", first, first+uint64(s.Seeds-1))
	}
	if len(s.Groups) > 1 {
		var groups []string
		for _, kinds := range s.Groups {
			groups = append(groups, faultsFlag(kinds, v.Backend))
		}
		v.Notes = []string{"the seeds took turns with each of these faults: " + clauses(groups...)}
	}
	v.random.Properties = seedProperties(s)
	v.addProperties(v.random.Properties)
	v.Tables = append(v.Tables, v.random.tables(s, v.TraceHash)...)
	return v
}

func isOneRun(s *search.Summary) bool { return s.Seeds == 1 && s.Requested < 2 && s.Sample != nil }

// seedFindings returns a finding for each way in which seeds failed, and one for the first seed that was undecided.
func seedFindings(s *search.Summary) (all []entry) {
	add := func(r *executor.Result, seeds int) {
		f, ok := finding.OfRun(r)
		f.Shown, f.Runs = seeds, s.Seeds
		if i := slices.IndexFunc(all, func(e entry) bool { return e.Title == f.Title && e.Unconfirmed == f.Unconfirmed }); i >= 0 {
			all[i].Shown = seeds
		} else if ok {
			all = append(all, entry{Finding: f})
		}
	}
	if len(s.Failures) > 0 {
		add(s.Failures[0], s.Failed)
	}
	for _, m := range s.Mechanisms {
		add(cmp.Or(m.Shrunk, m.Run), m.Seeds)
	}
	if len(s.Undecided) > 0 {
		add(s.Undecided[0], s.UndecidedCount)
	}
	return all
}

func seedsOutcome(s *search.Summary) string {
	runs, interrupted := humanize.Counted(s.Seeds, "seed"), ""
	switch {
	case isOneRun(s) && s.Sample.Verdict.Malformed != "":
		return "the history could not be checked: " + s.Sample.Verdict.Malformed
	case !s.Interrupted:
	case isOneRun(s):
		interrupted = "interrupted after " + humanize.Duration(s.Sample.Params.End) + " of " +
			humanize.Duration(s.Base.Length()+s.Sample.Guarantees().SlowNetwork(&s.Sample.Params))
	case s.Requested > 0:
		interrupted = "interrupted after " + humanize.Count(s.Seeds) + " of " + humanize.Counted(s.Requested, "seed")
	default:
		interrupted = "interrupted after " + runs
	}
	switch {
	case s.Verdict == verdict.Violation && isOneRun(s):
		return interrupted
	case s.Verdict == verdict.Violation:
		return clauses(interrupted, humanize.Count(s.Failed)+" of "+runs+" failed")
	case s.Interrupted:
		return interrupted + "; no violation until then"
	case s.Vacuous != "":
		return "no violation, but that proves nothing: " + s.Vacuous
	case s.Verdict != verdict.OK:
		return humanize.Count(s.UndecidedCount) + " of " + humanize.Counted(s.Seeds, "run") + " ended unknown"
	case slices.ContainsFunc(s.Properties, isLimitation):
		return "no violation, but a limitation"
	}
	return "no violation"
}

// seedWarnings returns what qualifies the verdict.
func seedWarnings(s *search.Summary) (all []string) {
	if storeBroken(s) {
		blame := "A violation is caused by the store, not by the lock."
		if p, _ := verdict.Decisive(s.Properties, verdict.Violation); p.DespiteStore {
			blame = "The lock promises to recover from that, and did not. Other violations may be caused by the store."
		}
		all = append(all, "Store contract broken: a fault made the store break its contract. "+blame)
	}
	if beyond := s.Base.Plan.Uncovered(s.Base.MaxClockDriftPPM); len(beyond) > 0 && isOneRun(s) {
		promised := "nothing"
		if s.Sample.Guarantees().Recovery > 0 {
			promised = "only recovery"
		}
		all = append(all, "Beyond the promise: the lock promises "+promised+" under "+joinWords(beyond.Effects())+" as strong as this.")
	}
	if c := s.Counters; 2*c.Stalled > c.Virtual {
		all = append(all, fmt.Sprintf("Host overloaded: it was stalled for %s of %s. Stalls do not count against a lock, "+
			"so a slow one can pass. Repeat the run on an idle machine.", humanize.Duration(c.Stalled), humanize.Duration(c.Virtual)))
	}
	return all
}

// seedProperties returns the rules and the promised properties, without what holds for only one of many seeds.
func seedProperties(s *search.Summary) (all []verdict.Property) {
	for _, p := range s.Properties {
		if p.Unpromised {
			continue
		}
		if s.Seeds > 1 {
			p.Events = nil
		}
		if s.Seeds > 1 && p.Verdict == verdict.OK && !isLimitation(p) {
			p.Detail = "held in " + humanize.Counted(s.Seeds, "seed")
		}
		p.Detail = clean(p.Detail)
		all = append(all, p)
	}
	return all
}

// isLimitation reports whether p did not hold, in a way that does not fail the run. What happens to a resource
// that ignores the lock's tokens is not the lock's doing.
func isLimitation(p verdict.Property) bool {
	return p.Lacks != "" || p.Informational && p.Verdict == verdict.Violation && p.Name != verdict.ProtectedEffectUnfenced
}

// propertyLabel returns what a property counts as.
func propertyLabel(p verdict.Property) string {
	switch {
	case isLimitation(p):
		return "limitation"
	case p.Informational:
		return "informational"
	case p.Verdict != verdict.NotApplicable:
		return p.Verdict.String()
	}
	return "not checked"
}

// propertyGroups has the heading for the properties of each basis, in the order in which a report shows them.
var propertyGroups = []struct {
	basis   verdict.Basis
	heading string
}{{verdict.Rule, "rules"}, {verdict.Promise, "promises"}, {verdict.Oracle, "oracle"}}

// ruleMeanings says in a few words what it means that a rule held.
var ruleMeanings = map[string]string{
	verdict.MutualExclusion:  "the lock never had too many holders",
	verdict.LossNotification: "a holder that lost its lease knew in time",
	verdict.LeaseRetention:   "no lease ended too early",
	verdict.Progress:         "a free lock was granted once the faults had ended",
	verdict.Termination:      "every call returned in time",
}

// addProperties adds the properties as checks, and as a detailed table for each group. The summary gets a table
// of those that did not hold, and one that explains the rules that did. The oracle of the reference lock is only
// in the detailed table, unless it has failed.
func (v *view) addProperties(properties []verdict.Property) {
	others, held := table{brief: true}, table{Title: "rules that held", brief: true}
	promises := 0
	for _, group := range propertyGroups {
		detailed := table{Title: group.heading, detail: true}
		for _, p := range properties {
			if cmp.Or(p.Basis, verdict.Rule) != group.basis {
				continue
			}
			detailed.add(p.Name, propertyLabel(p), propertyDetail(p))
			if p.Basis == verdict.Oracle && p.Verdict != verdict.Violation && p.Verdict != verdict.Unknown {
				continue
			}
			v.Checks = append(v.Checks, propertyCheck(p, group.heading))
			switch {
			case propertyLabel(p) != verdict.OK.String():
				others.addProperty(p, group.heading)
			case group.basis == verdict.Rule:
				held.add(p.Name, ruleMeanings[p.Name])
			default:
				promises++
			}
		}
		if len(detailed.Rows) > 0 {
			v.Tables = append(v.Tables, detailed)
		}
	}
	if promises > 0 {
		held.add("promises", humanize.Count(promises)+" of the lock's own")
	}
	v.Tables = append(v.Tables, others, held)
}

func propertyDetail(p verdict.Property) string { return p.Detail + " (" + p.Counts() + ")" }

func propertyCheck(p verdict.Property, group string) check {
	c := check{group: group, name: p.Name, message: p.Detail, status: p.Verdict}
	if p.Informational || isLimitation(p) {
		c.status = verdict.NotApplicable
	}
	return c
}

// addProperty adds the name of p to the row for its group and its result. A limitation gets a row of its own.
func (t *table) addProperty(p verdict.Property, group string) {
	label := propertyLabel(p)
	switch row := slices.IndexFunc(t.Rows, func(r []string) bool { return r[0] == group && r[1] == label }); {
	case isLimitation(p):
		t.add(group, label, p.Name+": "+propertyDetail(p))
	case p.Informational:
	case row < 0:
		t.add(group, label, p.Name)
	default:
		t.Rows[row][2] += ", " + p.Name
	}
}
