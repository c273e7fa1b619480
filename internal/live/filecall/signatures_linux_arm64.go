package filecall

// olderSignatures returns nothing: arm64 has only the calls that all architectures have.
func olderSignatures() map[uint64]signature { return nil }
