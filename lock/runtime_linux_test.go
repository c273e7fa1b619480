package lock

import (
	"testing"
)

func TestReadClockFallsBack(t *testing.T) {
	before, got, after := sinceStart(), readClock(999), sinceStart()
	if got < before || got > after {
		t.Errorf("%s, want the time since this process started, %s to %s", got, before, after)
	}
	if got := bootTime(); got <= sinceStart() {
		t.Errorf("this process started %s before its machine", sinceStart()-got)
	}
}
