//go:build !linux

package faketime

// sharedInt cannot be created on this system.
type sharedInt struct{}

func mapInt(string) (sharedInt, error) { return sharedInt{}, errNotLinux }

func (*sharedInt) store(int64) {}

func (*sharedInt) close() error { return nil }
