package history

import "fmt"

// Delivery declares what must happen to a task that a fault interrupts. It is empty for a program without tasks.
type Delivery string

// The kinds of delivery.
const (
	// AtLeastOnce means that the task must finish in some replica.
	AtLeastOnce Delivery = "at-least-once"
	// AtMostOnce means that it must not begin again.
	AtMostOnce Delivery = "at-most-once"
)

// validate returns an error if d is unknown.
func (d Delivery) validate() error {
	if d != "" && d != AtLeastOnce && d != AtMostOnce {
		return fmt.Errorf("unknown delivery %q: must be %s or %s", d, AtLeastOnce, AtMostOnce)
	}
	return nil
}

// TaskProfile describes the tasks of an application, as measured without faults.
type TaskProfile struct {
	// Ends reports that the history shows when a task is done. Length is then the longest time that one took.
	Ends   bool     `json:"ends,omitempty"`
	Length Duration `json:"length,omitzero"`
	// Loaded reports that a load submits tasks. If it prints their IDs, Submits is a regular expression for those lines.
	Loaded  bool   `json:"loaded,omitempty"`
	Submits string `json:"submits,omitempty"`
	// Ignored is a line of the load that Submits does not match, although it may name a task.
	Ignored string `json:"ignored,omitempty"`
	// Claim and Ack have a line for each kind of request that a replica sends just before a task, and just after it.
	Claim string `json:"claim,omitempty"`
	Ack   string `json:"ack,omitempty"`
}
