package explore

// This file plays previews. A preview is a run of a probe while the subject is still being measured,
// with a profile that the workload has assumed. It shows a bug early, but never counts towards OK,
// because the waits of a wrong profile may miss a bug.

import (
	"context"
	"math"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func (e *engine) Preview(probes []script.Probe) {
	// A simulation is over before a preview could be read. The jobs of a Remote must be the same in
	// each attempt, so that it can resume, and which previews start is a matter of timing.
	// With Config.List, no probe is played.
	if e.simulated() || e.Remote != nil || e.started || e.List {
		return
	}
	for _, p := range selectPreviews(probes, e.Only) {
		// A slow probe would not end before the measurement does, or would disturb it.
		if e.player.Lane(p) >= workload.LongLane {
			continue
		}
		s := e.scenario
		s.Probe = &p
		a := workload.Assignment{Probe: p, Placement: e.Placement}
		began := e.ended
		j := e.newJobOf(s, a, func(r *executor.Result, err error) error {
			e.addPreview(report{result: r, err: err}, began)
			return nil // the planned run of the probe will meet the same error
		})
		j.doneLate = func(r report) { e.addPreview(r, began) }
		j.wanted = func() bool {
			began = e.ended
			return !e.started
		}
		e.previews++
		j.order = []int{firstRuns, e.previews}
		e.queue.push(j)
	}
}

// selectPreviews returns the probes that the names of Config.Only select.
func selectPreviews(probes []script.Probe, only []string) []script.Probe {
	if len(only) == 0 {
		return probes
	}
	return filter(probes, func(p script.Probe) bool {
		return slices.ContainsFunc(only, func(name string) bool {
			exists := slices.ContainsFunc(probes, func(q script.Probe) bool { return q.Name() == name })
			return p.Name() == name || !exists && workload.Matches(p, name)
		})
	})
}

// addPreview remembers a preview that has ended. began is the value of e.ended when it began.
func (e *engine) addPreview(r report, began int) {
	s, ok := e.newSample(r, began)
	if !ok {
		return
	}
	s.preview = true
	s.assumed = true
	// The history of a library has only its calls, so the measured profile gives it a true verdict. Its plan
	// may be long in coming, above all on a busy host.
	if e.Measured && s.err == nil && !s.Interrupted && !s.Params.HasReplicas() {
		s.Scenario.Probe.Profile = e.Profile
		workload.Recheck(context.Background(), s.Result, e.Profile)
		s.rechecked = true
	}
	e.samples = append(e.samples, s)
	e.showSample(s)
	if e.started {
		e.adoptPreviews()
	}
}

// trustPreview turns the preview r into an ordinary sample.
func (e *engine) trustPreview(r *executor.Result) {
	for i := range e.samples {
		if s := &e.samples[i]; s.Result == r {
			s.preview = false
			s.assumed = false
		}
	}
}

// adoptPreviews checks the previews again with the measured profile. The probe of each preview that
// accuses the subject then runs before any other, with that profile. The preview itself is adopted
// if it has a symptom that the wrong waits cannot have caused, because a race need not recur.
func (e *engine) adoptPreviews() {
	previews := filter(e.samples, func(s sample) bool { return s.preview })
	e.samples = filter(e.samples, func(s sample) bool { return !s.preview })
	for _, s := range slices.Backward(previews) { // the probe that is hurried last runs first
		accused := workload.Accuses(s.Result)
		m := e.Profile
		// Any run may be the first to show that the program exits with an error if the lock is held.
		m.Work.FailsIfHeld = m.Work.FailsIfHeld || s.Scenario.Probe.Profile.Work.FailsIfHeld
		if s.Interrupted {
			dropExcused(s.Result, m)
		} else {
			s.Scenario.Probe.Profile = m
			workload.Recheck(context.Background(), s.Result, m)
			// The history of a library has only its calls, so its verdict is now as good as any. That of an
			// application also depends on the profile, which has decided what was recorded as work.
			s.assumed = s.Params.HasReplicas()
		}
		accused = accused || workload.Accuses(s.Result)
		e.adoptUnmeasured(s)
		if x := e.named[s.Scenario.Probe.Name()]; accused && x != nil && x.Selected() {
			e.enqueue(x)
			e.queue.hurry(x.job)
		}
	}
}

// dropExcused removes the symptoms of the interrupted run r that are milder with the profile m, or absent.
// It adds none, because the end of an interrupted history is misleading; see cutShort.
func dropExcused(r *executor.Result, m history.Profile) {
	whole := *r
	whole.Outcome = new(*r.Outcome)
	workload.Recheck(context.Background(), &whole, m)
	r.Verdict.Symptoms = filter(r.Verdict.Symptoms, func(s verdict.Symptom) bool {
		return slices.ContainsFunc(whole.Verdict.Symptoms, func(o verdict.Symptom) bool {
			return o.Kind == s.Kind && o.Grade == verdict.GradeViolation
		})
	})
}

// entryOfSample returns the entry of the probe of s, and plans that probe if necessary. A probe that
// only a preview has brought into the plan counts as less simple than any other. It thus never names
// a finding that a planned probe shows too.
func (e *engine) entryOfSample(s sample) *entry {
	p := *s.Scenario.Probe
	planned := e.named[p.Name()] != nil
	x := e.add(p)
	if s.preview && !planned {
		x.size = slices.Concat([]int{math.MaxInt}, x.size)
	}
	return x
}

// dependsOnWaits reports whether the sample s may have the symptom only because it was played, or
// checked, before the profile was complete.
//
// That is true of any symptom of liveness, except for a replica that exits with an error. For example, a
// lock seems stuck after a crash until its slow takeover has been measured. The waits of a preview are
// mere guesses, so its other missed time limits do not count either, and neither does a task that might
// have finished after a longer wait.
func (s sample) dependsOnWaits(symptom verdict.Symptom) bool {
	switch {
	case symptom.Kind == verdict.ReplicaFails:
		return false
	case isLiveness(s.Result, symptom):
		return true
	case !s.preview:
		return false
	}
	return symptom.Kind == verdict.TaskLost || symptom.Timing && !workload.Harms(symptom)
}

// leavesLockTaken reports whether the symptom of s is that the lock stays taken after plain calls. No
// lease had to expire in such a run, so a wrong guess at its length is unlikely to be the cause.
func (s sample) leavesLockTaken(symptom verdict.Symptom) bool {
	p := s.Scenario.Probe
	calls := p.Calls()
	passes := slices.ContainsFunc(calls, func(c script.Call) bool { return c.Verb() == script.VerbPass })
	plain := len(calls) > 0 && !p.HasFault() && !calls.Disturbs() && !passes
	return plain && (symptom.Kind == verdict.Stuck || symptom.Kind == verdict.NotFreed)
}

// lacksSuccessor reports whether the symptom of s is that no replica works after a preview has crashed
// one. Such a preview has waited for several of the leases that the user or the requests have stated.
func (s sample) lacksSuccessor(symptom verdict.Symptom) bool {
	crashes := s.Scenario.Probe.Fault.Effect == fault.Crash
	return s.preview && s.Params.HasReplicas() && crashes && symptom.Kind == verdict.Stuck
}
