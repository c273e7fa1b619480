package explore

// This file gives the IDs in a baseline without a version their present form.

import (
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// formerSymptoms maps the symptoms that only a baseline without a version can have to their present names.
var formerSymptoms = map[verdict.SymptomKind]verdict.SymptomKind{
	"loss-notice":   verdict.LateNotice,
	"valid-answers": verdict.WrongValidity,
	"lease-kept":    verdict.EarlyLoss,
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

// upgradeIDs returns the present IDs of the failures that the IDs of a baseline without a version stand for.
func upgradeIDs(ids []string) (upgraded []string) {
	for _, id := range ids {
		upgraded = append(upgraded, renameID(id))
		if waiter, ok := stuckWaiterID(id); ok {
			upgraded = append(upgraded, waiter)
		}
	}
	return upgraded
}

// renameID replaces a former symptom in id.
func renameID(id string) string {
	p, ok := parseID(id)
	if p.Symptom = formerSymptoms[p.Symptom]; !ok || p.Symptom == "" {
		return id
	}
	if p.Trigger == workload.NoFault && len(p.place) == 0 && p.Symptom == verdict.WrongValidity {
		p.place = []string{strings.TrimSuffix(p.Call, workload.ReuseSuffix)} // the call stood for the probe
	}
	// A bug with this symptom is blamed on the whole lock, so its ID has a probe, but no call or requests.
	if p.Symptom == verdict.WrongValidity && len(p.place) > 0 {
		p.Call, p.Trigger, p.place = workload.LockCall, workload.AnyFault, p.place[:1]
	}
	return p.String()
}

// stuckWaiterID returns the ID that the failure with the symptom Stuck has if only one waiter is stuck.
// Without a version, "stuck" may mean either. Accepting both hides nothing graver than the line accepts.
func stuckWaiterID(id string) (waiter string, ok bool) {
	p, ok := parseID(id)
	if !ok || p.Symptom != verdict.Stuck {
		return "", false
	}
	p.Symptom = verdict.StuckWaiter
	return p.String(), true
}

// staleIDs returns the listed IDs that were not found. A pair that upgradeIDs makes of one ID counts as that ID.
func staleIDs(listed []string, found func(id string) bool) []string {
	stale := distinct(filter(listed, func(id string) bool { return !found(id) }))
	for _, stuck := range listed {
		if waiter, ok := stuckWaiterID(stuck); ok && slices.Contains(listed, waiter) {
			stale = filter(stale, func(id string) bool { return id != waiter && (id != stuck || !found(waiter)) })
		}
	}
	return stale
}
