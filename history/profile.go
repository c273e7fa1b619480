package history

import (
	"reflect"
	"time"
)

// Profile describes a lock as measured in runs without faults. Durations are in true time.
type Profile struct {
	// Takeover is the time from the grant to a holder that crashes at once, until the next grant.
	// Lease is the validity that the holder reported, or else the part of Takeover in which tries were refused.
	Lease    Duration `json:"lease"`
	Takeover Duration `json:"takeover"`
	// Renewed reports that a holder keeps the lock for longer than that. RenewEvery is the interval
	// between its requests, or 0 if it sends none.
	Renewed    bool     `json:"renewed,omitempty"`
	RenewEvery Duration `json:"renew_every,omitzero"`
	// Files reports that the requests of a library are system calls on files, so it has no connection to lose.
	Files bool `json:"files,omitempty"`
	// Session reports that a holder repeats only requests that an idle client sends too. Its leases then
	// end with a session that is older than they are.
	Session bool `json:"session,omitempty"`
	// Permanent reports that the lock was not seen to expire. Lease and Takeover are then the ttl.
	Permanent bool `json:"permanent,omitempty"`
	// SharedByThreads reports that the lock belongs to a client, and does not exclude its threads.
	SharedByThreads bool `json:"shared_by_threads,omitempty"`
	// Manual reports that a lease can be renewed manually, and Closes that a client can be closed.
	Manual bool `json:"manual,omitempty"`
	Closes bool `json:"closes,omitempty"`
	// PollEvery is the interval between a waiter's requests, or 0 if it does not poll.
	PollEvery Duration `json:"poll_every,omitzero"`
	// HandOff is the time from a release to the grant to a waiter.
	HandOff Duration `json:"hand_off,omitzero"`
	// Deadline, LossSignal and Tokens report how a holder can tell that its lease has ended.
	Deadline   bool `json:"deadline,omitempty"`
	LossSignal bool `json:"loss_signal,omitempty"`
	Tokens     bool `json:"tokens,omitempty"`
	// OtherLacksDeadline reports that the clients c1, c3 and so on run another subject, which has no deadline.
	OtherLacksDeadline bool `json:"other_lacks_deadline,omitempty"`
	// Work is set if the clients are replicas of an application. Deadline then reports that its requests state Lease.
	Work Work `json:"work,omitzero"`
}

// Work describes an application as measured without faults.
type Work struct {
	// Every is the longest time between two units of work, and Startup that from a replica's start to its first.
	Every   Duration `json:"every"`
	Startup Duration `json:"startup"`
	// Ready is how long a standby must have run to be able to take over.
	Ready Duration `json:"ready,omitzero"`
	// Leader and Standby say what a replica keeps sending in each role.
	Leader  Traffic `json:"leader,omitzero"`
	Standby Traffic `json:"standby,omitzero"`
	// Job reports that a replica exits when it has worked. If later ones find nothing to do, Once is how long it worked.
	Job  bool     `json:"job,omitempty"`
	Once Duration `json:"once,omitzero"`
	// FailsIfHeld reports that a replica exits with an error, and does not wait, while another holds the lock.
	FailsIfHeld bool `json:"fails_if_held,omitempty"`
	// AmbiguousWork has a line for each kind of request that is work although its reply, such as 0, looks like a refusal.
	AmbiguousWork string `json:"ambiguous_work,omitempty"`
	// LockRequests is a regular expression for the lock's own requests. The empty one stands for all but work.
	LockRequests string `json:"lock_requests,omitempty"`
	// Tasks describes an application with tasks. Each that begins counts as a unit of work.
	Tasks TaskProfile `json:"tasks,omitzero"`
}

// Traffic says whether a replica sends requests of its lock, and whether it sends others.
type Traffic struct {
	Lock bool `json:"lock,omitempty"`
	Work bool `json:"work,omitempty"`
}

// maxProfileTime bounds the durations of a profile, so that their multiples cannot overflow.
const maxProfileTime = 720 * time.Hour

// Validate returns an error if a duration is out of range.
func (m Profile) Validate() error {
	return checkDurations("profile:", reflect.ValueOf(m), maxProfileTime)
}

// Stalled returns for how long the host stalled between two true times.
func (p *Params) Stalled(from, to time.Duration) (sum time.Duration) {
	for _, s := range p.Stalls {
		sum += max(0, min(s.To, to)-max(s.From, from))
	}
	return sum
}
