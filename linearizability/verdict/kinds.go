package verdict

import "cmp"

// A SymptomKind says what went wrong in a [Symptom]. The constants below are the kinds that the
// default invariants report. If a lock breaks one of its further promises, the kind is the name of
// that property, such as "fairness".
type SymptomKind string

// The kinds of symptoms that every lock is checked for. A loss signal is the notification by which
// a lock tells its holder that the lease is lost. A client is undisturbed if no fault has hit it. A
// replica, unless stated otherwise, is a running copy of an application that uses the lock.
const (
	// TwoHolders means that more clients held the lock than it allows.
	TwoHolders SymptomKind = "two-holders"
	// StaleHolder is like TwoHolders, but the lease of one holder may have ended without that
	// holder's knowledge, for example while the holder was paused.
	StaleHolder SymptomKind = "stale-holder"
	// NeverTold means that a holder got no loss signal after another client had taken over and the
	// faults had healed, although the lock offers such a signal.
	NeverTold SymptomKind = "never-told"
	// ToldLate means that a holder still considered itself the holder, and had no loss signal,
	// after running for more than a lease since another client took over.
	ToldLate SymptomKind = "told-late"
	// StaleToken means that a holder whose lease has ended has a fencing token that is not lower
	// than the token of the valid holder, so a resource cannot reject the former holder.
	StaleToken SymptomKind = "stale-token"
	// Unreplicated means that a lock which promises to wait for a replica of the server was granted
	// while that replica received no writes.
	Unreplicated SymptomKind = "unreplicated"
	// SharedByThreads means that two threads of one client held the lock at once.
	SharedByThreads SymptomKind = "shared-by-threads"
	// LeaseLost means that an undisturbed holder lost the lock within its lease.
	LeaseLost SymptomKind = "lease-lost"
	// ExpiredGrant means that an undisturbed client was granted a lease that had already expired.
	ExpiredGrant SymptomKind = "expired-grant"
	// Stuck means that a client could not acquire the lock in time, although nobody held it.
	Stuck SymptomKind = "stuck"
	// NotFreed means that the lock was refused after a successful release.
	NotFreed SymptomKind = "not-freed"
	// MissedRelease means that a client kept waiting although the lock had been released and was
	// free.
	MissedRelease SymptomKind = "missed-release"
	// LeaseDropped is a warning: a holder lost its lease to a fault that was brief enough to leave
	// time for a renewal.
	LeaseDropped SymptomKind = "lease-dropped"
	// Blocked is a warning: after a brief fault, a client had to wait although nobody held the
	// lock.
	Blocked SymptomKind = "blocked"
	// NoWait means that a blocking acquire gave up at once.
	NoWait SymptomKind = "no-wait"
	// CallHangs means that a call did not return in time.
	CallHangs SymptomKind = "call-hangs"
	// CallFails means that a call returned an error that no fault explains.
	CallFails SymptomKind = "call-fails"
	// RequestsContinue means that a client kept sending requests for a lock that it had given up.
	RequestsContinue SymptomKind = "requests-continue"
	// ShortLease means that the lock of a crashed holder was granted again well before the declared ttl.
	ShortLease SymptomKind = "short-lease"
	// StaleRenewal means that a renewal succeeded after another client had held the lock.
	StaleRenewal SymptomKind = "stale-renewal"
	// LostAfterRelease means that the loss signal came after a successful release.
	LostAfterRelease SymptomKind = "lost-after-release"
	// ReplicaFails means that a replica exited with an error before any fault.
	ReplicaFails SymptomKind = "replica-fails"
	// LateWork means that a replica worked at the same time as another replica, or after its own
	// lease had ended.
	LateWork SymptomKind = "late-work"
	// Overwrite means that a replica wrote the lock's record while the lease of another replica was
	// valid.
	Overwrite SymptomKind = "overwrite"
)

// The kinds of symptoms for replicas of a scheduler or a queue, which take turns at tasks. See
// docs/reference/tasks.md.
const (
	// RanTwice means that a task was begun more often than it was submitted.
	RanTwice SymptomKind = "ran-twice"
	// TaskLost means that a task was submitted or begun, and did not finish.
	TaskLost SymptomKind = "task-lost"
	// TakesNoTasks means that a replica began no task, although no other replica was taking the
	// tasks before it could.
	TakesNoTasks SymptomKind = "takes-no-tasks"
)

// A Description has the words that reports use for a kind of symptom. A report groups the probes
// that show the same problem into one finding.
type Description struct {
	// Title names the symptom by itself, as in "Two holders".
	Title string
	// Effect completes a sentence that begins with the cause of the symptom. For example, the
	// Effect "gives two holders" is used in "A late release gives two holders".
	Effect string
	// Advice tells the author of the lock what to do about the symptom. It is empty if the remedy
	// depends on the cause.
	Advice string
	// NamesCause reports that Title already says what is wrong with the lock, so that it does not
	// matter which call or fault showed the symptom. The ID of such a finding begins with
	// "lock/any" instead of naming a call and a fault.
	NamesCause bool
}

// Describe returns the words for k. A kind without a description of its own, as most broken
// promises are, gets a generic description that names the kind.
func (k SymptomKind) Describe() Description {
	return cmp.Or(descriptions[k], Description{Title: "The lock violates " + string(k), Effect: "violates " + string(k)})
}

var descriptions = map[SymptomKind]Description{
	TwoHolders: {Title: "Two holders", Effect: "gives two holders"},
	NeverTold: {
		Title:  "A holder that lost the lock never gets the loss signal",
		Effect: "gives no loss signal",
	},
	ToldLate: {
		Title:  "A holder is told of its loss more than a lease too late",
		Effect: "delays the loss signal",
	},
	StaleToken: {
		Title:      "A holder whose lease has ended has the higher token",
		Effect:     "gives a stale holder the higher token",
		NamesCause: true,
	},
	Unreplicated: {
		Title:      "The lock is granted before a replica has it",
		Effect:     "gives a grant that no replica has",
		NamesCause: true,
	},
	LeaseLost: {Title: "A valid lease ends", Effect: "ends a valid lease"},
	ExpiredGrant: {
		Title:      "A waiter is granted a lease that has already expired",
		Effect:     "grants an expired lease",
		NamesCause: true,
	},
	Stuck:         {Title: "The lock is stuck", Effect: "leaves the lock stuck"},
	NotFreed:      {Title: "A released lock stays held", Effect: "keeps a released lock held"},
	MissedRelease: {Title: "A waiter misses the release", Effect: "misses the release"},
	NoWait: {
		Title:      "A blocking acquire gives up at once",
		Effect:     "makes a blocking acquire give up at once",
		NamesCause: true,
	},
	CallHangs:        {Title: "A call never returns", Effect: "leaves a call hanging"},
	CallFails:        {Title: "A call fails", Effect: "makes a call fail"},
	RequestsContinue: {Title: "Requests go on for a released lock", Effect: "leaves requests running"},
	ReplicaFails:     {Title: "A replica fails", Effect: "makes a replica fail"},
	LateWork:         {Title: "A replica works without the lock", Effect: "lets a replica work without the lock"},
	Overwrite:        {Title: "A valid lease is overwritten", Effect: "overwrites a valid lease"},
	TokenOrder: {
		Title:  "A later holder's token is not greater",
		Effect: "gives a token that is not greater",
	},
	LockLinearizability: {
		Title:  "The lock's responses contradict each other",
		Effect: "gives responses that contradict each other",
	},
	StaleHolder: {
		Title:      "A holder keeps using a lease that has ended",
		Effect:     "leaves a stale holder",
		NamesCause: true,
		Advice: "A paused or cut-off holder overlaps the next one. " +
			"If that is unsafe, check fencing tokens at the protected resource.",
	},
	SharedByThreads: {
		Title:      "Threads of one client do not exclude each other",
		Effect:     "lets two threads in",
		NamesCause: true,
		Advice:     "Give each thread its own client, or put a local mutex in front of the lock.",
	},
	LeaseDropped: {
		Title:      "A brief fault costs the holder its lease",
		Effect:     "costs the holder its lease",
		NamesCause: true,
		Advice:     "Retry a renewal that fails, until the lease ends.",
	},
	Blocked: {
		Title:  "A brief fault blocks the lock for a lease",
		Effect: "blocks the lock for a lease",
		Advice: "After an error, find out whether the request was applied, and finish or undo it.",
	},
	ShortLease: {
		Title:      "The lease is shorter than the ttl",
		Effect:     "shortens the lease",
		NamesCause: true,
		Advice: "Check the unit and the rounding of the expiry that is sent to the server. " +
			"If the library ignores the ttl, give its own lease with --ttl.",
	},
	StaleRenewal: {
		Title:      "A renewal succeeds after another client has held the lock",
		Effect:     "renews a lost lease",
		NamesCause: true,
		Advice:     "Renew only if the lock still names this lease, in one atomic request. Otherwise report the loss.",
	},
	LostAfterRelease: {
		Title:      "The loss signal comes after a successful release",
		Effect:     "signals a loss after the release",
		NamesCause: true,
		Advice:     "Stop the renewals before the release, and ignore the result of one that is under way.",
	},
	RanTwice: {
		Title:  "A task runs twice",
		Effect: "makes a task run twice",
		Advice: "Claim a task in one atomic request, run it only if that succeeds, and renew the claim meanwhile. " +
			"Keep the claim of a periodic job after the work.",
	},
	TaskLost: {
		Title:  "A task is lost",
		Effect: "loses a task",
		Advice: "Keep a task in the store until it is done, and return it to the queue when its claim expires.",
	},
	TakesNoTasks: {
		Title:  "A replica takes no more tasks",
		Effect: "stops a replica from taking tasks",
		Advice: "After an error, reconnect and go on, or exit so that a supervisor starts a new process. " +
			"Check too that tasks keep coming.",
	},
}
