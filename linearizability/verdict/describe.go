package verdict

import "cmp"

// A Description has the words that reports use for a kind of symptom. A report groups the probes
// that show the same problem into one finding.
type Description struct {
	// Title names the symptom by itself, as in "Two holders".
	Title string
	// Effect completes a sentence that begins with the cause of the symptom. For example, the
	// Effect "gives two holders" is used in "A late release gives two holders".
	Effect string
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
	StuckWaiter:   {Title: "A waiter is stuck while nobody holds the lock", Effect: "leaves a waiter stuck"},
	SlowWaiter: {
		Title:      "A waiter is slow to get a lock that nobody holds",
		Effect:     "slows a waiter down",
		NamesCause: true,
	},
	NoWait: {
		Title:      "A blocking acquire gives up at once",
		Effect:     "makes a blocking acquire give up at once",
		NamesCause: true,
	},
	CallHangs:        {Title: "A call never returns", Effect: "leaves a call hanging"},
	Unexpected:       {Title: "A call does not have the expected result", Effect: "gives an unexpected result"},
	CallFails:        {Title: "A call fails", Effect: "makes a call fail"},
	RequestsContinue: {Title: "Requests go on for a released lock", Effect: "leaves requests running"},
	ReplicaFails:     {Title: "A replica fails", Effect: "makes a replica fail"},
	LateWork:         {Title: "A replica works without the lock", Effect: "lets a replica work without the lock"},
	Overwrite:        {Title: "A valid lease is overwritten", Effect: "overwrites a valid lease"},
	LateNotice:       {Title: "The loss signal comes later than promised", Effect: "delays the loss signal"},
	WrongValidity:    {Title: "A lease is wrong about whether it is valid", Effect: "makes a lease wrong about its validity", NamesCause: true},
	EarlyLoss:        {Title: "A lease is reported lost sooner than promised", Effect: "ends a lease sooner than promised"},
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
	},
	SharedByThreads: {
		Title:      "Threads of one client do not exclude each other",
		Effect:     "lets two threads in",
		NamesCause: true,
	},
	EarlyTakeover: {
		Title:      "A standby takes over before the lease has ended",
		Effect:     "lets a standby take over early",
		NamesCause: true,
	},
	LeaseDropped: {
		Title:      "A brief fault costs the holder its lease",
		Effect:     "costs the holder its lease",
		NamesCause: true,
	},
	Blocked: {
		Title:  "A brief fault blocks the lock for a lease",
		Effect: "blocks the lock for a lease",
	},
	ShortLease: {
		Title:      "The lease is shorter than the ttl",
		Effect:     "shortens the lease",
		NamesCause: true,
	},
	StaleRenewal: {
		Title:      "A renewal succeeds after another client has held the lock",
		Effect:     "renews a lost lease",
		NamesCause: true,
	},
	LostAfterRelease: {
		Title:      "The loss signal comes after a successful release",
		Effect:     "signals a loss after the release",
		NamesCause: true,
	},
	RanTwice: {
		Title:  "A task runs twice",
		Effect: "makes a task run twice",
	},
	Overlap: {
		Title:  "Two runs of the job overlap",
		Effect: "lets two runs of the job overlap",
	},
	TaskLost: {
		Title:  "A task is lost",
		Effect: "loses a task",
	},
	TakesNoTasks: {
		Title:  "A replica takes no more tasks",
		Effect: "stops a replica from taking tasks",
	},
}
