package call

import (
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
)

// A Run is what the clients of one world share. It is safe for concurrent use.
type Run struct {
	*recorder
	scenario scenario.Scenario
	subject  subjects.Subject
	promises history.Promises
	fail     func(error)
	resource *resource
	health   serverHealth
	// Oracle has the results of the checks that a simulated subject makes itself.
	Oracle OracleChecks
}

// OracleChecks counts the calls of subjects.Oracle.Check, and describes the first that failed.
type OracleChecks struct {
	Checked, Failed int
	At              time.Duration
	Client          int
	Detail          string
}

// NewRun returns a Run that reads the true time from now, and calls fail if the subject cannot be tested.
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

// Note adds an event to the history, at the current time unless it has one. An event that occurs only in probes
// is left out of other runs.
func (r *Run) Note(e history.Event) {
	switch {
	case e.Op.OfProbe() && e.Op != history.OpFault && r.scenario.Probe == nil:
	case e.At == 0:
		r.add(e)
	default:
		r.addAt(time.Duration(e.At), e)
	}
}
