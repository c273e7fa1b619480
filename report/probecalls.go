package report

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A callLine is one call of a generated script, or time that passes.
type callLine struct{ Who, What, Note string }

// holderNames replaces the roles in a text by the holders of a generated script.
var holderNames = strings.NewReplacer("the victim", "A", "the contender", "B", "the observer", "C")

// acquireVerb matches the calls that begin a new process in the history.
var acquireVerb = regexp.MustCompile(`^(acquire|try|wait|downgrade)`)

// callLines tells a symptom of a generated script: its calls, those of its ending that came before the
// symptom, and the symptom. It returns nil for any other probe.
func callLines(r *harness.Result, s *verdict.Symptom) []callLine {
	calls, err := script.Parse(probeName(r))
	if err != nil || len(calls) == 0 {
		return nil
	}
	var lines []callLine
	for _, c := range calls {
		who, what := c.Text()
		lines = append(lines, callLine{Who: who, What: what})
	}
	if i := slices.IndexFunc(calls, func(c script.Call) bool { return c.Holder == script.A2 }); i >= 0 {
		lines[i].Note = "a second thread of A"
	}
	ending := endingLines(r, s, holderOf(calls, r.History))
	if last := lines[len(lines)-1]; len(ending) == 1 && ending[0].Who == last.Who && ending[0].What == last.What {
		lines = lines[:len(lines)-1]
	}
	return append(lines, ending...)
}

// holderOf returns a function that names the holder of an event. The victim's threads are known by the order
// of their acquires.
func holderOf(calls script.Sequence, events history.Events) func(history.Event) string {
	calls = slices.DeleteFunc(slices.Clone(calls), func(c script.Call) bool {
		return c.Holder > script.A2 || !acquireVerb.MatchString(c.Verb())
	})
	threads := map[int]string{} // by process
	for _, e := range events {
		if len(calls) > 0 && e.Client == script.Victim && e.Op == history.OpAcquire && e.Phase == history.Invoke && threads[e.Process] == "" {
			threads[e.Process], calls = calls[0].Holder.String(), calls[1:]
		}
	}
	return func(e history.Event) string {
		if e.Client == script.Victim {
			return cmp.Or(threads[e.Process], script.A.String())
		}
		return holderNames.Replace("the " + roleName(e.Client))
	}
}

// endingLines returns the grants, releases and long waits of a script's ending, and then the symptom.
func endingLines(r *harness.Result, s *verdict.Symptom, holder func(history.Event) string) (lines []callLine) {
	from := s.At
	if i := slices.IndexFunc(r.Outcome.Steps, func(span harness.StepSpan) bool { return span.Step == script.StepEnding }); i >= 0 {
		from = min(from, r.Outcome.Steps[i].From)
	}
	previous, lease := from, cmp.Or(r.Scenario.Probe.Profile.Lease, r.Scenario.TTL).D()
	add := func(at time.Duration, l callLine) {
		if at-previous > lease/2 {
			lines = append(lines, callLine{What: fmt.Sprintf("%.1f leases pass", float64(at-previous)/float64(lease))})
		}
		lines, previous = append(lines, l), at
	}
	symptom := callLine{Who: holder(history.Event{Client: s.Client, Process: -1}), Note: holderNames.Replace(s.Note)}
	for _, e := range r.History {
		at, returned := time.Duration(e.At), e.Op == history.OpAcquire && e.Phase != history.Invoke
		switch {
		case at == s.At && e.Client == s.Client && returned:
			symptom.Who, symptom.What = holder(e), acquireText(e)
		case at <= from || at >= s.At:
		case returned && e.Phase == history.OK:
			add(at, callLine{Who: holder(e), What: acquireText(e)})
		case e.Op == history.OpRelease && e.Phase == history.Invoke:
			add(at, callLine{Who: holder(e), What: "releases"})
		}
	}
	add(s.At, symptom)
	return lines
}

// acquireText describes the return of an acquire.
func acquireText(e history.Event) string {
	mode := "exclusive"
	if e.Mode == history.Shared {
		mode = "shared"
	}
	if e.Phase == history.OK {
		return "acquires " + mode
	}
	return "does not get " + mode
}

// callText describes a call in a few words, such as "A acquires shared".
func callText(c script.Call) string {
	who, what := c.Text()
	return strings.TrimSpace(who + " " + what)
}

// sequenceText describes the calls of the sequence with a name. It returns any other name unchanged.
func sequenceText(name string) string {
	calls, err := script.Parse(name)
	if err != nil {
		return name
	}
	var texts []string
	for _, c := range calls {
		texts = append(texts, callText(c))
	}
	return strings.Join(texts, ", ")
}
