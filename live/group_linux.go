package live

import (
	"bytes"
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

// Memory returns the bytes of memory that the program's process group uses, or 0 if that is unknown.
// It is the proportional set size, in which a shared page is divided among its users.
func (p *Process) Memory() uint64 {
	var sum uint64
	for _, id := range p.Group() {
		text, _ := os.ReadFile("/proc/" + strconv.Itoa(id) + "/smaps_rollup") // empty if it has ended
		_, text, _ = bytes.Cut(text, []byte("\nPss:"))
		text, _, _ = bytes.Cut(text, []byte("kB"))
		if kB, err := strconv.ParseUint(string(bytes.TrimSpace(text)), 10, 64); err == nil {
			sum += kB << 10
		}
	}
	return sum
}
