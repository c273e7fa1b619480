//go:build lite

package libraries

// All returns the libraries in this build.
func All() []Library { return nil }
