package report

import (
	"strings"
	"testing"

	lin "github.com/lockproof/lockproof/linearizability"
)

func TestHeadlineBlamesLockForRecovery(t *testing.T) {
	properties := []lin.Property{{Name: lin.MutualExclusion, Verdict: lin.Violation}, {Name: lin.Recovery, Verdict: lin.Violation, Detail: "late"}}
	if got := decidedBy(lin.Violation, properties); got != "recovery: late" {
		t.Errorf("decided by %q", got)
	}
	const excuse = "not by the lock"
	if with, without := storeBrokenWarning(properties), storeBrokenWarning(properties[:1]); strings.Contains(with, excuse) || !strings.Contains(without, excuse) {
		t.Errorf("with recovery: %s\nwithout: %s", with, without)
	}
}
