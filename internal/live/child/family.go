package child

import (
	"math/rand/v2"
	"strconv"
)

// A Family is a child process, called the root, and all its descendants, even those that have detached by starting a
// session or by losing their parent. The root must lead a process group. On systems other than Linux, a Family knows
// only its root.
//
// The descendants are recognized by a mark, a random number that they inherit twice over: as a variable, which they
// may clear, and as a resource limit, which the first of them may miss.
//
// Call NewFamily, start the root with Variable in its environment, call Adopt, and finally call Kill.
type Family struct {
	mark uint64
	root int
	// forks is how many processes and threads the host had created before the root, or 0 if that is unknown.
	forks uint64
}

// Marks lie between firstMark and twice that. They all have the same number of digits, so none is a prefix of another.
const firstMark = 1 << 30

// MarkVariable is the environment variable that has the mark.
const MarkVariable = "LOCKSIM_PROCESS"

// NewFamily returns a family whose root has not started yet.
func NewFamily() *Family {
	return &Family{mark: firstMark + rand.Uint64N(firstMark), forks: hostForks()}
}

// Variable returns what must be in the environment of the root.
func (f *Family) Variable() string { return MarkVariable + "=" + strconv.FormatUint(f.mark, 10) }
