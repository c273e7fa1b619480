//go:build lite

package connect

// leftOut ends the answer to a name that this build does not know.
const leftOut = "; the others are left out of this build by -tags lite"

func sdkKinds() []Kind { return nil }
