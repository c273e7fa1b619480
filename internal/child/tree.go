package child

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Tree returns root, the other members of its process group, and their descendants. Without /proc it
// returns only root.
func Tree(root int) []int {
	tree := []int{root}
	parents := map[int]int{}
	entries, _ := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil || pid == root {
			continue
		}
		stat, _ := os.ReadFile("/proc/" + entry.Name() + "/stat")
		// PID (COMMAND) STATE PARENT GROUP ...
		fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
		switch {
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
