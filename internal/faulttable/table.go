package faulttable

// table has a row for each constant of type fault.Effect, in the same order. It is read-only.
var table = [...]Info{
	{Name: "clock-offset", Group: Clock, Impact: Skews, Range: shifts(),
		Summary: "the wall clock is temporarily offset by a constant",
		Words:   Words{"a wrong clock", "has its wall clock set {amount}", "has its wall clock set right"}},
	{Name: "clock-rate", Group: Clock, Impact: Skews, Range: Range{PartsPerMillion, MinRate, MaxRate},
		Summary: "all clocks run fast or slow",
		Words:   Words{"clock drift", "has its clocks drift by {amount}", "has steady clocks again"}},
	{Name: "clock-jump", Group: Clock, Impact: Skews, Span: Instant, Range: shifts(),
		Summary: "the wall clock steps permanently",
		Words:   Words{"a clock jump", "has its wall clock jump {amount}", ""}},
	{Name: "clock-stop", Group: Clock, Impact: Skews, breaksClock: true,
		Summary: "all clocks stop, then resume",
		Words:   Words{"a stopped clock", "has its clocks stopped", "has running clocks again"}},
	{Name: "clock-back", Group: Clock, Impact: Skews, Span: Instant, Range: delays(), breaksClock: true,
		Summary: "all clocks step back, including monotonic ones",
		Words:   Words{"a clock that runs back", "has all its clocks set {amount} back", ""}},

	{Name: "latency", Group: Network, Impact: Delays, Range: delays(), ByClass: true,
		Summary: "every message is delayed, each way",
		Words:   Words{"a slow network", "gets {amount} of latency each way", "has a fast network again"}},
	{Name: "jitter", Group: Network, Impact: Delays, Range: delays(), ByClass: true,
		Summary: "every message is delayed by a random time, each way",
		Words:   Words{"jitter", "gets up to {amount} of latency each way", "has a fast network again"}},
	{Name: "partition", Group: Network, Impact: Cuts, Blocks: true, Moments: moments(),
		Summary: "no message arrives, in either direction",
		Words:   Words{"a partition", "is cut off from the server", "can reach the server again"}},
	{Name: "partition-requests", Group: Network, Impact: Cuts, Blocks: true,
		Summary: "no request from the client arrives",
		Words:   Words{"a one-way partition", "cannot send to the server", "can reach the server again"}},
	{Name: "partition-replies", Group: Network, Impact: Cuts, Blocks: true,
		Summary: "no reply to the client arrives",
		Words:   Words{"a one-way partition", "cannot hear the server", "can hear the server again"}},
	{Name: "hold", Group: Network, Impact: Delays, Blocks: true,
		Summary: "messages are held back, then delivered in order",
		Words:   Words{"a stalled network", "has its messages held back", "has its messages delivered"}},
	{Name: "packet-loss", Group: Network, Impact: Delays, Range: Range{PerMille, 1, Certain}, byName: true,
		Summary: "packets are lost, and TCP sends them again",
		Words:   Words{"packet loss", "loses {amount} of its packets", "has a fast network again"}},
	{Name: "disconnect", Group: Network, Impact: Cuts, Span: Recovering, byName: true,
		Summary: "connections are reset, and new ones refused",
		Words:   Words{"a lost connection", "loses its connections", "can connect again"}},
	{Name: "half-open", Group: Network, Impact: Cuts, Span: Instant, byName: true,
		Summary: "the server drops its connections, and the client learns of it only when it sends something",
		Words:   Words{"a half-open connection", "loses its connections, and is not told", ""}},

	{Name: "delay-request", Group: Message, Impact: Delays, At: sent, Blocks: true, ByNth: true,
		Summary: "a request is delayed, and arrives even if its client has gone",
		Words:   Words{"a late request", "has {requests} delayed", "is no longer delayed"}},
	{Name: "delay-reply", Group: Message, Impact: Delays, At: applied, Blocks: true, ByNth: true,
		Summary: "a reply is delayed",
		Words:   Words{"a late reply", "has to wait for the reply to {requests}", "is no longer delayed"}},
	{Name: "lose-request", Group: Message, Impact: Cuts, At: sent, Span: Instant, Blocks: true, ByNth: true, ByChance: true,
		Summary: "a request is lost",
		Words:   Words{"a lost request", "loses {requests}", "is served again"}},
	{Name: "lose-reply", Group: Message, Impact: Cuts, At: applied, Span: Instant, Blocks: true, ByNth: true, ByChance: true,
		Summary: "a reply is lost after its request was applied",
		Words:   Words{"a lost reply", "gets no reply to {requests}", "is served again"}},
	{Name: "reset-request", Group: Message, Impact: Cuts, At: sent, Span: Instant, ByNth: true,
		Summary: "the connection is reset before a request arrives",
		Words:   Words{"a connection reset before a request", "loses its connection at {requests}", "is served again"}},
	{Name: "reset-reply", Group: Message, Impact: Cuts, At: applied, Span: Instant, ByNth: true,
		Summary: "the connection is reset after a request was applied",
		Words:   Words{"a connection reset before a reply", "loses its connection after {requests}", "is served again"}},
	{Name: "duplicate-request", Group: Message, Impact: Cuts, At: sent, Span: Instant, ByChance: true,
		Summary: "a request is delivered twice",
		Words:   Words{"a duplicate request", "has {requests} delivered twice", "has its requests delivered once"}},
	{Name: "error-reply", Group: Message, Impact: Cuts, At: sent, Span: Instant, Answers: true, ByNth: true, ByChance: true,
		Summary: "a request gets a transient error and is not applied",
		Words:   Words{"an error from the server", "gets an error for {requests}", "is served again"}},
	{Name: "refuse", Group: Message, Impact: Cuts, At: sent, Span: Instant, Answers: true, ByChance: true,
		Summary: "a request gets a permanent error and is not applied",
		Words:   Words{"a denied request", "is denied permission for {requests}", "is served again"}},
	{Name: "conflict-reply", Group: Message, Impact: Cuts, At: sent, Span: Instant, Answers: true, ByNth: true, NeedsProtocol: true,
		Summary: "a request gets its protocol's error for contention and is not applied",
		Words:   Words{"a busy server", "is asked to retry {requests}", "is served again"}},
	{Name: "retry-reply", Group: Message, Impact: Cuts, At: sent, Blocks: true, Answers: true, ByNth: true, NeedsProtocol: true,
		Summary: "a request is delayed, and then gets an error that asks for a retry",
		Words:   Words{"a late retry", "has {requests} delayed", "is asked to retry"}},

	{Name: "pause", Group: Process, Impact: Pauses, Blocks: true, Moments: moments(),
		Summary: "the process is paused while its clocks run",
		Words:   Words{"a pause", "is paused", "resumes"}},
	{Name: "suspend", Group: Process, Impact: Pauses, Blocks: true,
		Summary: "the host sleeps: process and monotonic clock stop",
		Words:   Words{"a suspended host", "is suspended", "wakes up"}},
	{Name: "crash", Group: Process, Impact: Kills, Span: Recovering, Moments: moments(),
		Summary: "the process crashes and restarts with no state",
		Words:   Words{"a crash", "is killed", ""}},
	{Name: "terminate", Group: Process, Impact: Kills, Span: Recovering, byName: true,
		Summary: "an application gets SIGTERM",
		Words:   Words{"SIGTERM", "gets SIGTERM", ""}},
	{Name: "kill-main", Group: Process, Impact: Kills, Span: Recovering, byName: true,
		Summary: "an application is killed, but its children are not",
		Words:   Words{"a crash of the main process", "is killed, but its children are not", ""}},

	{Name: "store-down", Group: StoreSide, Impact: Outage, Blocks: true,
		Summary: "the store does not respond",
		Words:   Words{"an outage of the server", "stops responding", "responds again"}},
	{Name: "store-restart", Group: StoreSide, Impact: Outage, Span: Recovering,
		Summary: "the store restarts and keeps every acknowledged write",
		Words:   Words{"a restart of the server", "stops", "is up again"}},
	{Name: "store-failover", Group: StoreSide, Impact: Outage, Span: Recovering,
		Summary: "the store fails over to a replica that has every acknowledged write",
		Words:   Words{"a failover", "fails over to a replica", ""}},
	{Name: "replica-lag", Group: StoreSide, Impact: Outage, Range: delays(), byName: true,
		Summary: "the store's replica stays connected, but gets writes late",
		Words:   Words{"a lagging replica", "has its replica lag by {amount}", "has its replica catch up"}},
	{Name: "store-clock", Group: StoreSide, Impact: BreaksContract, Range: shifts(),
		Summary: "the store's wall clock is temporarily offset by a constant",
		Words:   Words{"a wrong clock of the server", "has its wall clock set {amount}", "has its wall clock set right"}},
	{Name: "stale-read", Group: StoreSide, Impact: BreaksContract, Range: delays(),
		Summary: "a read may return an old value",
		Words:   Words{"a stale read", "serves values up to {amount} old", "serves current values again"}},
	{Name: "lost-write", Group: StoreSide, Impact: BreaksContract, Span: Instant, Range: Range{Nanoseconds, 0, MaxDelay},
		Summary: "the store forgets writes that it acknowledged",
		Words:   Words{"a lost write", "fails to replicate writes", "fails over to a replica that lacks the latest writes"}},
	{Name: "foreign-record", Group: StoreSide, Impact: BreaksContract,
		Summary: "a key holds something other than a lock record",
		Words:   Words{"a foreign record", "has a record replaced by other data", "has the record restored"}},
	{Name: "remove-record", Group: StoreSide, Impact: BreaksContract, Span: Instant,
		Summary: "an operator deletes a record",
		Words:   Words{"a deleted record", "has a record deleted", ""}},
	{Name: "restore-record", Group: StoreSide, Impact: BreaksContract, Span: Instant, Range: delays(),
		Summary: "an operator restores an old version of a record",
		Words:   Words{"a restored backup", "has a record set back by {amount}", ""}},
}

// Info describes an effect.
type Info struct {
	// Name is the value of the fault.Effect. It is empty if the effect is unknown.
	Name string
	// Summary says what the effect does, in one line without a period.
	Summary string
	Group   Group
	Impact  Impact
	Span    Span
	Range
	// At is the fault.Moment at which an effect on a message acts: "sent" if it acts on a request,
	// and "applied" if it acts on a reply. It is empty for all other effects.
	At string
	// Moments are the moments of a request at which an effect on a whole client can fire. The effect
	// can also fire at a time.
	Moments []string
	// Blocks reports whether the calls that the fault hits make no progress until it ends.
	Blocks bool
	// Answers reports whether an error takes the place of the store's reply. If the target is the
	// store, all clients get the error.
	Answers bool
	// ByNth reports whether an effect on a message is usually aimed at one numbered request.
	ByNth bool
	// ByChance reports whether an effect on a message usually picks its requests at random.
	ByChance bool
	// ByClass reports whether the effect can be restricted to a class of requests, although it fires
	// at a time.
	ByClass bool
	// NeedsProtocol reports whether the effect has a meaning only in the protocol of a real server.
	NeedsProtocol bool
	Words         Words

	byName      bool // random runs use the effect only if it is named; see InAll
	breaksClock bool // no lease can be measured under the effect
}

// Words are the phrases that reports use for an effect. Package faultinfo completes them.
type Words struct {
	// Noun names the effect in a sentence.
	Noun string
	// Begins says what happens to the target when the fault fires. It may contain the placeholders
	// {amount} and {requests}.
	Begins string
	// Ends says what happens to the target when the fault ends. It may be empty.
	Ends string
}

// SpanOf returns which durations a fault with this effect can have. A fault that repeats, which
// means that it can fire at more than one request, always lasts for some time.
func (i Info) SpanOf(repeats bool) Span {
	if repeats {
		return Lasting
	}
	return i.Span
}

// OnStore reports whether the target must be the store.
func (i Info) OnStore() bool { return i.Group == StoreSide }

// OnMessage reports whether the effect acts on single requests or replies.
func (i Info) OnMessage() bool { return i.At != "" }

// Covered reports whether a lock's promises must hold under the effect.
func (i Info) Covered() bool { return i.Impact != BreaksContract && !i.breaksClock }

// InAll reports whether "all" and its group select the effect for random runs.
func (i Info) InAll() bool { return i.Covered() && !i.byName }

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

// The moments in the life of a request, as the values of fault.Moment spell them.
const (
	before   = "before"
	sent     = "sent"
	applied  = "applied"
	answered = "answered"
)

func moments() []string { return []string{before, sent, applied, answered} }

// Names returns the name of every effect, always in the same order.
func Names() []string {
	names := make([]string, len(table))
	for i := range table {
		names[i] = table[i].Name
	}
	return names
}

// Describe returns the Info of a fault.Effect, or the zero Info if the effect is unknown. The caller
// must not modify Moments.
func Describe[E ~string](effect E) Info {
	if i := Rank(effect); i < len(table) {
		return table[i]
	}
	return Info{}
}

// Rank returns the position of an effect in [Names], or the number of effects if it is unknown.
func Rank[E ~string](effect E) int {
	for i := range table {
		if table[i].Name == string(effect) {
			return i
		}
	}
	return len(table)
}
