package harness

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/history"
)

// enoughSeeds is the number of simulated runs from which on a sweep must have covered everything.
// Fewer need only contention and a takeover.
const enoughSeeds = 50

// vacuous says why a summary without a violation proves nothing, or returns "".
func vacuous(s *Summary) string {
	c, simulated := s.Coverage, s.Base.Backend == scenario.BackendSim
	if c.Grants == 0 {
		return "the lock was never granted"
	}
	if simulated && s.Seeds == 1 {
		return "" // a replay claims nothing about other runs
	}
	if c.Accesses == 0 && s.Base.Moves == nil {
		return "every lease was over before its holder could use it; check the unit and clock of its validity"
	}
	if s.Base.Clients > 1 && c.Contended == 0 {
		return "no two clients ever requested the lock at the same time"
	}
	var promises history.Promises
	if s.Sample != nil {
		promises = s.Sample.Params.Promises
	}
	abandons := promises.RenewalOff && s.Base.Workload.Abandon > 0
	endsLeases := s.Seeds > 1 && (s.Base.Workload.Die > 0 || slices.ContainsFunc(s.Base.Kinds, stopsRenewals))
	enough := !simulated || s.Seeds >= enoughSeeds
	for _, need := range []struct {
		what    string
		missing bool
	}{
		{"lease expired", enough && abandons && c.Expired == 0},
		{"lock was taken over", (abandons || endsLeases) && c.Takeovers == 0},
		{"holder was told of a loss", enough && abandons && promises.LossNotice && c.Lost == 0},
		{"request went unanswered", enough && simulated && losesReplies(s.Base.Kinds) && s.Counters.Indefinite == 0},
	} {
		if need.missing {
			return fmt.Sprintf("no %s in %d runs", need.what, s.Seeds)
		}
	}
	return ""
}

// stopsRenewals reports whether a kind of fault is meant to keep a holder from renewing its lease.
func stopsRenewals(k fault.Kind) bool {
	switch k {
	case fault.Partition, fault.PartitionRequests, fault.Hold, fault.Pause, fault.Suspend, fault.Crash,
		fault.StoreDown, fault.TargetedPause, fault.TargetedCrash, fault.TargetedPartition:
		return true
	}
	return false
}

// losesReplies reports whether one of kinds can cause unanswered requests.
func losesReplies(kinds []fault.Kind) bool {
	for _, k := range kinds {
		switch k {
		case fault.Partition, fault.PartitionRequests, fault.PartitionReplies, fault.Hold,
			fault.LoseRequest, fault.LoseReply, fault.StoreDown, fault.StoreRestart, fault.StoreFailover,
			fault.TargetedPartition, fault.TargetedLoseRequest, fault.TargetedLoseReply:
			return true
		}
	}
	return false
}
