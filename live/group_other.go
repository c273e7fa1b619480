//go:build !linux

package live

// Group returns the IDs of the processes in the program's process group. On this system only the
// first is known.
func (p *Process) Group() []int { return []int{p.PID()} }
