//go:build unix

package harness

import (
	"testing"

	"github.com/lockproof/lockproof/live"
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
