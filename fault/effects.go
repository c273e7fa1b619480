package fault

// Effect is what a fault does. It is also the fault's short name, in flags and in the names of probes.
type Effect string

// The effects. Where an effect has a size, its comment says what [Fault.Amount] means.
const (
	// ClockOffset: the wall clock is off by Amount nanoseconds while the fault lasts.
	ClockOffset Effect = "clock-offset"
	// ClockRate: all clocks run fast or slow, by Amount parts per million.
	ClockRate Effect = "clock-rate"
	// ClockJump: the wall clock steps permanently, by Amount nanoseconds.
	ClockJump Effect = "clock-jump"
	// ClockStop: all clocks stop, then resume.
	ClockStop Effect = "clock-stop"
	// ClockBack: all clocks, even monotonic ones, step back by Amount nanoseconds.
	ClockBack Effect = "clock-back"

	// Latency: every message is delayed by Amount nanoseconds, each way.
	Latency Effect = "latency"
	// Jitter: every message is delayed by up to Amount nanoseconds, each way.
	Jitter Effect = "jitter"
	// Partition: no message arrives, in either direction.
	Partition Effect = "partition"
	// PartitionRequests: no request from the client arrives.
	PartitionRequests Effect = "partition-requests"
	// PartitionReplies: no reply to the client arrives.
	PartitionReplies Effect = "partition-replies"
	// Hold: messages are held back, then delivered in order.
	Hold Effect = "hold"
	// PacketLoss: Amount per mille of packets are lost, and TCP sends them again.
	PacketLoss Effect = "packet-loss"
	// Disconnect: connections are reset, and new ones refused.
	Disconnect Effect = "disconnect"
	// HalfOpen: the server drops its connections, and the client learns of it only when it sends something.
	HalfOpen Effect = "half-open"

	// DelayRequest: a request is delayed, and arrives even if its client has gone.
	DelayRequest Effect = "delay-request"
	// DelayReply: a reply is delayed.
	DelayReply Effect = "delay-reply"
	// LoseRequest: a request is lost.
	LoseRequest Effect = "lose-request"
	// LoseReply: a reply is lost after its request was applied.
	LoseReply Effect = "lose-reply"
	// ResetRequest: the connection is reset before a request arrives.
	ResetRequest Effect = "reset-request"
	// ResetReply: the connection is reset after a request was applied.
	ResetReply Effect = "reset-reply"
	// DuplicateRequest: a request is delivered twice.
	DuplicateRequest Effect = "duplicate-request"
	// ErrorReply: a request gets a transient error and is not applied.
	ErrorReply Effect = "error-reply"
	// Refuse: a request gets a permanent error and is not applied.
	Refuse Effect = "refuse"
	// ConflictReply: a request gets its protocol's error for contention and is not applied.
	ConflictReply Effect = "conflict-reply"
	// RetryReply: a request is delayed, and then gets an error that asks for a retry.
	RetryReply Effect = "retry-reply"

	// Pause: the process is paused while its clocks run.
	Pause Effect = "pause"
	// Suspend: the host sleeps: process and monotonic clock stop, but not CLOCK_BOOTTIME or the wall clock.
	Suspend Effect = "suspend"
	// Crash: the process crashes and restarts with no state.
	Crash Effect = "crash"
	// Terminate: an application gets SIGTERM.
	Terminate Effect = "terminate"
	// KillMain: an application is killed, but its children are not.
	KillMain Effect = "kill-main"
	// SlowTask: one task of an application goes on for as long as the fault lasts.
	SlowTask Effect = "slow-task"
	// TaskError: one task of an application fails.
	TaskError Effect = "task-error"

	// StoreDown: the store does not respond.
	StoreDown Effect = "store-down"
	// StoreRestart: the store restarts and keeps every acknowledged write.
	StoreRestart Effect = "store-restart"
	// StoreFailover: the store fails over to a replica that has every acknowledged write.
	// Requests in progress may or may not be applied.
	StoreFailover Effect = "store-failover"
	// StoreReplace: like StoreFailover, but the server that has failed comes back with an empty disk.
	StoreReplace Effect = "store-replace"
	// ReplicaLag: the store's replica gets writes Amount nanoseconds late.
	ReplicaLag Effect = "replica-lag"
	// StoreClock: the store's wall clock is off by Amount nanoseconds.
	StoreClock Effect = "store-clock"
	// StaleRead: a read may return a value that is up to Amount nanoseconds old.
	StaleRead Effect = "stale-read"
	// LostWrite: the store forgets the writes that it acknowledged in the last Amount nanoseconds.
	// A real server forgets those until the fault ends.
	LostWrite Effect = "lost-write"
	// ForeignRecord: a key holds something other than a lock record.
	ForeignRecord Effect = "foreign-record"
	// RemoveRecord: an operator deletes a record.
	RemoveRecord Effect = "remove-record"
	// RestoreRecord: an operator restores the version of Amount nanoseconds ago.
	RestoreRecord Effect = "restore-record"
)

// Effects returns every effect, in the order of the constants.
func Effects() []Effect {
	effects := make([]Effect, len(table))
	for i := range table {
		effects[i] = table[i].Effect
	}
	return effects
}

// rank returns the position of e in [Effects], or the number of effects if e is unknown.
func (e Effect) rank() int {
	for i := range table {
		if table[i].Effect == e {
			return i
		}
	}
	return len(table)
}

// Info returns the description of e, or the zero Info if e is unknown.
func (e Effect) Info() Info {
	if i := e.rank(); i < len(table) {
		return table[i]
	}
	return Info{}
}

// Validate returns an error if e is not one of [Effects].
func (e Effect) Validate() error {
	if e.rank() == len(table) {
		return unknownWord("effect", string(e), names(Effects()))
	}
	return nil
}

// Forms returns a valid fault, of client 0 or the store, for each usual way to trigger e: at a time, by chance,
// and at each moment of the first request. Random plans and probes vary these.
func (e Effect) Forms() (forms []Fault) {
	info := e.Info()
	add := func(onStore bool, t Trigger) {
		f := Fault{Effect: e, Trigger: t}
		if onStore {
			f.Target = Store
		}
		if info.MinAmount != 0 {
			f.Amount = 1
		}
		forms = append(forms, f)
	}
	if !info.OnMessage() {
		add(info.OnStore(), Trigger{})
	}
	if info.byChance {
		add(info.Answers, Trigger{Chance: Certain})
	}
	if info.byNth {
		add(false, Trigger{Nth: 1})
	}
	if info.ByMoment {
		for _, m := range moments() {
			add(false, Trigger{Moment: m, Nth: 1})
		}
	}
	return forms
}
