// Package limits has the time limits by which the checker judges a history. The workloads import
// them too, because a probe must wait for at least as long as the checker allows.
//
// Begin with checker.go, which is the table of all limits. docs/reference/checker.md has the rules
// that use them. work.go finds the intervals in which each replica worked without a long gap.
//
// The comments use these terms:
//
//   - The ttl is the length of the lease that the lock was asked for.
//   - A profile ([history.Profile]) is what was measured about a lock before it was probed, such as
//     the time of a takeover. Many limits grow with it, so that a slow lock is not taken for a
//     broken one.
//   - A replica is one instance of an unmodified application. The history does not show its calls
//     of the lock. It shows units of work, such as lines of output, or the tasks that the replica
//     runs.
package limits
