//go:build lite

package testbed

import "github.com/lockproof/lockproof/harness/backend"

// LiteHint is appended to the error for an unknown backend in a lite build.
const LiteHint = "; the others are left out of this build by -tags lite"

func sdkKinds() []backend.Kind { return nil }
