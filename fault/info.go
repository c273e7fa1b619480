package fault

// Info describes an effect. [Effect.Info] returns it.
type Info struct {
	// Effect is the effect that is described. It is empty if the effect is unknown.
	Effect Effect
	// Summary says what the effect does, in one line without a period.
	Summary string
	Group   Group
	Impact  Impact
	// Span applies to a fault that fires once. See also [Fault.Span].
	Span Span
	Range
	// ByMoment reports whether an effect on a whole client can fire at any [Moment] of a request, as
	// well as at a time.
	ByMoment bool
	// Blocks reports whether the calls that the fault hits make no progress until it ends.
	Blocks bool
	// Answers reports whether an error takes the place of the store's reply. If the target is the
	// store, all clients get the error.
	Answers bool
	// NeedsProtocol reports whether the effect has a meaning only in the protocol of a real server.
	NeedsProtocol bool

	at          Moment // Sent for an effect on a request, Applied for one on a reply, and otherwise empty
	byNth       bool   // an effect on a message is usually aimed at one numbered request
	byChance    bool   // an effect on a message usually picks its requests at random
	byClass     bool   // the effect can be restricted to a class of requests, although it fires at a time
	byName      bool   // random runs use the effect only if it is named; see InAll
	breaksClock bool   // no lease can be measured under the effect
	words       words
}

// OnStore reports whether the target must be the store.
func (i Info) OnStore() bool { return i.Group == StoreGroup }

// OnMessage reports whether the effect acts on single requests or replies.
func (i Info) OnMessage() bool { return i.at != "" }

// Covered reports whether a lock's promises must hold under the effect.
func (i Info) Covered() bool { return i.Impact != BreaksContract && !i.breaksClock }

// InAll reports whether "all" and its group select the effect for random runs.
func (i Info) InAll() bool { return i.Covered() && !i.byName }

// Group is a family of effects, named after what they affect.
type Group string

// The groups.
const (
	ClockGroup   Group = "clock"
	NetworkGroup Group = "network"
	MessageGroup Group = "message"
	ProcessGroup Group = "process"
	StoreGroup   Group = "store"
)

// Groups returns every group, always in the same order.
func Groups() []Group {
	return []Group{ClockGroup, NetworkGroup, MessageGroup, ProcessGroup, StoreGroup}
}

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
	HitsTask                         // a task of the client is slow or fails, but the client is not disturbed
)

// Span says which Durations an effect has in a plan.
type Span int

// The spans.
const (
	Lasting    Span = iota // more than 0
	Instant                // 0: it is a step, and has no end
	Recovering             // any: it takes effect at once, and Duration is the time to recover
)
