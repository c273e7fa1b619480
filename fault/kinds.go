package fault

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Group is a family of kinds, named after what they affect.
type Group string

// The groups, in the order of [Groups].
const (
	Clock     Group = "clock"
	Network   Group = "network"
	Process   Group = "process"
	StoreSide Group = "store"
	Targeted  Group = "targeted"
)

// Groups returns every group, always in the same order.
func Groups() []Group { return []Group{Clock, Network, Process, StoreSide, Targeted} }

// Unit is the unit of a fault's Amount, as it is printed.
type Unit string

// The units. An amount of nanoseconds is printed as a duration ("80ms").
const (
	NoUnit          Unit = ""
	Nanoseconds     Unit = "ns"
	PartsPerMillion Unit = "ppm"
	PerMille        Unit = "permille"
)

// DurationRule says which Durations a kind allows.
type DurationRule int

const (
	// Lasting requires a positive Duration.
	Lasting DurationRule = iota
	// Instant requires a Duration of 0: the fault is a step and has no end.
	Instant
	// Outage allows any non-negative Duration: the fault takes effect at Start, and Duration is the
	// time to recover.
	Outage
)

// String returns the rule in words.
func (r DurationRule) String() string {
	switch r {
	case Lasting:
		return "more than 0"
	case Instant:
		return "0"
	case Outage:
		return "0 or more"
	}
	return "unknown"
}

// Info describes a kind.
type Info struct {
	Kind    Kind
	Group   Group
	Summary string // one line, without a period
	Unit    Unit   // the unit of Amount, or NoUnit if it must be 0
	// MinAmount and MaxAmount are the inclusive bounds of Amount. If MinAmount is negative, the
	// amount is signed and must not be 0. If MinAmount is 0, the amount is optional.
	MinAmount int64
	MaxAmount int64
	Duration  DurationRule
	// OnStore reports whether the Target is [Store] rather than a client.
	OnStore bool
	// Covered reports whether a lock's promises must hold under this kind. Clock rates are covered
	// only up to the lock's maximum drift; see [Plan.Uncovered].
	Covered bool
	// ByOps reports whether the fault can be restricted with Selector.Ops.
	ByOps bool
	// Moments are the points at which a targeted kind can fire. Other kinds have none.
	Moments []Moment
}

// The bounds of amounts.
const (
	// maxShift bounds offsets and jumps. Ten years is small enough for the jumps of a run to add up
	// without overflow.
	maxShift = 10 * 365 * 24 * int64(time.Hour)
	// maxDelay bounds delays and ages.
	maxDelay = 24 * int64(time.Hour)
	// A clock may run at 0.01 to 11 times true speed. For stopped and backward clocks, see
	// ClockStop and ClockBack.
	minRate = -990_000
	maxRate = 10_000_000
	// certain is a probability of one.
	certain = 1000
)

// The trailing fields of a row in the table.
const (
	client, store       = false, true // OnStore
	covered, notCovered = true, false // Covered
	allOps, byOps       = false, true // ByOps
)

// table lists every kind in the order of Kinds. It is read-only. Add a new kind at the end of its
// group, because the order breaks ties between faults with the same start.
var table = [...]Info{
	{ClockOffset, Clock, "the wall clock is temporarily offset by a constant", Nanoseconds, -maxShift, maxShift, Lasting, client, covered, allOps, nil},
	{ClockRate, Clock, "all clocks run fast or slow", PartsPerMillion, minRate, maxRate, Lasting, client, covered, allOps, nil},
	{ClockJump, Clock, "the wall clock steps permanently", Nanoseconds, -maxShift, maxShift, Instant, client, covered, allOps, nil},
	// No lease can be measured with these two.
	{ClockStop, Clock, "all clocks stop, then resume", NoUnit, 0, 0, Lasting, client, notCovered, allOps, nil},
	{ClockBack, Clock, "all clocks step back, including monotonic ones", Nanoseconds, 1, maxDelay, Instant, client, notCovered, allOps, nil},

	{Latency, Network, "every message is delayed, each way", Nanoseconds, 1, maxDelay, Lasting, client, covered, byOps, nil},
	{Jitter, Network, "every message is delayed by a random time, each way", Nanoseconds, 1, maxDelay, Lasting, client, covered, byOps, nil},
	{Partition, Network, "no message arrives, in either direction", NoUnit, 0, 0, Lasting, client, covered, allOps, nil},
	{PartitionRequests, Network, "no request from the client arrives", NoUnit, 0, 0, Lasting, client, covered, allOps, nil},
	{PartitionReplies, Network, "no reply to the client arrives", NoUnit, 0, 0, Lasting, client, covered, allOps, nil},
	{Hold, Network, "messages are held back, then delivered in order", NoUnit, 0, 0, Lasting, client, covered, allOps, nil},
	{LoseRequest, Network, "a request may be lost", PerMille, 1, certain, Lasting, client, covered, byOps, nil},
	{LoseReply, Network, "a reply may be lost after the request was applied", PerMille, 1, certain, Lasting, client, covered, byOps, nil},
	{DuplicateRequest, Network, "a request may be delivered twice", PerMille, 1, certain, Lasting, client, covered, byOps, nil},

	{Pause, Process, "the process is paused while its clocks run", NoUnit, 0, 0, Lasting, client, covered, allOps, nil},
	{Suspend, Process, "the host sleeps: process and monotonic clock stop", NoUnit, 0, 0, Lasting, client, covered, allOps, nil},
	{Crash, Process, "the process crashes and restarts with no state", NoUnit, 0, 0, Outage, client, covered, allOps, nil},

	{StoreDown, StoreSide, "the store does not respond", NoUnit, 0, 0, Lasting, store, covered, allOps, nil},
	{StoreRestart, StoreSide, "the store restarts and keeps every acknowledged write", NoUnit, 0, 0, Outage, store, covered, allOps, nil},
	{StoreFailover, StoreSide, "the store fails over to a replica that has every acknowledged write", NoUnit, 0, 0, Outage, store, covered, allOps, nil},
	{Throttle, StoreSide, "the store may throttle a request, which is not applied", PerMille, 1, certain, Lasting, store, covered, byOps, nil},
	{Refuse, StoreSide, "the store may refuse a request permanently, which is not applied", PerMille, 1, certain, Lasting, store, covered, byOps, nil},

	// These break the store's contract or come from outside the lock protocol. A lock can promise
	// only recovery under LostWrite, and under StaleRead only what does not rely on Get. Selecting a
	// group therefore never includes them.
	{StaleRead, StoreSide, "a read may return an old value (breaks the store's contract)", Nanoseconds, 1, maxDelay, Lasting, store, notCovered, allOps, nil},
	{LostWrite, StoreSide, "the store forgets writes that it acknowledged (breaks the store's contract)", Nanoseconds, 1, maxDelay, Instant, store, notCovered, allOps, nil},
	{ForeignRecord, StoreSide, "a key holds something other than a lock record", NoUnit, 0, 0, Lasting, store, notCovered, allOps, nil},
	{RemoveRecord, StoreSide, "an operator deletes a record", NoUnit, 0, 0, Instant, store, notCovered, allOps, nil},
	{RestoreRecord, StoreSide, "an operator restores an old version of a record", Nanoseconds, 1, maxDelay, Instant, store, notCovered, allOps, nil},

	{TargetedPause, Targeted, "the process is paused at a chosen moment of one request", Nanoseconds, 0, maxDelay, Lasting, client, covered, byOps, []Moment{Before, Sent, Applied, Answered}},
	{TargetedCrash, Targeted, "the process crashes at a chosen moment of one request", Nanoseconds, 0, maxDelay, Outage, client, covered, byOps, []Moment{Before, Sent, Applied, Answered}},
	{TargetedPartition, Targeted, "no message arrives, starting at a chosen moment of one request", Nanoseconds, 0, maxDelay, Lasting, client, covered, byOps, []Moment{Before, Sent, Applied, Answered}},
	{TargetedDelay, Targeted, "one request, or its reply, is delayed", NoUnit, 0, 0, Lasting, client, covered, byOps, []Moment{Sent, Applied}},
	{TargetedLoseRequest, Targeted, "one request is lost", NoUnit, 0, 0, Instant, client, covered, byOps, []Moment{Sent}},
	{TargetedLoseReply, Targeted, "one reply is lost after its request was applied", NoUnit, 0, 0, Instant, client, covered, byOps, []Moment{Applied}},
	{TargetedReset, Targeted, "the connection is reset at one request, or at its reply", NoUnit, 0, 0, Instant, client, covered, byOps, []Moment{Sent, Applied}},
	{TargetedReject, Targeted, "one request gets a transient error and is not applied", NoUnit, 0, 0, Instant, client, covered, byOps, []Moment{Sent}},
	{TargetedConflict, Targeted, "one request gets its protocol's error for contention, such as SQLSTATE 40001, and is not applied", NoUnit, 0, 0, Instant, client, covered, byOps, []Moment{Sent}},
	{TargetedRetry, Targeted, "one request is delayed, and then gets an error that asks for a retry, such as NOSCRIPT", NoUnit, 0, 0, Lasting, client, covered, byOps, []Moment{Sent}},
}

// Kinds returns every kind, always in the same order.
func Kinds() []Kind {
	kinds := make([]Kind, 0, len(table))
	for i := range table {
		kinds = append(kinds, table[i].Kind)
	}
	return kinds
}

// Describe returns the Info of a kind, or the zero Info if it is unknown. The caller must not
// modify Moments.
func Describe(k Kind) Info {
	if i := rank(k); i < len(table) {
		return table[i]
	}
	return Info{}
}

// rank returns the kind's index in the table, or len(table) if it is unknown.
func rank(k Kind) int {
	for i := range table {
		if table[i].Kind == k {
			return i
		}
	}
	return len(table)
}

// covered reports whether a lock that tolerates maxClockDriftPPM of drift must keep its promises
// under f.
func (f Fault) covered(maxClockDriftPPM int64) bool {
	if !Describe(f.Kind).Covered {
		return false
	}
	if f.Kind != ClockRate {
		return true
	}
	return -maxClockDriftPPM <= f.Amount && f.Amount <= maxClockDriftPPM
}

// Uncovered returns the faults of the plan under which a lock that tolerates maxClockDriftPPM of
// drift promises nothing. If there are none, any violation is a bug in the lock.
func (p Plan) Uncovered(maxClockDriftPPM int64) Plan {
	var uncovered Plan
	for _, f := range p {
		if !f.covered(maxClockDriftPPM) {
			uncovered = append(uncovered, f)
		}
	}
	return uncovered
}

// The words that ParseKinds accepts besides kinds and groups.
const (
	wordAll  = "all"
	wordNone = "none"
)

// ParseKinds parses a selection of kinds for the simulator: "none", or a comma-separated list of
// kinds, groups ("clock", "network", "process", "store", "targeted") and "all". Each kind is
// returned once, in the order of [Kinds].
//
// "all" and the groups select every kind that can be injected and that a lock's promises cover. The
// others break what a lock assumes of its store or its clocks, and must be named, as in "all,lost-write".
func ParseKinds(s string) ([]Kind, error) {
	return ParseKindsAmong(s, slices.DeleteFunc(Kinds(), func(k Kind) bool {
		ok, _ := Injectable(k, Sim)
		return !ok
	}))
}

// ParseKindsAmong is like [ParseKinds] for a world that can inject the given kinds. A kind that is
// named is returned in any case, but a group of which none can be injected is an error.
func ParseKindsAmong(s string, injectable []Kind) ([]Kind, error) {
	if strings.TrimSpace(s) == wordNone {
		return nil, nil
	}
	var selected []Kind
	for word := range strings.SplitSeq(s, ",") {
		word = strings.TrimSpace(word)
		if word == wordNone {
			return nil, errors.New(`fault "none" cannot be combined with others`)
		}
		if !slices.Contains(vocabulary(), word) {
			return nil, unknownWord("fault", word, vocabulary())
		}
		kinds := expand(word, injectable)
		if len(kinds) == 0 {
			return nil, fmt.Errorf("no fault of the group %s can be injected for this subject and backend", word)
		}
		selected = append(selected, kinds...)
	}
	return slices.DeleteFunc(Kinds(), func(k Kind) bool { return !slices.Contains(selected, k) }), nil
}

// expand returns the kinds that a word of the vocabulary selects.
func expand(word string, injectable []Kind) []Kind {
	if Describe(Kind(word)).Kind != "" {
		return []Kind{Kind(word)}
	}
	return slices.DeleteFunc(slices.Clone(injectable), func(k Kind) bool {
		info := Describe(k)
		return !info.Covered || word != wordAll && word != string(info.Group)
	})
}

// NeedsProtocol reports whether a fault of kind k answers with an error that only the protocol of a real server has.
func (k Kind) NeedsProtocol() bool { return k == TargetedConflict || k == TargetedRetry }

// vocabulary returns every word that ParseKinds accepts.
func vocabulary() []string {
	words := []string{wordAll, wordNone}
	for _, g := range Groups() {
		words = append(words, string(g))
	}
	return append(words, kindNames()...)
}

func kindNames() []string {
	var names []string
	for _, k := range Kinds() {
		names = append(names, string(k))
	}
	return names
}

// unknownWord returns a one-line error that lists the accepted words.
func unknownWord(what, word string, accepted []string) error {
	hint := ""
	if near := nearest(word, accepted); near != "" {
		hint = fmt.Sprintf("; did you mean %q?", near)
	}
	return fmt.Errorf("unknown %s %q%s (accepted: %s)", what, word, hint, strings.Join(accepted, ", "))
}

func unknownKind(k Kind) error { return unknownWord("kind", string(k), kindNames()) }

// nearest returns the first word with the smallest edit distance to given, or "" if more than half
// of given would have to change.
func nearest(given string, words []string) string {
	const longest = 64 // longer input is not a typo
	if given == "" || len(given) > longest {
		return ""
	}
	best, fewest := "", len(given)/2+1
	for _, word := range words {
		if d := editDistance(given, word); d < fewest {
			best, fewest = word, d
		}
	}
	return best
}

// editDistance returns the Levenshtein distance between a and b, in bytes.
func editDistance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			replace := diagonal
			if a[i] != b[j] {
				replace++
			}
			diagonal = row[j+1]
			row[j+1] = min(replace, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
