package locksim

// This file compares a replay with the run that was recorded.

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/report"
	"github.com/lockproof/lockproof/internal/version"
)

// A likeness says how a replay relates to its recording.
type likeness struct {
	// note is a line for standard error.
	note string
	// mismatch is set if the two differ although one version played both; see report.Section.Mismatch.
	mismatch string
	// warnings is set if they differ and the versions may explain that.
	warnings []string
}

// compareRecording compares the run r with its recording, which may be nil.
func compareRecording(recorded, r *executor.Result) likeness {
	hash := fmt.Sprintf("trace hash %016x", r.TraceHash)
	switch {
	case !scenario.Simulated(r.Scenario.Backend):
		return likeness{note: "a live run has no trace hash; this was a new run of the same scenario"}
	case recorded != nil && recorded.Interrupted:
		return likeness{note: hash + "; the recorded run was interrupted and has no hash"}
	case r.Interrupted:
		return likeness{note: "interrupted: there is no trace hash to compare"}
	case recorded == nil:
		return likeness{note: hash}
	}
	where := runDifference(recorded, r)
	was, is := recorded.Verdict.Verdict, r.Verdict.Verdict
	switch sameHash := recorded.TraceHash == r.TraceHash; {
	case sameHash && where == "" && was == is:
		return likeness{note: hash + ", as recorded"}
	case sameHash && where == "":
		return likeness{note: fmt.Sprintf("%s, as recorded; the recorded verdict is %s, this version of locksim says %s", hash, was, is)}
	case recorded.RecordedBy == "" || recorded.RecordedBy != version.Current():
		return likeness{note: fmt.Sprintf("%s; the recorded run has %016x", hash, recorded.TraceHash), warnings: versionWarnings(recorded)}
	case sameHash:
		mismatch := report.HistoryFile + " was changed after it was recorded: " + where
		return likeness{note: hash + ", as recorded, but " + mismatch, mismatch: mismatch}
	}
	mismatch := fmt.Sprintf("%016x was recorded by this version: %s", recorded.TraceHash, cmp.Or(where, "the histories are the same"))
	return likeness{note: hash + ", but " + mismatch, mismatch: mismatch}
}

// versionWarnings tells the user that this version plays a recorded run differently.
func versionWarnings(recorded *executor.Result) []string {
	origin := "The recorded run does not name its version."
	if recorded.RecordedBy != "" {
		origin = "It was recorded by Lockproof " + recorded.RecordedBy + "."
	}
	return []string{
		"Lockproof " + cmp.Or(version.Current(), "of an unknown version") + " plays this run differently.",
		origin,
		fmt.Sprintf("The verdict is that of the new run. The recorded verdict is %s.", recorded.Verdict.Verdict),
	}
}

// runDifference describes the first difference between the histories of two runs, or returns "".
func runDifference(recorded, r *executor.Result) string {
	where := firstDifference(recorded.History, r.History)
	if where == "" && !sameRun(recorded.Params, r.Params) {
		return "line 1 describes another run"
	}
	return where
}

// sameRun compares the header fields that describe the run. Those that describe the checks
// may differ between versions.
func sameRun(a, b history.Params) bool {
	return a.TTL == b.TTL && a.MaxClockDriftPPM == b.MaxClockDriftPPM && a.HealAt == b.HealAt && a.End == b.End && a.Clients == b.Clients
}

// firstDifference describes the first line at which two histories differ, or returns "".
// The header is line 1.
func firstDifference(recorded, now history.Events) string {
	for i := range min(len(recorded), len(now)) {
		if a, b := recorded[i], now[i]; !reflect.DeepEqual(a, b) {
			return fmt.Sprintf("the histories differ at line %d: recorded %q, now %q", i+2, a, b)
		}
	}
	if len(recorded) != len(now) {
		return fmt.Sprintf("the recorded history has %d events, this one %d", len(recorded), len(now))
	}
	return ""
}
