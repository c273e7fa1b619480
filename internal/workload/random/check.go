package random

// This file gives a recorded run its verdict. Package linearizability checks the history, and the
// functions here add what the history does not show.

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

// APIContract names a property: each call of the subject does what the subject's API documents.
//
// A history does not show that, so the subject checks this property itself. It can do so only in the
// simulator, where it reports the outcome of each check to a [subjects.Oracle]. For a subject that
// does not set UsesOracle, the verdict omits the property. Unlike the other properties, this one
// cannot be checked again from a saved history.
const APIContract = "api-contract"

// check sets the fields Verdict and Coverage of r, which is a run of the given subject.
func check(ctx context.Context, subject subjects.Subject, r *executor.Result) {
	r.Verdict, r.Coverage = linearizability.CheckWithCoverage(ctx, r.Params, r.History)
	if r.Interrupted && r.Verdict.Verdict == verdict.OK {
		r.Verdict.Verdict = verdict.Unknown // the part that was not run might have failed
	}
	// The property renewal-off says that a lease that was acquired without automatic renewal is not
	// renewed. The history has the renewals of an external subject only if its adapter reports them.
	// If the adapter reports none, the property would pass even for a lock that renews such a lease.
	// So mark the property as unchecked.
	if off, _ := r.Verdict.Property(verdict.RenewalOff); off.Verdict == verdict.OK &&
		world.External(subject) && !reportsRenewals(r.History) {
		r.Unchecked[verdict.RenewalOff] = "the lock reports no renewals"
	}
	if subject.UsesOracle {
		addAPIContract(r)
	}
	// A property that this run could not check gets the verdict "not applicable", with the reason.
	for _, p := range r.Verdict.Properties {
		if why := r.Unchecked[p.Name]; why != "" {
			override(r, p.Name, verdict.NotApplicable, "cannot be checked: "+why)
		}
	}
	if r.Stuck != "" {
		override(r, verdict.Termination, verdict.Violation, "a call of the subject got stuck at "+r.Params.End.String()+
			": it loops forever or blocks outside of its Runtime and Store, "+innermostFrame(r.Stuck))
	}
}

// reportsRenewals reports whether h has any renewal.
func reportsRenewals(h history.Events) bool {
	return slices.ContainsFunc(h, func(e history.Event) bool { return e.Op == history.OpRenew })
}

// override replaces the result of the named property in r with the given status and detail, and
// makes the overall verdict at least as bad as status. A violation is dated at the end of the run.
func override(r *executor.Result, name string, status verdict.Status, detail string) {
	for i := range r.Verdict.Properties {
		if p := &r.Verdict.Properties[i]; p.Name == name {
			p.SetResult(verdict.Property{Verdict: status, Detail: detail})
			if status == verdict.Violation {
				p.At = int64(r.Params.End)
			}
		}
	}
	r.Verdict.Verdict = verdict.Worst(r.Verdict.Verdict, status)
}

// innermostFrame returns a phrase such as "in example.com/mylock.(*Lock).Acquire", which names the
// function in which the subject is probably stuck. The parameter is a dump of goroutine stacks.
// innermostFrame picks the first function whose package path has a slash, and so skips the frames
// of packages such as runtime, sync and time. It also skips the standard packages under internal/
// and runtime/.
func innermostFrame(stack string) string {
	for line := range strings.Lines(stack) {
		line = strings.TrimSpace(line)
		// Look for a line such as "example.com/mylock.(*Lock).Acquire(0xc000010000, {0x1, 0x2})". Goroutine
		// headers and file positions do not end in a list of arguments.
		arguments := strings.LastIndex(line, "(")
		if arguments < 0 || !strings.HasSuffix(line, ")") {
			continue
		}
		name := line[:arguments]
		root, _, nested := strings.Cut(name, "/")
		if nested && root != "internal" && root != "runtime" && !strings.Contains(name, " ") {
			return "in " + name
		}
	}
	return "in an unknown function"
}

// addAPIContract adds the property APIContract to r's verdict. It reads the outcome of the subject's
// own checks from r.Oracle.
//
// It also appends r.Scenario.Features to the detail of every violation. That list names the optional
// features of the subject that the run turned on.
func addAPIContract(r *executor.Result) {
	k := r.Oracle
	p := verdict.Property{
		Name:    APIContract,
		Class:   verdict.Notice,
		Basis:   verdict.Oracle,
		Verdict: verdict.OK,
		Detail:  humanize.Counted(k.Checked, "call") + " did what the API documents",
		Checked: k.Checked,
	}
	switch {
	case k.Failed > 0:
		p.Verdict = verdict.Violation
		p.At = int64(k.At)
		p.Count = k.Failed
		p.Detail = fmt.Sprintf("at %s, %s %s", humanize.Time(int64(k.At)), world.OwnerName(k.Client), k.Detail)
		p.Events = lastEventOf(r.History, k.Client, int64(k.At))
		r.Verdict.Verdict = verdict.Violation
		r.Verdict.Vacuous = ""
	case k.Checked == 0:
		p.Verdict = verdict.NotApplicable
		p.Detail = "nothing happened that could have violated it"
	}
	r.Verdict.Properties = append(r.Verdict.Properties, p)
	for i := range r.Verdict.Properties {
		if p := &r.Verdict.Properties[i]; p.Verdict == verdict.Violation && !p.Informational && len(r.Scenario.Features) > 0 {
			p.Detail += "; features: " + strings.Join(r.Scenario.Features, ", ")
		}
	}
}

// lastEventOf finds the client's last event that is no later than the given time, which is in
// nanoseconds. It returns a slice with the index of that event, or nil if there is no such event. It
// skips faults and tampering, because they are not something that the client did.
func lastEventOf(h history.Events, client int, at int64) []int {
	for i, v := range slices.Backward(h) {
		ofClient := v.Op != history.OpTamper && v.Op != history.OpFault
		if ofClient && v.Client == client && v.At <= at {
			return []int{i}
		}
	}
	return nil
}
