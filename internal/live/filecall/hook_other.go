//go:build !linux || !(amd64 || arm64)

package filecall

import "github.com/lockproof/lockproof/internal/live/trace"

// Hook returns the error of trace.Available.
func Hook(string, Handler) (trace.Hook, error) { return trace.Hook{}, trace.Available() }
