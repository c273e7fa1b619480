package explore

import (
	"slices"

	"github.com/lockproof/lockproof/fault"
)

// A lock makes several times as many file calls as one on a server sends requests, and most of them change nothing.
// These rules leave out the probes that could only repeat another.

// isPassive reports whether a file call leaves the files as other processes see them.
func isPassive(op string) bool {
	return slices.Contains([]string{"access", "stat", "open", "read", "readdir", "readlink", "fsync", "close"}, op)
}

// hitsPassiveCalls reports whether an effect is injected at passive file calls. A crash or a late result there leaves
// the same files as one at the change before.
func hitsPassiveCalls(e fault.Effect) bool {
	return e == fault.DelayRequest || e == fault.ErrorReply || e == fault.Pause
}

// sameFileCalls reports whether two steps differ only in the order of their calls, and in how often they repeat those
// that poll. Both depend on how threads are scheduled.
func sameFileCalls(a, b []string) bool {
	polls := func(op, previous string) bool { return op == previous && (isPassive(op) || op == "flock") }
	canonical := func(ops []string) []string { return slices.CompactFunc(slices.Sorted(slices.Values(ops)), polls) }
	return slices.Equal(canonical(a), canonical(b))
}
