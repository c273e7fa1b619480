//go:build !linux || !(amd64 || arm64)

package faketime

import "github.com/lockproof/lockproof/internal/live/trace"

// New fails on this system, so the following are never used.

type (
	tree struct{}
	vdso struct{}
)

func newTree(*Clock) tree     { return tree{} }
func (tree) hook() trace.Hook { return trace.Hook{} }
func (*Clock) publish()       {}
func programName(int) string  { return "" }
