//go:build unix

package world

import (
	"testing"

	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
)

// A shared process that stayed stopped would hang the next client that it is given.
func TestPauseEndsForTheProcessThatAClientHasLeft(t *testing.T) {
	var processes [2]*live.Process
	for i := range processes {
		process, err := live.StartProcess([]string{"cat"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(process.Kill)
		processes[i] = process
	}
	p := programState{process: processes[0]}
	p.stop()
	p.process = processes[1]
	p.resume()
	if processes[0].Stopped() {
		t.Error("the first process is still stopped")
	}
}

func TestClockFaultsNeedPreparedProcess(t *testing.T) {
	p := programState{described: &subjects.Program{WallClockErr: func() error { return nil }}}
	if p.clockError() == nil {
		t.Error("a client that was started with the host's clock accepts clock faults")
	}
}
