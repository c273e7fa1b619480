package random

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/world"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// APIContract is the name of the property that a subject checks itself, through [subjects.Oracle].
// Only such a subject has it, and it cannot be checked again from the history.
const APIContract = "api-contract"

// check sets the verdict and the coverage of r. A promise that cannot be checked in this run is reported with the reason.
func check(ctx context.Context, subject subjects.Subject, r *executor.Result) {
	r.Verdict = linearizability.Check(ctx, r.Params, r.History)
	r.Coverage = linearizability.CoverageOf(r.Params, r.History)
	if r.Interrupted && r.Verdict.Verdict == verdict.OK {
		r.Verdict.Verdict = verdict.Unknown // the rest was not run
	}
	if off, _ := r.Verdict.Property(verdict.RenewalOff); off.Verdict == verdict.OK && world.External(subject) && !reportsRenewals(r.History) {
		r.Unchecked[verdict.RenewalOff] = "the lock reports no renewals"
	}
	if subject.UsesOracle {
		addAPIContract(r)
	}
	for _, p := range r.Verdict.Properties {
		if why := r.Unchecked[p.Name]; why != "" {
			override(r, p.Name, verdict.NotApplicable, "cannot be checked: "+why)
		}
	}
	if r.Stuck != "" {
		override(r, verdict.CallReturns, verdict.Violation, "a call of the subject got stuck at "+r.Params.End.String()+
			": it loops forever or blocks outside of its Runtime and Store, "+innermostFrame(r.Stuck))
	}
}

func reportsRenewals(h history.Events) bool {
	return slices.ContainsFunc(h, func(e history.Event) bool { return e.Op == history.OpRenew })
}

// override replaces the verdict of a property with one that the history alone does not show.
func override(r *executor.Result, name string, status verdict.Status, detail string) {
	for i := range r.Verdict.Properties {
		if p := &r.Verdict.Properties[i]; p.Name == name {
			*p = verdict.Property{Name: name, Class: p.Class, Verdict: status, Detail: detail}
			if status == verdict.Violation {
				p.At = int64(r.Params.End)
			}
		}
	}
	r.Verdict.Verdict = verdict.Worst(r.Verdict.Verdict, status)
}

// innermostFrame names the first function on a stack that is not part of the standard library.
func innermostFrame(stack string) string {
	for line := range strings.Lines(stack) {
		line = strings.TrimSpace(line)
		name, _, call := strings.Cut(line, "(")
		if call && strings.Contains(name, "/") && !strings.Contains(line, " ") {
			return "in " + line[:strings.LastIndex(line, "(")]
		}
	}
	return "in an unknown function"
}

// addAPIContract adds that property to r. It also names the features of the run in each violation.
func addAPIContract(r *executor.Result) {
	k := r.Oracle
	p := verdict.Property{
		Name: APIContract, Class: verdict.Notice, Verdict: verdict.OK,
		Detail: humanize.Counted(k.Checked, "call") + " did what the API documents", Evidence: verdict.Evidence{Checked: k.Checked},
	}
	switch {
	case k.Failed > 0:
		p.Verdict, p.At, p.Count = verdict.Violation, int64(k.At), k.Failed
		p.Detail = fmt.Sprintf("at %s, %s %s", humanize.Time(int64(k.At)), world.OwnerName(k.Client), k.Detail)
		p.Events = lastEventOf(r.History, k.Client, int64(k.At))
		r.Verdict.Verdict, r.Verdict.Vacuous = verdict.Violation, ""
	case k.Checked == 0:
		p.Verdict, p.Detail = verdict.NotApplicable, "nothing happened that could have violated it"
	}
	r.Verdict.Properties = append(r.Verdict.Properties, p)
	for i := range r.Verdict.Properties {
		if p := &r.Verdict.Properties[i]; p.Verdict == verdict.Violation && !p.Informational && len(r.Scenario.Features) > 0 {
			p.Detail += "; features: " + strings.Join(r.Scenario.Features, ", ")
		}
	}
}

// lastEventOf returns the index of a client's last event up to the given time, if there is one.
func lastEventOf(h history.Events, client int, at int64) []int {
	for i := len(h) - 1; i >= 0; i-- {
		ofClient := h[i].Op != history.OpTamper && h[i].Op != history.OpFault
		if ofClient && h[i].Client == client && h[i].At <= at {
			return []int{i}
		}
	}
	return nil
}
