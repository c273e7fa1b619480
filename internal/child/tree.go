package child

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// All returns the IDs of the host's processes, or none without /proc.
func All() (pids []int) {
	entries, _ := os.ReadDir("/proc") // as many as can be read
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Tree returns root, the other members of its process group, and their descendants. Without /proc it
// returns only root.
func Tree(root int) []int {
	tree := []int{root}
	parents := map[int]int{}
	for _, pid := range All() {
		stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
		// PID (COMMAND) STATE PARENT GROUP ...
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		switch {
		case pid == root:
		case len(fields) < 3: // it has exited
		case fields[2] == strconv.Itoa(root):
			tree = append(tree, pid)
		default:
			parents[pid], _ = strconv.Atoi(fields[1])
		}
	}
	others := slices.Sorted(maps.Keys(parents))
	for i := 0; i < len(tree); i++ {
		for _, pid := range others {
			if parents[pid] == tree[i] {
				tree = append(tree, pid)
			}
		}
	}
	return tree
}

// Alone reports whether a process is running and has no children. It is much faster than Tree, and returns false
// if the system cannot tell.
func Alone(pid int) bool {
	lists, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*/children") // the pattern is valid
	return len(lists) > 0 && !slices.ContainsFunc(lists, func(name string) bool {
		children, err := os.ReadFile(name)
		return err != nil || len(children) > 0
	})
}

// A Mark identifies the descendants of a process, even those that have detached. They inherit it twice over: as a
// variable, which they may clear, and as a resource limit, which the first of them may miss.
type Mark uint32

// NewMark returns a random mark. All marks have the same number of digits, so none is a prefix of another.
func NewMark() Mark { return Mark(1<<30 + rand.Uint32N(1<<30)) }

// Variable returns what must be in the environment of the process.
func (m Mark) Variable() string { return "LOCKSIM_PROCESS=" + strconv.FormatUint(uint64(m), 10) }

// Processes returns those that have the mark. It returns none without /proc.
func (m Mark) Processes() []int {
	return slices.DeleteFunc(All(), func(pid int) bool {
		environ, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/environ") // that of another user is not readable
		return !bytes.Contains(environ, []byte(m.Variable()+"\x00")) && !m.isOn(pid)
	})
}

// Memory returns the bytes of memory that some processes use, or 0 without /proc. It is the proportional set size,
// in which a shared page is divided among its users.
func Memory(pids []int) (sum uint64) {
	for _, id := range pids {
		text, _ := os.ReadFile("/proc/" + strconv.Itoa(id) + "/smaps_rollup") // empty if it has ended
		_, text, _ = bytes.Cut(text, []byte("\nPss:"))
		text, _, _ = bytes.Cut(text, []byte("kB"))
		if kB, err := strconv.ParseUint(string(bytes.TrimSpace(text)), 10, 64); err == nil {
			sum += kB << 10
		}
	}
	return sum
}
