package history

import "fmt"

// Delivery declares what must happen to a task that a fault interrupts. It is empty for a program
// without tasks.
type Delivery string

// The kinds of delivery.
const (
	// AtLeastOnce means that the task must finish in some replica.
	AtLeastOnce Delivery = "at-least-once"
	// AtMostOnce means that the task must not begin again.
	AtMostOnce Delivery = "at-most-once"
)

// validate returns an error if d is unknown.
func (d Delivery) validate() error {
	if d != "" && d != AtLeastOnce && d != AtMostOnce {
		return fmt.Errorf("unknown delivery %q: must be %s or %s", d, AtLeastOnce, AtMostOnce)
	}
	return nil
}

// TaskProfile describes the tasks of an application, as measured without faults. The load is the
// program that submits the tasks.
type TaskProfile struct {
	// Ends reports that the history shows when a task is done.
	Ends bool `json:"ends,omitempty"`
	// Timed reports that each task is a call to Lockproof, which decides how and when the task ends. The
	// history then shows every end, even that of a task which did not finish.
	Timed bool `json:"timed,omitempty"`
	// Length is the longest time that a task took. It is known only if Ends is set.
	Length Duration `json:"length,omitzero"`
	// Failover is the longest time after a crash for which no replica began a task, less the usual
	// time between two tasks. The replicas may have had to elect a new scheduler, for example.
	Failover Duration `json:"failover,omitzero"`
	// Loaded reports that there is a load.
	Loaded bool `json:"loaded,omitempty"`
	// Submits is a regular expression for the lines in which the load prints the ID of a task that
	// it has submitted. It is empty if the load prints no IDs.
	Submits string `json:"submits,omitempty"`
	// Ignored is a line of the load's output that Submits does not match, although the line may
	// name a task.
	Ignored string `json:"ignored,omitempty"`
	// Claim has a line for each kind of request with which a replica takes a task.
	Claim string `json:"claim,omitempty"`
	// Ack has a line for each kind of request with which a replica reports a task as done.
	Ack string `json:"ack,omitempty"`
	// AfterTask has a line for each kind of request that may be part of an acknowledgment. A task
	// counts as acknowledged only once its replica has followed it with a request of each kind.
	// Unlike Ack, AfterTask includes requests that come long after the task. It is empty if no
	// acknowledgment was recognized.
	AfterTask string `json:"after_task,omitempty"`
	// Requeue has a line for each kind of request with which a replica returns the task of a crashed
	// replica to the queue. The line ends with " -> orphan" if only the reply mentions that task,
	// and with " -> nothing" if the reply is empty even when the task is returned.
	Requeue string `json:"requeue,omitempty"`
	// Total is the number of tasks of a job, after which a replica finds nothing left to do. It is 0 if new
	// tasks keep coming.
	Total int `json:"total,omitempty"`
	// Sites has a line for each request of a job at which faults are aimed: the step of those probes, a
	// number n and an operation. The request is the nth of its process with that operation.
	Sites string `json:"sites,omitempty"`
}

// Finite reports whether the tasks are those of a job, and so come to an end.
func (m TaskProfile) Finite() bool { return m.Total > 0 }
