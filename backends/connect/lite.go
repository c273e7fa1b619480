//go:build lite

package connect

const liteHint = "; the others are left out of this build by -tags lite"

func sdkKinds() []Kind { return nil }
