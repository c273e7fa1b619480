package report

import (
	"fmt"
	"sort"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/humanize"
	lin "github.com/lockproof/lockproof/linearizability"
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
	case r.Verdict.Verdict == lin.OK:
		return headline{lead: plural(countOK(r.Verdict.Properties), "property", "properties") + " held"}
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

// decidedBy quotes the first property that has the verdict, if that is a violation or
// unknown. Otherwise it returns "".
func decidedBy(verdict lin.Status, properties []lin.Property) string {
	for _, p := range properties {
		if !p.Informational && p.Verdict == verdict && (verdict == lin.Violation || verdict == lin.Unknown) {
			return p.Name + ": " + p.Detail
		}
	}
	return ""
}

// countOK counts the properties that held, ignoring informational ones.
func countOK(properties []lin.Property) int {
	n := 0
	for _, p := range properties {
		if !p.Informational && p.Verdict == lin.OK {
			n++
		}
	}
	return n
}

func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}

const storeBrokenText = "Store contract broken: a fault made the store break its contract. " +
	"A violation is caused by the store, not by the lock."

// resultWarnings returns the warnings that qualify a run's verdict.
func resultWarnings(r *harness.Result) []string {
	var all []string
	if r.Verdict.StoreContractBroken {
		all = append(all, storeBrokenText)
	}
	if beyond := r.Scenario.Plan.Uncovered(r.Scenario.MaxClockDriftPPM); len(beyond) > 0 {
		all = append(all, "Beyond the promise: no lock promises anything under "+joinKinds(beyond.Kinds())+
			" as strong as this.")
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

func joinKinds(kinds []fault.Kind) string {
	words := make([]string, len(kinds))
	for i, k := range kinds {
		words[i] = string(k)
	}
	return strings.Join(words, ", ")
}

// backendName returns the display name of a run's backend, or "" for a bare history.
func backendName(r *harness.Result) string {
	if r.Scenario.Backend == "" {
		return ""
	}
	return worldName(r.Scenario.Backend)
}

func worldName(backend string) string {
	if backend == harness.BackendSim {
		return "the simulator"
	}
	return backend
}

// ReplayLine returns the command that repeats a scenario from its flags. The scenario
// must have been drawn from its seed (see harness.Result.Seeded); any other can only be
// replayed from a file.
func ReplayLine(s harness.Scenario) string {
	d := harness.Scenario{}.WithDefaults()
	words := []string{"locksim run --subject " + shellQuote(s.Subject)}
	add := func(differs bool, flag, value string) {
		if differs {
			words = append(words, flag+" "+shellQuote(value))
		}
	}
	words = append(words, "--backend "+shellQuote(s.Backend))
	if s.Processes && !s.StartsCommand() && !harness.Simulated(s.Backend) {
		words = append(words, "--processes")
	}
	add(s.Clients != d.Clients, "--clients", strconv.Itoa(s.Clients))
	add(s.Locks != d.Locks, "--locks", strconv.Itoa(s.Locks))
	server := s.Backend != harness.BackendSim // servers have other defaults
	add(server || s.TTL != d.TTL, "--ttl", s.TTL.String())
	add(server || s.Duration != d.Duration, "--duration", s.Duration.String())
	add(s.RenewEvery.D() != s.TTL.D()/3, "--renew", s.RenewEvery.String())
	add(s.MaxClockDriftPPM != d.MaxClockDriftPPM, "--max-clock-drift", fmt.Sprintf("%dppm", s.MaxClockDriftPPM))
	words = append(words, "--faults "+shellQuote(faultsFlag(s.Kinds)))
	var workload []string
	for _, w := range s.ChangedWorkload() {
		workload = append(workload, w.Name+"="+w.Text(&s.Workload))
	}
	add(len(workload) > 0, "--workload", strings.Join(workload, ","))
	add(s.ClockRatePPM != 0, "--clock-rate", fmt.Sprintf("%+dppm", s.ClockRatePPM))
	words = append(words, "--seed "+strconv.FormatUint(s.Seed, 10))
	return strings.Join(words, " ")
}

// faultsFlag returns the shortest value of --faults for the kinds.
func faultsFlag(kinds []fault.Kind) string {
	if len(kinds) == 0 {
		return "none"
	}
	words := []string{}
	rest := map[fault.Kind]bool{}
	for _, k := range kinds {
		rest[k] = true
	}
	replace := func(word string, group []fault.Kind) {
		for _, k := range group {
			if !rest[k] {
				return
			}
		}
		if len(group) == 0 {
			return
		}
		words = append(words, word)
		for _, k := range group {
			delete(rest, k)
		}
	}
	all, _ := fault.ParseKinds("all")
	replace("all", all)
	for _, g := range fault.Groups() {
		members, _ := fault.ParseKinds(string(g))
		replace(string(g), members)
	}
	var single []string
	for k := range rest {
		single = append(single, string(k))
	}
	sort.Strings(single)
	return strings.Join(append(words, single...), ",")
}

// shellQuote quotes s if a shell would not take it as one literal word.
func shellQuote(s string) string {
	simple := s != ""
	for _, r := range s {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		simple = simple && (letter || strings.ContainsRune("-_./,:=+@%~", r))
	}
	if simple && s[0] != '~' {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
