package child

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// Adopt makes a process that has just started the root of f. If this process dies before it calls Kill, the root's
// process group and the marked processes are killed, provided that there is a shell.
func (f *Family) Adopt(root int) {
	f.root = root
	// Linux has ignored RLIMIT_LOCKS since 2.4.25; see getrlimit(2). If this fails, the root still has the variable.
	_ = unix.Prlimit(root, unix.RLIMIT_LOCKS, &unix.Rlimit{Cur: f.mark, Max: unix.RLIM_INFINITY}, nil)
	guard.add(f)
}

// Members returns the root, the other processes that are in its group or have the mark, and the descendants of all
// these. The root is first, even if it has exited.
func (f *Family) Members() []int {
	roots := []int{f.root}
	for _, pid := range f.candidates() {
		group, _ := unix.Getpgid(pid) // not that of the root if the process has exited
		if group == f.root || f.hasMark(pid) {
			roots = append(roots, pid)
		}
	}
	return Tree(roots...)
}

// Marked returns the processes that have the mark.
func (f *Family) Marked() []int {
	return slices.DeleteFunc(f.candidates(), func(pid int) bool { return !f.hasMark(pid) })
}

// Kill kills the marked processes, and undoes Adopt.
func (f *Family) Kill() {
	for _, pid := range f.Marked() {
		_ = unix.Kill(pid, unix.SIGKILL) // it may have exited
	}
	guard.remove(f)
}

// maxYoung is how many IDs the candidates method tries one by one. It is far below the 32,768 IDs
// that Linux has by default, so the IDs cannot have come full circle after that many forks.
const maxYoung = 8192

// candidates returns some of the host's processes, among which are all members of f.
//
// Linux assigns IDs in ascending order, and starts over when it runs out. So the members have IDs between that of the
// root and the newest one, and the older processes, however many there are, need not be looked at. Only if the IDs may
// have started over does the method list all processes.
func (f *Family) candidates() (pids []int) {
	newest := newestID()
	if f.forks == 0 || hostForks()-f.forks > maxYoung || newest < f.root || newest-f.root > maxYoung {
		return numbersIn("/proc")
	}
	for id := f.root; id <= newest; id++ {
		// The signal 0 is not sent. The call fails with ESRCH if the ID is unused or belongs to a secondary thread.
		if unix.Tgkill(id, id, 0) != unix.ESRCH {
			pids = append(pids, id)
		}
	}
	return pids
}

// hasMark reports whether a process has the mark of f.
func (f *Family) hasMark(pid int) bool {
	// Most candidates belong to other families, and their limit says so at little cost. This process may have
	// a mark of its own. That mark says nothing, because the first descendants of any root may inherit it.
	limit := lockLimit(pid)
	if firstMark <= limit && limit < 2*firstMark && limit != ownLockLimit() {
		return limit == f.mark
	}
	environ, _ := os.ReadFile(procFile(pid, "environ")) // that of another user is not readable
	return bytes.Contains(environ, []byte(f.Variable()+"\x00"))
}

// lockLimit returns the resource limit that holds the mark of a process, or 0 if the limit cannot be read.
func lockLimit(pid int) uint64 {
	var limit unix.Rlimit
	_ = unix.Prlimit(pid, unix.RLIMIT_LOCKS, nil, &limit)
	return limit.Cur
}

var ownLockLimit = sync.OnceValue(func() uint64 { return lockLimit(os.Getpid()) })

// newestID returns the ID that was last given to a process or thread, or 0 if that is unknown. The same number is in
// /proc/loadavg, but some containers have an imitation of that file.
func newestID() int {
	text, _ := os.ReadFile("/proc/sys/kernel/ns_last_pid")
	id, _ := strconv.Atoi(string(bytes.TrimSpace(text)))
	return id
}

// hostForks returns how many processes and threads the host has created since it booted, or 0 if that is unknown.
func hostForks() uint64 {
	text, _ := os.ReadFile("/proc/stat")
	_, text, _ = bytes.Cut(text, []byte("\nprocesses "))
	text, _, _ = bytes.Cut(text, []byte("\n"))
	forks, _ := strconv.ParseUint(string(text), 10, 64)
	return forks
}
