package fault

import "time"

// Kind names a kind of fault.
type Kind string

// The kinds. Amount's meaning and unit are given for each; where none is
// given, Amount must be 0.
const (
	// ClockOffset makes the target's wall clock wrong by Amount nanoseconds.
	ClockOffset Kind = "clock-offset"
	// ClockRate makes all of the target's clocks run fast (Amount > 0) or slow
	// by Amount parts per million.
	ClockRate Kind = "clock-rate"
	// ClockJump steps the target's wall clock by Amount nanoseconds, for good.
	// Its Duration is 0.
	ClockJump Kind = "clock-jump"
	// ClockStop stops all of the target's clocks; they go on from where they
	// stopped. No lock can measure a lease with such a clock.
	ClockStop Kind = "clock-stop"
	// ClockBack steps all of the target's clocks back by Amount nanoseconds, the
	// monotonic ones too. Its Duration is 0.
	ClockBack Kind = "clock-back"

	// Latency adds Amount nanoseconds each way between target and store.
	Latency Kind = "latency"
	// Jitter adds up to Amount nanoseconds, drawn per message, each way.
	Jitter Kind = "jitter"
	// Partition cuts both directions: what is sent meanwhile is lost.
	Partition Kind = "partition"
	// PartitionRequests cuts only what the target sends.
	PartitionRequests Kind = "partition-requests"
	// PartitionReplies cuts only what the target would receive.
	PartitionReplies Kind = "partition-replies"
	// Hold holds back all messages in both directions and delivers them, in
	// order, when it ends.
	Hold Kind = "hold"
	// LoseRequest loses a request with a probability of Amount per mille.
	LoseRequest Kind = "lose-request"
	// LoseReply loses a reply with a probability of Amount per mille.
	LoseReply Kind = "lose-reply"
	// DuplicateRequest delivers a request twice with a probability of Amount
	// per mille.
	DuplicateRequest Kind = "duplicate-request"

	// Pause stops the target's process while its clocks run.
	Pause Kind = "pause"
	// Suspend makes the target's machine sleep: the process stops and
	// CLOCK_MONOTONIC with it; the wall clock and CLOCK_BOOTTIME run on.
	Suspend Kind = "suspend"
	// Crash kills the target's process at Start; it restarts after Duration and
	// remembers nothing.
	Crash Kind = "crash"

	// StoreDown makes the store unresponsive; what reaches it is lost.
	StoreDown Kind = "store-down"
	// StoreRestart stops the store at Start and starts it again after Duration
	// with every acknowledged write; requests in progress are lost, and
	// connections refused meanwhile.
	StoreRestart Kind = "store-restart"
	// StoreFailover moves the store to a replica that has every acknowledged
	// write; requests in progress may or may not have been applied.
	StoreFailover Kind = "store-failover"
	// Throttle makes the store refuse a request for now, without applying it,
	// with a probability of Amount per mille.
	Throttle Kind = "throttle"
	// Refuse makes the store refuse a request for good, without applying it, with
	// a probability of Amount per mille, as if a permission had been revoked.
	Refuse Kind = "refuse"

	// StaleRead lets reads return a value up to Amount nanoseconds old. It breaks the store's contract for Get.
	StaleRead Kind = "stale-read"
	// LostWrite makes the store forget, at Start, the writes that it
	// acknowledged in the last Amount nanoseconds. It breaks the store's
	// contract. Its Duration is 0.
	LostWrite Kind = "lost-write"
	// ForeignRecord replaces a record with something that is not a lock record,
	// and restores it at the end unless somebody else has changed it by then.
	ForeignRecord Kind = "foreign-record"
	// RemoveRecord deletes a record. Its Duration is 0.
	RemoveRecord Kind = "remove-record"
	// RestoreRecord writes a record back as it was Amount nanoseconds ago, as
	// an operator does who restores a backup. Its Duration is 0.
	RestoreRecord Kind = "restore-record"

	// The targeted kinds strike once, at a chosen moment of a request rather than at
	// a point in time: see [Aim]. TargetedPause stops the target's process while its
	// clocks run.
	TargetedPause Kind = "targeted-pause"
	// TargetedCrash kills the target's process; it restarts after Duration.
	TargetedCrash Kind = "targeted-crash"
	// TargetedPartition cuts both ways between target and store.
	TargetedPartition Kind = "targeted-partition"
	// TargetedDelay delays one message by Duration: the request if it strikes when
	// the request is sent, the reply if it strikes when the request is applied.
	TargetedDelay Kind = "targeted-delay"
	// TargetedLoseRequest loses one request.
	TargetedLoseRequest Kind = "targeted-lose-request"
	// TargetedLoseReply loses the reply to one request, which was applied.
	TargetedLoseReply Kind = "targeted-lose-reply"
)

// Store is the Target of a fault of the store itself. Every other fault's
// Target is a client's index, 0 or more.
const Store = -1

// Fault is one thing that goes wrong at one target. It begins at Start, in true
// time since the start of the run, and lasts for Duration.
type Fault struct {
	Kind     Kind
	Target   int
	Start    time.Duration
	Duration time.Duration
	Amount   int64
	Selector Selector
}

// End returns the instant at which the fault ends, in true time since the start
// of the run. It is meaningful only for a valid fault.
func (f Fault) End() time.Duration { return f.Start + f.Duration }

// Plan is a list of faults, ordered by start.
type Plan []Fault
