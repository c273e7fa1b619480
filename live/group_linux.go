package live

import (
	"os"
	"slices"
	"strconv"
	"syscall"
)

// Group returns the IDs of the processes in the program's process groups. It asks for the group of
// every process on the host, so it should not be called often.
func (p *Process) Group() []int {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1) // as many as can be read
	groups := p.processGroups()
	var members []int
	for _, name := range names {
		id, err := strconv.Atoi(name)
		if err != nil {
			continue
		}
		if group, err := syscall.Getpgid(id); err == nil && slices.Contains(groups, group) {
			members = append(members, id)
		}
	}
	return members
}
