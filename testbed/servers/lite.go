//go:build lite

package servers

func sdkKinds() []Kind { return nil }
