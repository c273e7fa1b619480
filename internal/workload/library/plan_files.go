package library

// This file has the rules for a lock that uses files instead of a server. Its system calls on those
// files take the place of requests. Such a lock makes several times as many calls as another sends
// requests, and most of the calls change nothing. The rules leave out the probes that could only
// repeat another probe.

import (
	"slices"

	"github.com/lockproof/lockproof/fault"
)

// isPassive reports whether a file call changes nothing that other processes can see.
func isPassive(op string) bool {
	return slices.Contains([]string{"access", "stat", "open", "read", "readdir", "readlink", "fsync", "close"}, op)
}

// hitsPassiveCalls reports whether an effect is injected at passive file calls. The other effects,
// such as a crash or a late result, would leave the same files behind as they do at the last call
// that changed something.
func hitsPassiveCalls(e fault.Effect) bool {
	return e == fault.DelayRequest || e == fault.ErrorReply || e == fault.Pause
}

// sameFileCalls reports whether two steps make the same file calls, given their operations. It
// ignores the order of the calls, and how often a call that may poll is repeated, because both
// depend on how threads are scheduled.
func sameFileCalls(a, b []string) bool {
	polls := func(op, previous string) bool { return op == previous && (isPassive(op) || op == "flock") }
	canonical := func(ops []string) []string { return slices.CompactFunc(slices.Sorted(slices.Values(ops)), polls) }
	return slices.Equal(canonical(a), canonical(b))
}
