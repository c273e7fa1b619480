package library

// This file starts the most telling probes while the lock is still being measured; see
// workload.Explorer.Preview. All that is known by then is what the lock declares, and what one
// acquire and one release have shown.

import (
	"cmp"
	"slices"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/workload"
)

// previewDepth is the length up to which every generated script is previewed, whatever its yield. There
// are only a few such scripts, and a bug that they show may keep the measurement from ending.
const previewDepth = 2

// preview queues the previews, given a sample of script.Once. They are ordered by yield, and there are
// more than can start before the plan does, so the host is not idle while the slowest samples wait.
// The user's selection of probes, if there is one, takes the place of the selection by yield.
func (e *planner) preview(once *executor.Result) {
	m := e.assumedProfile(once)
	probes := slices.Concat(previewScripts(e.abilitiesWith(m)), e.previewFaults(m, once))
	yield := func(p script.Probe) int {
		rank, _ := workload.Yield(history.KindLibrary, p)
		return rank
	}
	probes = filter(probes, func(p script.Probe) bool {
		_, likely := workload.Yield(history.KindLibrary, p)
		if p.FindScript().Title != "" { // the hand-written scripts are samples, or need the measured times
			return slices.Contains(e.Only, p.Name())
		}
		return likely || p.HasFault() || len(p.Calls()) <= previewDepth || len(e.Only) > 0
	})
	slices.SortStableFunc(probes, func(a, b script.Probe) int { return yield(a) - yield(b) })
	for i := range probes {
		probes[i].Profile = m
	}
	e.Preview(probes)
	e.previewed = true
}

// assumedProfile returns the profile that the lock probably has, given a sample of script.Once. In
// doubt it assumes what excuses more, so that a preview seldom accuses a correct lock.
func (e *planner) assumedProfile(once *executor.Result) history.Profile {
	kind := e.contract().Lease
	promises := e.Scenario.Promises(e.Subject)
	validity := scenario.Duration(once.Outcome.Validity)
	return history.Profile{
		Lease:              cmp.Or(validity, e.Scenario.TTL),
		Takeover:           max(validity, e.Scenario.TTL),
		Renewed:            kind != history.Fixed,
		Permanent:          kind == history.Permanent,
		Session:            kind == history.Renewed && validity == 0,
		Files:              usesFiles(once),
		SharedByThreads:    e.contract().SharedByThreads,
		Manual:             once.Outcome.Manual,
		Closes:             once.Outcome.Closes,
		Deadline:           validity > 0,
		LossSignal:         e.Subject.LossSignal || promises.LossNotice,
		Tokens:             firstReturn(once, script.Victim).Token != 0,
		OtherLacksDeadline: e.Scenario.OtherSubject != "",
	}
}

// previewScripts returns the probes without a fault, the shortest first.
func previewScripts(a script.Abilities) (probes []script.Probe) {
	for _, s := range script.Generate(a) {
		probes = append(probes, script.Probe{Script: s.String()})
	}
	for _, s := range script.Scripts() {
		probes = append(probes, script.Probe{Script: s.Name})
	}
	return probes
}

// previewFaults returns the probes with a fault in the first site of each step. They have the names
// that planStep will give them. m is the assumed profile.
func (e *planner) previewFaults(m history.Profile, once *executor.Result) (probes []script.Probe) {
	acquire, release := requestsOfOnce(once)
	seen := map[string][]wire.Request{script.StepAcquire: acquire, script.VerbRelease: release}
	previewed := map[string]bool{}
	for _, site := range script.Sites(e.abilitiesWith(m)) {
		p := script.Probe{Script: site.String()}
		step := p.FindStep()
		if previewed[step.Name] {
			continue
		}
		previewed[step.Name] = true
		sent, known := seen[step.Name]
		if !known && !step.Secondary && len(acquire) > 0 {
			// Aim at the step's first request. A request without an operation stands for any request. The plan
			// seldom has probes at the requests of a secondary step, and a preview should find only what the plan can.
			sent = []wire.Request{{Answered: 1}}
		}
		// The zero request stands for the start of the step.
		for i, q := range slices.Concat([]request{{}}, commonPoints(step, sent, sent)) {
			p.Point = script.Point{Step: step.Name, Index: i}
			for p.Fault, p.Reaction = range e.faultsAt(step, q) {
				probes = append(probes, p)
			}
		}
	}
	return filter(e.ForContract(probes...), func(p script.Probe) bool { return e.Unsupported[p.FaultName()] == "" })
}

// requestsOfOnce returns the requests of the victim's acquire and those of its release in r, a run of
// script.Once.
func requestsOfOnce(r *executor.Result) (acquire, release []wire.Request) {
	during := func(op history.Op) []wire.Request {
		events := filter(r.History, func(ev history.Event) bool { return ev.Op == op && ev.Client == script.Victim })
		if len(events) < 2 { // the call has not both begun and returned
			return nil
		}
		return filter(r.Requests, func(q wire.Request) bool {
			return q.Client == script.Victim && !q.Background && events[0].Time() <= q.Sent && q.Sent <= events[1].Time()
		})
	}
	return during(history.OpAcquire), during(history.OpRelease)
}
