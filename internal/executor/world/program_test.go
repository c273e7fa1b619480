//go:build unix

package world

import (
	"context"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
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
	p := programState{description: &subjects.Program{WallClockErr: func() error { return nil }}}
	if p.clockError() == nil {
		t.Error("a client that was started with the host's clock accepts clock faults")
	}
}

// silentProgram returns a running client whose program never answers. The program exits when it is
// told to offset its clock by 12345ns.
func silentProgram(t *testing.T, shared bool) *slot {
	t.Helper()
	s, g := slotUnderTest(t)
	close(g.gate)
	s.program.description = &subjects.Program{
		Command: []string{"grep", "-q", `"wall_ns":12345[,}]`},
		Can:     []protocol.Capability{protocol.CanSetWallClock},
	}
	s.run.Subject = subjects.Subject{Program: s.program.description}
	s.run.Subject.RealServer = true
	if shared {
		s.pool = &s.run.server.pool
		t.Cleanup(func() {
			s.crash(nil)
			s.pool.close()
		})
	}
	s.restart()
	return s
}

// open opens the client's lock, as at its start or after a close, and returns the process that has the lock.
func open(t *testing.T, s *slot) *live.Process {
	t.Helper()
	if s.run.Failed() {
		t.Fatal(context.Cause(s.run.ctx))
	}
	if _, err := s.current.Open(s.current.Env()); err != nil {
		t.Fatal(err)
	}
	return s.program.ownProcess()
}

func ended(p *live.Process) bool {
	select {
	case <-p.Done():
		return true
	default:
		return false
	}
}

func TestClosedProcessLivesUntilTheNextCloseOrCrash(t *testing.T) {
	s := silentProgram(t, false)
	first, second := open(t, s), open(t, s)
	if ended(first) {
		t.Error("the closed process has ended")
	}
	third := open(t, s)
	if !ended(first) || ended(second) {
		t.Errorf("after another close, the first process has ended: %t, and the second: %t", ended(first), ended(second))
	}
	s.crash(nil)
	if !ended(second) || !ended(third) {
		t.Error("a process has survived the crash")
	}
}

func TestRestartInSharedProcessIsLikeANewProcess(t *testing.T) {
	s := silentProgram(t, true)
	s.program.lane.client = 1
	first := open(t, s)
	s.crash(nil)
	s.program.AddOffset(12345)
	s.restart()
	second := open(t, s)
	if second == first {
		t.Error("the client is back in the process in which it crashed")
	}
	select {
	case <-second.Done():
	case <-time.After(time.Minute):
		t.Error("the clock was not set")
	}
}

func TestSkewedVictimKeepsItsClock(t *testing.T) {
	s, _ := slotUnderTest(t)
	s.run.Skewed = []int{0}
	if err := s.run.PlaceVictim("race", fault.Fault{}); err != nil || !s.program.fakeClock {
		t.Errorf("client 0 would start with the host's clock (error: %v)", err)
	}
}
