package fault

import "time"

// Kind names a kind of fault.
type Kind string

// The kinds of faults. Amount must be 0 unless its meaning is given.
const (
	// ClockOffset offsets the target's wall clock by Amount nanoseconds.
	ClockOffset Kind = "clock-offset"
	// ClockRate makes all of the target's clocks run fast (Amount > 0) or slow
	// by Amount parts per million.
	ClockRate Kind = "clock-rate"
	// ClockJump steps the target's wall clock by Amount nanoseconds, permanently. Its Duration is
	// 0.
	ClockJump Kind = "clock-jump"
	// ClockStop stops all of the target's clocks; they resume where they stopped. No lock can
	// measure a lease with such a clock.
	ClockStop Kind = "clock-stop"
	// ClockBack steps all of the target's clocks back by Amount nanoseconds, including the
	// monotonic ones. Its Duration is 0.
	ClockBack Kind = "clock-back"

	// Latency adds Amount nanoseconds each way between target and store.
	Latency Kind = "latency"
	// Jitter adds up to Amount nanoseconds, drawn per message, each way.
	Jitter Kind = "jitter"
	// Partition drops all messages in both directions.
	Partition Kind = "partition"
	// PartitionRequests drops all messages from the target.
	PartitionRequests Kind = "partition-requests"
	// PartitionReplies drops all messages to the target.
	PartitionReplies Kind = "partition-replies"
	// Hold buffers all messages in both directions and delivers them in order when it ends.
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
	// Suspend suspends the target's host. The process and CLOCK_MONOTONIC stop; the wall clock and
	// CLOCK_BOOTTIME keep running.
	Suspend Kind = "suspend"
	// Crash kills the target's process at Start; it restarts after Duration with no state.
	Crash Kind = "crash"

	// StoreDown makes the store unresponsive; requests are lost.
	StoreDown Kind = "store-down"
	// StoreRestart stops the store at Start and starts it again after Duration
	// with every acknowledged write; requests in progress are lost, and
	// connections refused meanwhile.
	StoreRestart Kind = "store-restart"
	// StoreFailover moves the store to a replica that has every acknowledged
	// write; requests in progress may or may not have been applied.
	StoreFailover Kind = "store-failover"
	// Throttle makes the store reject a request with a retryable error, with a probability of
	// Amount per mille. The request is not applied.
	Throttle Kind = "throttle"
	// Refuse makes the store reject a request with a permanent error, as if a permission had been
	// revoked, with a probability of Amount per mille. The request is not applied.
	Refuse Kind = "refuse"

	// StaleRead lets reads return a value up to Amount nanoseconds old. It breaks the store's
	// contract for Get.
	StaleRead Kind = "stale-read"
	// LostWrite makes the store forget, at Start, the writes that it
	// acknowledged in the last Amount nanoseconds. It breaks the store's
	// contract. Its Duration is 0.
	LostWrite Kind = "lost-write"
	// ForeignRecord replaces a record with something that is not a lock record, and restores it at
	// the end unless it has been overwritten.
	ForeignRecord Kind = "foreign-record"
	// RemoveRecord deletes a record. Its Duration is 0.
	RemoveRecord Kind = "remove-record"
	// RestoreRecord restores a record to its value of Amount nanoseconds ago, as an operator would
	// from a backup. Its Duration is 0.
	RestoreRecord Kind = "restore-record"

	// TargetedPause is a Pause. Like all targeted kinds, it fires once at a chosen moment of a
	// request instead of at a fixed time; see [Selector].
	TargetedPause Kind = "targeted-pause"
	// TargetedCrash kills the target's process; it restarts after Duration.
	TargetedCrash Kind = "targeted-crash"
	// TargetedPartition drops all messages in both directions.
	TargetedPartition Kind = "targeted-partition"
	// TargetedDelay delays one message by Duration: the request if the moment is Sent, the reply if
	// it is Applied.
	TargetedDelay Kind = "targeted-delay"
	// TargetedLoseRequest loses one request.
	TargetedLoseRequest Kind = "targeted-lose-request"
	// TargetedLoseReply loses the reply to one request, which was applied.
	TargetedLoseReply Kind = "targeted-lose-reply"
	// TargetedReset resets the connection of one request, before it is delivered if the moment is
	// Sent, and instead of its reply if it is Applied. The call fails at once, and is in doubt.
	TargetedReset Kind = "targeted-reset"
	// TargetedReject answers one request with a transient error. The request is not applied.
	TargetedReject Kind = "targeted-reject"
	// TargetedConflict answers one request with its protocol's retriable error for contention, such
	// as a serialization failure. The request is not applied, and an SQL transaction fails with it.
	TargetedConflict Kind = "targeted-conflict"
	// TargetedRetry delays one request, and then answers it like TargetedConflict, or with NOSCRIPT if it calls a
	// script of Redis. The client's retry then follows the requests that it has sent meanwhile.
	TargetedRetry Kind = "targeted-retry"
)

// Store is the Target of faults that affect the store. Any other Target is a client index.
const Store = -1

// Fault is one fault of one target. It begins at Start, in true time since the start of the run,
// and lasts for Duration.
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
