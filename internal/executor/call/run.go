package call

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
)

// A Run has what all the clients of one world share: the history, the settings, and the resource
// that the locks protect. Its methods are safe for concurrent use.
type Run struct {
	*recorder
	scenario scenario.Scenario
	subject  subjects.Subject
	// promises is what the subject promises with the scenario's settings.
	promises history.Promises
	// fail ends the run early. It is called when the subject turns out to be untestable.
	fail func(error)
	// resource is what holders read and write under the lock.
	resource *resource
	// health tracks whether a real server has recently failed to respond to a request.
	health serverHealth
	// deadlines records whether a lease has told its holder when it will end. Element 0 is for the
	// clients with an even index, and element 1 for the others, which may run a second subject.
	deadlines [2]atomic.Bool
	// started has a key for each client that has had a process. The key is the client's index.
	started sync.Map
	// Assertions has the results of subjects.Oracle.Check. It needs no mutex, because the simulator runs
	// one goroutine at a time.
	Assertions history.Assertions
}

// NewRun returns a Run with an empty history. The first callback, now, returns the true time. The
// second, fail, is called if the subject turns out to be untestable, for example because the
// subject's process has exited.
func NewRun(s scenario.Scenario, subject subjects.Subject, now func() time.Duration, fail func(error)) *Run {
	r := &Run{scenario: s, subject: subject, promises: s.Promises(subject), fail: fail, recorder: &recorder{now: now}}
	r.resource = &resource{rec: r.recorder, counters: map[string]counters{}}
	r.health.now = now
	if !scenario.Simulated(s.Backend) {
		r.health.lease = s.TTL.D()
	}
	return r
}

// Promises returns what the subject promises with the settings of the run.
func (r *Run) Promises() history.Promises { return r.promises }

// Profile returns what is known about the lock without measuring it: whether its leases have had a
// deadline so far, and whether it declares a loss signal. The checker cannot always tell those from
// the events. For example, a deadline shows in the history when it passes, but a faulty lock's
// deadlines may be so late that none ever does.
func (r *Run) Profile() *history.Profile {
	even := r.deadlines[0].Load()
	odd := r.deadlines[1].Load()
	if r.scenario.OtherSubject == "" {
		return &history.Profile{Deadline: even || odd, LossSignal: r.subject.LossSignal}
	}
	return &history.Profile{Deadline: even, OtherLacksDeadline: !odd, LossSignal: r.subject.LossSignal}
}

// Note adds e to the history. If e.At is 0, the event gets the current time. If the run is not a
// probe, Note drops the events that only a probe needs.
func (r *Run) Note(e history.Event) {
	switch {
	case e.Op.OfProbe() && e.Op != history.OpFault && !r.scenario.Kind.IsProbe():
		// Drop the event. OfProbe is true for OpFault too, but such events are kept, because every
		// kind of run records its faults.
	case e.At == 0:
		r.add(e)
	default:
		r.addAt(time.Duration(e.At), e)
	}
}
