package history

import (
	"fmt"
	"reflect"
	"regexp"
	"time"
)

// Profile describes a lock as measured in runs without faults. Probes are planned from the profile,
// and the checker scales its limits to it. Durations are in true time.
type Profile struct {
	// Lease is the validity that the holder reported. If the holder reported none, Lease is the
	// part of Takeover in which tries were refused.
	Lease Duration `json:"lease"`
	// Takeover is the time from the grant to a holder that crashes at once, until the next grant.
	Takeover Duration `json:"takeover"`
	// Renewed reports that a running holder keeps the lock for longer than Takeover.
	Renewed bool `json:"renewed,omitempty"`
	// RenewEvery is the interval between a holder's requests, or 0 if a holder sends none.
	RenewEvery Duration `json:"renew_every,omitzero"`
	// RenewalPause is how long the server's clients are known to put off a renewal that a fault has
	// upset, however short the lease is. It is 0 for most servers.
	RenewalPause Duration `json:"renewal_pause,omitzero"`
	// Files reports that the requests of a library are system calls on files, so the library has no
	// connection to lose.
	Files bool `json:"files,omitempty"`
	// Session reports that a holder repeats only requests that an idle client sends too. A lease
	// then ends with the session of its client, which began before the grant.
	Session bool `json:"session,omitempty"`
	// Permanent reports that the lock is taken never to expire. Lease and Takeover are then the ttl.
	Permanent bool `json:"permanent,omitempty"`
	// Outlasted is how long the lock of a library was seen to stay taken after its holder had crashed.
	// Takeover is then only assumed. Outlasted is 0 if that was not tested, or if another client did
	// get the lock.
	Outlasted Duration `json:"outlasted,omitzero"`
	// SharedByThreads reports that the lock belongs to a client, and does not exclude its threads.
	SharedByThreads bool `json:"shared_by_threads,omitempty"`
	// Manual reports that a lease can be renewed manually.
	Manual bool `json:"manual,omitempty"`
	// Closes reports that a client can be closed.
	Closes bool `json:"closes,omitempty"`
	// PollEvery is the interval between a waiter's requests, or 0 if it does not poll.
	PollEvery Duration `json:"poll_every,omitzero"`
	// HandOff is the time from a release to the grant to a waiter.
	HandOff Duration `json:"hand_off,omitzero"`
	// Deadline reports that a lease tells its holder when it will expire. For an application, it
	// reports that the requests of the lock state Lease.
	Deadline bool `json:"deadline,omitempty"`
	// LossSignal reports that the lock notifies a holder when its lease is lost.
	LossSignal bool `json:"loss_signal,omitempty"`
	// Tokens reports that grants have fencing tokens.
	Tokens bool `json:"tokens,omitempty"`
	// OtherLacksDeadline reports that the clients with an odd index run a second subject, whose
	// leases have no deadline.
	OtherLacksDeadline bool `json:"other_lacks_deadline,omitempty"`
	// Work is set if the clients are replicas of an application.
	Work Work `json:"work,omitzero"`
}

// Work describes an application as measured without faults. A unit of work is a request or a line
// of output that only the holder of the lock may produce. The replica that works is the leader, and
// the others are standbys.
type Work struct {
	// Every is the longest time between two units of work.
	Every Duration `json:"every"`
	// Startup is the time from a replica's start to its first unit of work.
	Startup Duration `json:"startup"`
	// Ready is how long a standby must have run to be able to take over.
	Ready Duration `json:"ready,omitzero"`
	// Leader says what the leader keeps sending.
	Leader Traffic `json:"leader,omitzero"`
	// Standby says what a standby keeps sending.
	Standby Traffic `json:"standby,omitzero"`
	// Job reports that a replica exits when it has done its work.
	Job bool `json:"job,omitempty"`
	// Once and Parts are set only in the histories of jobs that earlier versions recorded with the kind
	// KindLeader. Once is how long the job worked, if later replicas found nothing left to do. Parts is
	// how many processes that took, with 0 for 1.
	Once  Duration `json:"once,omitzero"`
	Parts int      `json:"parts,omitempty"`
	// FailsIfHeld reports that a replica exits with an error, and does not wait, while another holds the lock.
	FailsIfHeld bool `json:"fails_if_held,omitempty"`
	// HeldError is the Detail of such an exit, with # for each word that has a digit.
	HeldError string `json:"held_error,omitempty"`
	// EndsWithProcess reports that the lock may be freed at once when its holder dies, as an advisory
	// lock or a file lock is.
	EndsWithProcess bool `json:"ends_with_process,omitempty"`
	// GuessedRelease reports that the lock is an ordinary record, so that it is only a guess which
	// request releases it. GuessedExpiry reports the same of the requests that renew it, and of the
	// length of its lease. The checker never takes a guessed end of a lease for a real one.
	GuessedRelease bool `json:"guessed_release,omitempty"`
	GuessedExpiry  bool `json:"guessed_expiry,omitempty"`
	// AmbiguousWork has a line for each kind of request that counts as work although its reply,
	// such as 0, looks like a refusal.
	AmbiguousWork string `json:"ambiguous_work,omitempty"`
	// LockRequests is a regular expression for the lock's own requests. If it is empty, every
	// request that is not work belongs to the lock.
	LockRequests string `json:"lock_requests,omitempty"`
	// Tasks describes an application with tasks. The beginning of a task counts as a unit of work.
	Tasks TaskProfile `json:"tasks,omitzero"`
}

// Traffic says which requests a replica sends.
type Traffic struct {
	// Lock reports that the replica sends requests of its lock.
	Lock bool `json:"lock,omitempty"`
	// Work reports that the replica sends other requests.
	Work bool `json:"work,omitempty"`
}

// maxProfileTime bounds the durations of a profile, and the ttl and the request timeout of a probe,
// so that their multiples cannot overflow.
const maxProfileTime = 720 * time.Hour

// Validate returns an error if a duration is out of range, or a regular expression is invalid.
func (m Profile) Validate() error {
	for _, pattern := range []string{m.Work.LockRequests, m.Work.Tasks.Submits} {
		if pattern == "" {
			continue
		}
		if _, err := regexp.Compile(pattern); err != nil {
			return fmt.Errorf("profile: %w", err)
		}
	}
	return checkDurations("profile:", reflect.ValueOf(m), maxProfileTime)
}
