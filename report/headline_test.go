package report

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestHeadlineBlamesLockForRecovery(t *testing.T) {
	properties := []verdict.Property{{Name: verdict.MutualExclusion, Verdict: verdict.Violation}, {Name: verdict.Recovery, Verdict: verdict.Violation, Detail: "late"}}
	if got := decidedBy(verdict.Violation, properties); got != "recovery: late" {
		t.Errorf("decided by %q", got)
	}
	const excuse = "not by the lock"
	if with, without := storeBrokenWarning(properties), storeBrokenWarning(properties[:1]); strings.Contains(with, excuse) || !strings.Contains(without, excuse) {
		t.Errorf("with recovery: %s\nwithout: %s", with, without)
	}
}
