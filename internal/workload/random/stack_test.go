package random

import "testing"

func TestInnermostFrame(t *testing.T) {
	const stack = `goroutine 7 [sync.Mutex.Lock]:
internal/sync.(*Mutex).lockSlow(0xc000010000)
	/go/src/internal/sync/mutex.go:149 +0x15d
sync.(*Mutex).Lock(...)
	/go/src/sync/mutex.go:46
example.com/mylock.(*Lock).Acquire(0xc000010000, {0x1, 0x2})
	/src/mylock/lock.go:12 +0x25
example.com/caller.run(0xc000010000)
`
	if got, want := innermostFrame(stack), "in example.com/mylock.(*Lock).Acquire"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
