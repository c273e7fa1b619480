package fault

import "time"

// Effect is what a fault does. It is also the fault's short name, in flags and in the names of probes.
type Effect string

// The effects. [Describe] says what each does.
const (
	ClockOffset Effect = "clock-offset"
	ClockRate   Effect = "clock-rate"
	ClockJump   Effect = "clock-jump"
	ClockStop   Effect = "clock-stop"
	ClockBack   Effect = "clock-back"

	Latency           Effect = "latency"
	Jitter            Effect = "jitter"
	Partition         Effect = "partition"
	PartitionRequests Effect = "partition-requests"
	PartitionReplies  Effect = "partition-replies"
	Hold              Effect = "hold"
	PacketLoss        Effect = "packet-loss"
	Disconnect        Effect = "disconnect"

	DelayRequest     Effect = "delay-request"
	DelayReply       Effect = "delay-reply"
	LoseRequest      Effect = "lose-request"
	LoseReply        Effect = "lose-reply"
	ResetRequest     Effect = "reset-request"
	ResetReply       Effect = "reset-reply"
	DuplicateRequest Effect = "duplicate-request"
	ErrorReply       Effect = "error-reply"
	Refuse           Effect = "refuse"
	ConflictReply    Effect = "conflict-reply"
	RetryReply       Effect = "retry-reply"

	Pause     Effect = "pause"
	Suspend   Effect = "suspend" // CLOCK_BOOTTIME and the wall clock keep running
	Crash     Effect = "crash"
	Terminate Effect = "terminate"
	KillMain  Effect = "kill-main"

	StoreDown     Effect = "store-down"
	StoreRestart  Effect = "store-restart"
	StoreFailover Effect = "store-failover" // requests in progress may or may not be applied
	ReplicaLag    Effect = "replica-lag"
	StoreClock    Effect = "store-clock"
	StaleRead     Effect = "stale-read"
	LostWrite     Effect = "lost-write" // those of the last Amount; on a real server, those until the fault ends
	ForeignRecord Effect = "foreign-record"
	RemoveRecord  Effect = "remove-record"
	RestoreRecord Effect = "restore-record"
)

// table is all that this package, flags, generators, checkers and reports know of each effect. It is read-only.
var table = [...]Info{
	{Effect: ClockOffset, Group: Clock, Impact: Skews, Range: shifts(),
		Summary: "the wall clock is temporarily offset by a constant",
		words:   words{"a wrong clock", "has its wall clock set {amount}", "has its wall clock set right"}},
	{Effect: ClockRate, Group: Clock, Impact: Skews, Range: Range{PartsPerMillion, minRate, maxRate},
		Summary: "all clocks run fast or slow",
		words:   words{"clock drift", "has its clocks drift by {amount}", "has steady clocks again"}},
	{Effect: ClockJump, Group: Clock, Impact: Skews, Span: Instant, Range: shifts(),
		Summary: "the wall clock steps permanently",
		words:   words{"a clock jump", "has its wall clock jump {amount}", ""}},
	{Effect: ClockStop, Group: Clock, Impact: Skews, breaksClock: true,
		Summary: "all clocks stop, then resume",
		words:   words{"a stopped clock", "has its clocks stopped", "has running clocks again"}},
	{Effect: ClockBack, Group: Clock, Impact: Skews, Span: Instant, Range: delays(), breaksClock: true,
		Summary: "all clocks step back, including monotonic ones",
		words:   words{"a clock that runs back", "has all its clocks set {amount} back", ""}},

	{Effect: Latency, Group: Network, Impact: Delays, Range: delays(), byClass: true,
		Summary: "every message is delayed, each way",
		words:   words{"a slow network", "gets {amount} of latency each way", "has a fast network again"}},
	{Effect: Jitter, Group: Network, Impact: Delays, Range: delays(), byClass: true,
		Summary: "every message is delayed by a random time, each way",
		words:   words{"jitter", "gets up to {amount} of latency each way", "has a fast network again"}},
	{Effect: Partition, Group: Network, Impact: Cuts, Blocks: true, Moments: moments(),
		Summary: "no message arrives, in either direction",
		words:   words{"a partition", "is cut off from the server", "can reach the server again"}},
	{Effect: PartitionRequests, Group: Network, Impact: Cuts, Blocks: true,
		Summary: "no request from the client arrives",
		words:   words{"a one-way partition", "cannot send to the server", "can reach the server again"}},
	{Effect: PartitionReplies, Group: Network, Impact: Cuts, Blocks: true,
		Summary: "no reply to the client arrives",
		words:   words{"a one-way partition", "cannot hear the server", "can hear the server again"}},
	{Effect: Hold, Group: Network, Impact: Delays, Blocks: true,
		Summary: "messages are held back, then delivered in order",
		words:   words{"a stalled network", "has its messages held back", "has its messages delivered"}},
	{Effect: PacketLoss, Group: Network, Impact: Delays, Range: Range{PerMille, 1, certain}, byName: true,
		Summary: "packets are lost, and TCP sends them again",
		words:   words{"packet loss", "loses {amount} of its packets", "has a fast network again"}},
	{Effect: Disconnect, Group: Network, Impact: Cuts, Span: Recovering, byName: true,
		Summary: "connections are reset, and new ones refused",
		words:   words{"a lost connection", "loses its connections", "can connect again"}},

	{Effect: DelayRequest, Group: Message, Impact: Delays, At: Sent, Blocks: true, byNth: true,
		Summary: "a request is delayed, and arrives even if its client has gone",
		words:   words{"a late request", "has {requests} delayed", "is no longer delayed"}},
	{Effect: DelayReply, Group: Message, Impact: Delays, At: Applied, Blocks: true, byNth: true,
		Summary: "a reply is delayed",
		words:   words{"a late reply", "has to wait for the reply to {requests}", "is no longer delayed"}},
	{Effect: LoseRequest, Group: Message, Impact: Cuts, At: Sent, Span: Instant, Blocks: true, byNth: true, byChance: true,
		Summary: "a request is lost",
		words:   words{"a lost request", "loses {requests}", "is served again"}},
	{Effect: LoseReply, Group: Message, Impact: Cuts, At: Applied, Span: Instant, Blocks: true, byNth: true, byChance: true,
		Summary: "a reply is lost after its request was applied",
		words:   words{"a lost reply", "gets no reply to {requests}", "is served again"}},
	{Effect: ResetRequest, Group: Message, Impact: Cuts, At: Sent, Span: Instant, byNth: true,
		Summary: "the connection is reset before a request arrives",
		words:   words{"a connection reset before a request", "loses its connection at {requests}", "is served again"}},
	{Effect: ResetReply, Group: Message, Impact: Cuts, At: Applied, Span: Instant, byNth: true,
		Summary: "the connection is reset after a request was applied",
		words:   words{"a connection reset before a reply", "loses its connection after {requests}", "is served again"}},
	{Effect: DuplicateRequest, Group: Message, Impact: Cuts, At: Sent, Span: Instant, byChance: true,
		Summary: "a request is delivered twice",
		words:   words{"a duplicate request", "has {requests} delivered twice", "has its requests delivered once"}},
	{Effect: ErrorReply, Group: Message, Impact: Cuts, At: Sent, Span: Instant, Answers: true, byNth: true, byChance: true,
		Summary: "a request gets a transient error and is not applied",
		words:   words{"an error from the server", "gets an error for {requests}", "is served again"}},
	{Effect: Refuse, Group: Message, Impact: Cuts, At: Sent, Span: Instant, Answers: true, byChance: true,
		Summary: "a request gets a permanent error and is not applied",
		words:   words{"a denied request", "is denied permission for {requests}", "is served again"}},
	{Effect: ConflictReply, Group: Message, Impact: Cuts, At: Sent, Span: Instant, Answers: true, byNth: true, needsProtocol: true,
		Summary: "a request gets its protocol's error for contention and is not applied",
		words:   words{"a busy server", "is asked to retry {requests}", "is served again"}},
	{Effect: RetryReply, Group: Message, Impact: Cuts, At: Sent, Blocks: true, Answers: true, byNth: true, needsProtocol: true,
		Summary: "a request is delayed, and then gets an error that asks for a retry",
		words:   words{"a late retry", "has {requests} delayed", "is asked to retry"}},

	{Effect: Pause, Group: Process, Impact: Pauses, Blocks: true, Moments: moments(),
		Summary: "the process is paused while its clocks run",
		words:   words{"a pause", "is paused", "resumes"}},
	{Effect: Suspend, Group: Process, Impact: Pauses, Blocks: true,
		Summary: "the host sleeps: process and monotonic clock stop",
		words:   words{"a suspended host", "is suspended", "wakes up"}},
	{Effect: Crash, Group: Process, Impact: Kills, Span: Recovering, Moments: moments(),
		Summary: "the process crashes and restarts with no state",
		words:   words{"a crash", "is killed", ""}},
	{Effect: Terminate, Group: Process, Impact: Kills, Span: Recovering, byName: true,
		Summary: "an application gets SIGTERM",
		words:   words{"SIGTERM", "gets SIGTERM", ""}},
	{Effect: KillMain, Group: Process, Impact: Kills, Span: Recovering, byName: true,
		Summary: "an application is killed, but its children are not",
		words:   words{"a crash of the main process", "is killed, but its children are not", ""}},

	{Effect: StoreDown, Group: StoreSide, Impact: Outage, Blocks: true,
		Summary: "the store does not respond",
		words:   words{"an outage of the server", "stops responding", "responds again"}},
	{Effect: StoreRestart, Group: StoreSide, Impact: Outage, Span: Recovering,
		Summary: "the store restarts and keeps every acknowledged write",
		words:   words{"a restart of the server", "stops", "is up again"}},
	{Effect: StoreFailover, Group: StoreSide, Impact: Outage, Span: Recovering,
		Summary: "the store fails over to a replica that has every acknowledged write",
		words:   words{"a failover", "fails over to a replica", ""}},
	{Effect: ReplicaLag, Group: StoreSide, Impact: Outage, Range: delays(), byName: true,
		Summary: "the store's replica stays connected, but gets writes late",
		words:   words{"a lagging replica", "has its replica lag by {amount}", "has its replica catch up"}},
	{Effect: StoreClock, Group: StoreSide, Impact: BreaksContract, Range: shifts(),
		Summary: "the store's wall clock is temporarily offset by a constant",
		words:   words{"a wrong clock of the server", "has its wall clock set {amount}", "has its wall clock set right"}},
	{Effect: StaleRead, Group: StoreSide, Impact: BreaksContract, Range: delays(),
		Summary: "a read may return an old value",
		words:   words{"a stale read", "serves values up to {amount} old", "serves current values again"}},
	{Effect: LostWrite, Group: StoreSide, Impact: BreaksContract, Span: Instant, Range: Range{Nanoseconds, 0, maxDelay},
		Summary: "the store forgets writes that it acknowledged",
		words:   words{"a lost write", "fails to replicate writes", "fails over to a replica that lacks the latest writes"}},
	{Effect: ForeignRecord, Group: StoreSide, Impact: BreaksContract,
		Summary: "a key holds something other than a lock record",
		words:   words{"a foreign record", "has a record replaced by other data", "has the record restored"}},
	{Effect: RemoveRecord, Group: StoreSide, Impact: BreaksContract, Span: Instant,
		Summary: "an operator deletes a record",
		words:   words{"a deleted record", "has a record deleted", ""}},
	{Effect: RestoreRecord, Group: StoreSide, Impact: BreaksContract, Span: Instant, Range: delays(),
		Summary: "an operator restores an old version of a record",
		words:   words{"a restored backup", "has a record set back by {amount}", ""}},
}

// Info describes an effect.
type Info struct {
	Effect  Effect
	Summary string // one line, without a period
	Group   Group
	Impact  Impact
	Span    Span
	Range
	// At is set for an effect on a message: Sent if it acts on a request, and Applied if on a reply.
	At Moment
	// Moments are those of a request at which an effect on a whole client can fire, besides at a time.
	Moments []Moment
	// Blocks reports whether the calls that the fault hits make no progress until it ends.
	Blocks bool
	// Answers reports whether an error takes the place of the store's reply. With the Target Store, all clients get it.
	Answers bool

	byNth, byChance bool // the Forms of an effect on a message
	byClass         bool // it can be restricted to a Class, although it fires at a time
	byName          bool // see InAll
	breaksClock     bool // no lease can be measured under it
	needsProtocol   bool // see NeedsProtocol
	words           words
}

// words are for Fault.Noun, Begins and Ends. begins may contain {amount} and {requests}.
type words struct{ noun, begins, ends string }

// OnStore reports whether the Target must be [Store].
func (i Info) OnStore() bool { return i.Group == StoreSide }

// OnMessage reports whether the effect acts on single requests or replies.
func (i Info) OnMessage() bool { return i.At != "" }

// Covered reports whether a lock's promises must hold under the effect. See also [Plan.Uncovered].
func (i Info) Covered() bool { return i.Impact != BreaksContract && !i.breaksClock }

// InAll reports whether "all" and its group select the effect for random runs.
func (i Info) InAll() bool { return i.Covered() && !i.byName }

// NeedsProtocol reports whether e has a meaning only in the protocol of a real server.
func (e Effect) NeedsProtocol() bool { return Describe(e).needsProtocol }

// Group is a family of effects, named after what they affect.
type Group string

// The groups.
const (
	Clock     Group = "clock"
	Network   Group = "network"
	Message   Group = "message"
	Process   Group = "process"
	StoreSide Group = "store"
)

// Groups returns every group, always in the same order.
func Groups() []Group { return []Group{Clock, Network, Message, Process, StoreSide} }

// Impact is what an effect means for the promises of a lock.
type Impact int

// The impacts.
const (
	Delays         Impact = iota + 1 // the client's messages are late, but arrive
	Cuts                             // its requests may fail, or stay unanswered
	Pauses                           // it does not run
	Skews                            // its clock is wrong
	Kills                            // its process ends
	Outage                           // the store may serve nobody, but keeps its guarantees
	BreaksContract                   // the store breaks its guarantees
)

// Span says which Durations an effect has in a plan.
type Span int

// The spans.
const (
	Lasting    Span = iota // more than 0
	Instant                // 0: it is a step, and has no end
	Recovering             // any: it takes effect at once, and Duration is the time to recover
)

// Moment is a point in the life of a request.
type Moment string

// The moments.
const (
	Before   Moment = "before"   // the process has decided to send the request, but has not
	Sent     Moment = "sent"     // the request has just left the process
	Applied  Moment = "applied"  // the store has executed it, but has not replied
	Answered Moment = "answered" // the reply has arrived, but the process has not seen it
)

func moments() []Moment { return []Moment{Before, Sent, Applied, Answered} }

// Range has the unit and the inclusive bounds of an Amount, which may be 0 only if MinAmount is.
type Range struct {
	Unit                 Unit
	MinAmount, MaxAmount int64
}

func shifts() Range { return Range{Nanoseconds, -maxShift, maxShift} }
func delays() Range { return Range{Nanoseconds, 1, maxDelay} }

// Unit is the unit of an Amount.
type Unit string

// The units.
const (
	NoUnit          Unit = ""
	Nanoseconds     Unit = "ns"
	PartsPerMillion Unit = "ppm"
	PerMille        Unit = "permille"
)

const (
	// maxShift bounds offsets and jumps, so that those of a run add up without overflow.
	maxShift = 10 * 365 * 24 * int64(time.Hour)
	// maxDelay bounds delays and ages.
	maxDelay = 24 * int64(time.Hour)
	// A clock may run at 0.01 to 11 times true speed.
	minRate, maxRate = -990_000, 10_000_000
	// certain is a probability of one.
	certain = 1000
)

// Effects returns every effect, always in the same order.
func Effects() []Effect {
	effects := make([]Effect, len(table))
	for i := range table {
		effects[i] = table[i].Effect
	}
	return effects
}

// Describe returns the Info of an effect, or the zero Info if it is unknown. The caller must not modify Moments.
func Describe(e Effect) Info {
	if i := rank(e); i < len(table) {
		return table[i]
	}
	return Info{}
}

// rank returns the effect's index in the table, or len(table) if it is unknown.
func rank(e Effect) int {
	for i := range table {
		if table[i].Effect == e {
			return i
		}
	}
	return len(table)
}
