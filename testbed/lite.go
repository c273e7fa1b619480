//go:build lite

package testbed

import "github.com/lockproof/lockproof/harness/backend"

// LeftOut ends the answer to a name that this build does not know.
const LeftOut = "; the others are left out of this build by -tags lite"

func sdkKinds() []backend.Kind { return nil }
