package report

import (
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// headline summarizes a section in one sentence. lead describes the section as a whole,
// and found quotes the deciding property. Either may be empty.
type headline struct{ lead, found string }

func (h headline) String() string {
	if h.lead == "" || h.found == "" {
		return h.lead + h.found
	}
	return h.lead + "; " + h.found
}

// resultHeadline returns the headline of a run.
func resultHeadline(r *harness.Result) headline {
	if r.Verdict.Malformed != "" {
		return headline{lead: "the history could not be checked: " + r.Verdict.Malformed}
	}
	found := decidedBy(r.Verdict.Verdict, r.Verdict.Properties) + because(r)
	switch {
	case r.Interrupted:
		text := "interrupted after " + humanize.Duration(r.Params.End) + " of " + humanize.Duration(r.Scenario.Length())
		if found == "" {
			return headline{lead: text + "; no violation until then"}
		}
		return headline{text, found}
	case found != "":
		return headline{found: found}
	case r.Verdict.Vacuous != "":
		return headline{lead: "no violation, but that proves nothing: " + r.Verdict.Vacuous}
	case r.Verdict.Verdict == verdict.OK:
		return headline{lead: plural(countOK(r.Verdict.Properties), "property", "properties") + " held", found: limitationsOf(r.Verdict.Properties)}
	}
	return headline{lead: "nothing was proved"}
}

// because returns a clause with the cause of a mutual exclusion violation, if it is known.
func because(r *harness.Result) string {
	if r.Cause == "" {
		return ""
	}
	return ", because " + r.Cause
}

// decidedBy quotes the property that explains the verdict, if that is a violation or unknown.
// Otherwise it returns "".
func decidedBy(status verdict.Status, properties []verdict.Property) string {
	if p, ok := verdict.Decisive(properties, status); ok && (status == verdict.Violation || status == verdict.Unknown) {
		return p.Name + ": " + p.Detail
	}
	return ""
}

// limitationsOf names the properties that are limitations, or returns "" if there is none.
func limitationsOf(properties []verdict.Property) string {
	var names []string
	for _, p := range properties {
		if isLimitation(p) {
			names = append(names, p.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "limitation: " + strings.Join(names, ", ")
}

// countOK counts the properties that held, ignoring informational ones.
func countOK(properties []verdict.Property) int {
	n := 0
	for _, p := range properties {
		if !p.Informational && p.Verdict == verdict.OK {
			n++
		}
	}
	return n
}

// storeBrokenWarning says whose fault the violations are after the store broke its contract.
func storeBrokenWarning(properties []verdict.Property) string {
	const lead = "Store contract broken: a fault made the store break its contract. "
	if p, _ := verdict.Decisive(properties, verdict.Violation); p.Name == verdict.Recovery {
		return lead + "The lock promises to recover from that, and did not. Other violations may be caused by the store."
	}
	return lead + "A violation is caused by the store, not by the lock."
}

// resultWarnings returns the warnings that qualify a run's verdict.
func resultWarnings(r *harness.Result) []string {
	var all []string
	if r.Verdict.StoreContractBroken {
		all = append(all, storeBrokenWarning(r.Verdict.Properties))
	}
	if beyond := r.Scenario.Plan.Uncovered(r.Scenario.MaxClockDriftPPM); len(beyond) > 0 {
		who := "the lock promises nothing"
		if r.Params.Promises.Recovery > 0 {
			who = "the lock promises only recovery"
		}
		all = append(all, "Beyond the promise: "+who+" under "+joinKinds(beyond.Effects())+" as strong as this.")
	}
	return append(all, overloadWarning(r.Counters)...)
}

// overloadWarning returns a warning if the host was stalled for most of the time.
func overloadWarning(c harness.Counters) []string {
	if 2*c.Stalled <= c.Virtual {
		return nil
	}
	return []string{fmt.Sprintf("Host overloaded: it was stalled for %s of %s. Stalls do not count against a lock, "+
		"so a slow one can pass. Repeat the run on an idle machine.", humanize.Duration(c.Stalled), humanize.Duration(c.Virtual))}
}

// worldName returns the display name of a backend.
func worldName(backend string) string {
	if backend == scenario.BackendSim {
		return "the simulator"
	}
	return backend
}

// summaryHeadline returns the headline of a sweep.
func summaryHeadline(s *search.Summary) headline {
	seeds := humanize.Counted(s.Seeds, "seed")
	found := decidedBy(s.Verdict, sweepProperties(s))
	switch {
	case s.Interrupted:
		return interruptedHeadline(s)
	case s.Verdict == verdict.Violation && s.Failed > 0 && s.Seeds > 1:
		return headline{humanize.Count(s.Failed) + " of " + seeds + " failed", found}
	case s.Vacuous != "":
		return headline{lead: "no violation in " + seeds + ", but that proves nothing: " + s.Vacuous}
	case s.Verdict == verdict.OK:
		return headline{lead: "no violation in " + seeds, found: limitationsOf(s.Properties)}
	case s.Seeds == 1 && found != "":
		return headline{found: found}
	case s.UndecidedCount > 0:
		return headline{humanize.Count(s.UndecidedCount) + " of " + seeds + " ended unknown", found}
	}
	return headline{"nothing was proved in " + seeds, found}
}

// interruptedHeadline returns the headline of an interrupted sweep.
func interruptedHeadline(s *search.Summary) headline {
	text := "interrupted after " + humanize.Counted(s.Seeds, "seed")
	if s.Requested > 0 {
		text = "interrupted after " + humanize.Count(s.Seeds) + " of " + humanize.Counted(s.Requested, "seed")
	}
	found := decidedBy(s.Verdict, sweepProperties(s))
	switch {
	case s.Seeds == 0:
		return headline{lead: text}
	case s.Failed > 0:
		return headline{text + ", of which " + humanize.Count(s.Failed) + " failed", found}
	case s.UndecidedCount > 0:
		return headline{text + ", of which " + humanize.Count(s.UndecidedCount) + " ended unknown", found}
	}
	return headline{lead: text + "; no violation until then"}
}
