package child

import (
	"bytes"
	"maps"
	"os"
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
