package library

// This file reduces the probes of a lock that uses files instead of a server. The lock's system
// calls on those files take the place of requests. An acquire or release needs many such calls, and
// most of them change nothing. The planner uses these functions to leave out the probes that could
// only repeat another probe.

import (
	"slices"

	"github.com/lockproof/lockproof/fault"
)

// isPassive reports whether a file call changes nothing that other processes can see.
func isPassive(op string) bool {
	return slices.Contains([]string{"access", "stat", "open", "read", "readdir", "readlink", "fsync", "close"}, op)
}

// hitsPassiveCalls reports whether faults with the effect e are injected at passive file calls (see
// isPassive). That is so for a delay of the call, an error and a pause. These faults can change
// what the client learns from the call, or let that knowledge go out of date.
//
// Other faults are left out, because they would add little to the probes of the calls that do
// change files. For example, a crash at a read leaves the same files behind as a crash after the
// preceding write.
func hitsPassiveCalls(e fault.Effect) bool {
	return e == fault.DelayRequest || e == fault.ErrorReply || e == fault.Pause
}

// sameFileCalls reports whether two steps make the same file calls. Each argument lists the
// operations of one step, such as "open" and "write". Their order is ignored, because it depends on
// the scheduling of threads.
func sameFileCalls(a, b []string) bool {
	// Count a passive operation or flock only once, however often it occurs. A client may poll with
	// these operations, and the number of polls varies from run to run.
	polls := func(op, previous string) bool { return op == previous && (isPassive(op) || op == "flock") }
	canonical := func(ops []string) []string { return slices.CompactFunc(slices.Sorted(slices.Values(ops)), polls) }
	return slices.Equal(canonical(a), canonical(b))
}
