package child

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Tree returns the given processes, followed by their descendants. A process whose parent has exited is no longer a
// descendant; see [Family]. Without /proc, Tree finds no descendants.
func Tree(roots ...int) []int {
	if hasChildLists() {
		return walk(roots, listedChildren)
	}
	return walk(roots, scanChildren())
}

// OwnTree is like Tree for this process, but takes much less time if the descendants have many threads. It may miss
// a process that another thread than the first one of a descendant has started.
func OwnTree() []int {
	self := os.Getpid()
	if !hasChildLists() {
		return Tree(self)
	}
	return walk([]int{self}, func(pid int) []int {
		if pid == self {
			return listedChildren(pid)
		}
		list, _ := os.ReadFile(procFile(pid, "task/"+strconv.Itoa(pid)+"/children")) // empty if it has ended
		return numbers(strings.Fields(string(list)))
	})
}

// walk returns roots and their descendants, each once.
func walk(roots []int, children func(pid int) []int) (tree []int) {
	queue := slices.Clone(roots)
	seen := map[int]bool{}
	for i := 0; i < len(queue); i++ {
		pid := queue[i]
		if !seen[pid] {
			seen[pid] = true
			tree = append(tree, pid)
			queue = append(queue, children(pid)...)
		}
	}
	return tree
}

// hasChildLists reports whether the kernel lists the children of a thread, which needs CONFIG_PROC_CHILDREN.
var hasChildLists = sync.OnceValue(func() bool {
	_, err := os.Stat("/proc/thread-self/children")
	return err == nil
})

// listedChildren returns the children of all threads of a process.
func listedChildren(pid int) (children []int) {
	for _, thread := range numbersIn(procFile(pid, "task")) {
		list, _ := os.ReadFile(procFile(pid, "task/"+strconv.Itoa(thread)+"/children")) // empty if it has ended
		children = append(children, numbers(strings.Fields(string(list)))...)
	}
	return children
}

// scanChildren returns a substitute for listedChildren, for which it reads the parent of every process on the host.
func scanChildren() func(pid int) []int {
	children := map[int][]int{}
	for _, pid := range numbersIn("/proc") {
		stat, _ := os.ReadFile(procFile(pid, "stat")) // empty if it has ended
		// PID (COMMAND) STATE PARENT ...
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		if len(fields) > 1 {
			parent, _ := strconv.Atoi(fields[1])
			children[parent] = append(children[parent], pid)
		}
	}
	return func(pid int) []int { return children[pid] }
}

// procFile returns the path of a file about a process; see proc(5).
func procFile(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// numbersIn returns the names in a directory that are numbers, as far as it can be read.
func numbersIn(path string) []int {
	dir, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1)
	return numbers(names)
}

// numbers returns the words that are numbers.
func numbers(words []string) (found []int) {
	for _, word := range words {
		if n, err := strconv.Atoi(word); err == nil {
			found = append(found, n)
		}
	}
	return found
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
