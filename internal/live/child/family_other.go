//go:build !linux

package child

// Adopt makes a process that has just started the root of f.
func (f *Family) Adopt(root int) { f.root = root }

// Members returns the root.
func (f *Family) Members() []int { return []int{f.root} }

// Marked returns no processes on this system.
func (*Family) Marked() []int { return nil }

// Kill does nothing on this system.
func (*Family) Kill() {}

func hostForks() uint64 { return 0 }
