package explore

// This file gives the IDs in a baseline without a version their present form.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// formerSymptoms maps the symptoms that only a baseline without a version can have to their present names.
var formerSymptoms = map[verdict.SymptomKind]verdict.SymptomKind{
	"loss-notice":   verdict.LateNotice,
	"valid-answers": verdict.WrongValidity,
	"lease-kept":    verdict.EarlyLoss,
}

// splitSymptoms maps a symptom to those that it may also mean in a baseline without a version. None of them is
// graver than it, so accepting them hides nothing graver than the line accepts.
var splitSymptoms = map[verdict.SymptomKind][]verdict.SymptomKind{
	verdict.Stuck:     {verdict.StuckWaiter, verdict.SlowWaiter},
	verdict.Blocked:   {verdict.SlowWaiter},
	verdict.Overwrite: {verdict.EarlyTakeover},
	"valid-answers":   {oracle.RemainingTime},
}

// A parsedID has the parts of an ID such as "release/late/two-holders:release/1/pause:Get,Delete".
type parsedID struct {
	workload.Mechanism
	// place has the probe and the requests of the blamed call, as far as the ID names them.
	place   []string
	swapped bool
}

// parseID splits an ID. ok is false if it does not begin with a mechanism.
func parseID(id string) (p parsedID, ok bool) {
	id, p.swapped = strings.CutSuffix(id, swappedSuffix)
	parts := strings.Split(id, ":")
	rest, symptom, _ := strings.CutLast(parts[0], "/")
	call, trigger, ok := strings.CutLast(rest, "/")
	p.Mechanism = workload.Mechanism{Call: call, Trigger: workload.Trigger(trigger), Symptom: verdict.SymptomKind(symptom)}
	p.place = parts[1:]
	return p, ok
}

func (p parsedID) String() string {
	id := strings.Join(slices.Concat([]string{p.Kind()}, p.place), ":")
	if p.swapped {
		id += swappedSuffix
	}
	return id
}

// upgradeID returns the present IDs of the failures that an ID without a version may stand for.
func upgradeID(id string) []string {
	p, ok := parseID(id)
	if !ok {
		return []string{id}
	}
	ids := []string{p.renamed().String()}
	for _, symptom := range splitSymptoms[p.Symptom] {
		ids = append(ids, p.splitOff(symptom).String())
	}
	return append(ids, p.asJob()...)
}

// renamed returns p with the present name of its symptom.
func (p parsedID) renamed() parsedID {
	present, ok := formerSymptoms[p.Symptom]
	if !ok {
		return p
	}
	p.Symptom = present
	if p.Trigger == workload.NoFault && len(p.place) == 0 && p.Symptom == verdict.WrongValidity {
		p.place = []string{strings.TrimSuffix(p.Call, workload.ReuseSuffix)} // the call stood for the probe
	}
	// A bug with this symptom is blamed on the whole lock, so its ID has a probe, but no call or requests.
	if p.Symptom == verdict.WrongValidity && len(p.place) > 0 {
		p.Call, p.Trigger, p.place = workload.LockCall, workload.AnyFault, p.place[:1]
	}
	return p
}

// splitOff returns the ID that the failure p has if it now has the given symptom, which is one of splitSymptoms.
func (p parsedID) splitOff(symptom verdict.SymptomKind) parsedID {
	p.Symptom = symptom
	// These warnings are blamed on the whole lock, and the ID of a warning has no place.
	if symptom == verdict.SlowWaiter || symptom == verdict.EarlyTakeover {
		p.Call, p.Trigger, p.place = workload.LockCall, workload.AnyFault, nil
	}
	return p
}

// asJob returns the IDs that the failure p has if it is that of a job, which used to be probed as a leader. The
// requests of a job are numbered differently now, so the same fault is accepted at any request of its step.
func (p parsedID) asJob() (ids []string) {
	const mostRequests = 16
	if p.Symptom == verdict.LateWork {
		p.Symptom = verdict.RanTwice
	}
	// Only the IDs of a job begin with this call and have these steps, so a service or a library gains nothing.
	probe := cmp.Or(append(p.place, p.Call)...)
	step, variant := workload.SplitName(probe)
	p.Call = "task"
	switch {
	case !slices.Contains([]verdict.SymptomKind{verdict.RanTwice, verdict.Stuck, verdict.ReplicaFails}, p.Symptom):
		return nil
	case strings.HasPrefix(string(p.Trigger), "undeclared"):
		p.Trigger = workload.AnyFault
	case p.Trigger == "paused":
		p.Trigger = workload.LateCall
	case p.Trigger == "orphaned", p.Trigger == workload.InterruptedCall && variant == "crash":
		p.Trigger = "crashed"
	}
	if probe == "in-turn" || probe == "together" {
		p.place = []string{probe}
		return []string{p.String()}
	}
	for _, now := range jobSteps[step] {
		for i := range mostRequests + 1 {
			p.place = []string{fmt.Sprintf("%s/%d/%s", now, i, variant)}
			ids = append(ids, p.String())
		}
	}
	return ids
}

// jobSteps maps the former steps of a job to the present ones.
var jobSteps = map[string][]string{
	"leader": {"work", "finishing"}, "starting": {"starting", "finishing"},
	"takeover": {"takeover"}, "waiting": {"waiting"}, "server": {"server"},
}
