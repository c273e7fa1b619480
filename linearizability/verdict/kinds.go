package verdict

// A SymptomKind says what went wrong in a [Symptom]. The constants below are the kinds for the
// five rules. If a lock breaks a promise that has a property of its own, the kind is the name of that
// property, such as "token-order".
type SymptomKind string

// The kinds of symptoms for the five rules. A loss signal is the notification by which a
// lock tells its holder that the lease is lost. A client is undisturbed if no fault or pause
// hinders it at the time. A replica is a running copy of an application that uses the lock.
const (
	// TwoHolders means that more clients held the lock than it allows.
	TwoHolders SymptomKind = "two-holders"
	// StaleHolder is like TwoHolders, but the lease of one holder may have ended without that
	// holder's knowledge, for example while the holder was paused. It also covers work that a replica
	// began in time, but that took effect too late.
	StaleHolder SymptomKind = "stale-holder"
	// NeverTold means that a holder got no loss signal after another client had taken over and the
	// faults had healed, although the lock offers such a signal.
	NeverTold SymptomKind = "never-told"
	// ToldLate means that a former holder learned too late that it had lost the lock. It still
	// believed that it had the lock more than about one ttl after another client had taken over. Time
	// in which the former holder was paused does not count.
	ToldLate SymptomKind = "told-late"
	// LateNotice means that a lock that promises LossNotice did not signal a loss within
	// history.Params.NoticeSlack.
	LateNotice SymptomKind = "late-notice"
	// WrongValidity means that a lease said that it was valid after it had ended for its holder or
	// another client had taken over, or that it was not valid while its holder still relied on it.
	WrongValidity SymptomKind = "wrong-validity"
	// StaleToken means that a former holder, whose lease has ended, has a fencing token at least as
	// great as the current holder's. A resource then cannot reject the former holder.
	StaleToken SymptomKind = "stale-token"
	// Unreplicated means that the lock was granted while the server's backup copy received no
	// writes, although the lock promises to wait until the backup has each grant.
	Unreplicated SymptomKind = "unreplicated"
	// SharedByThreads means that two threads of one client held the lock at once.
	SharedByThreads SymptomKind = "shared-by-threads"
	// LeaseLost means that an undisturbed holder lost the lock, although its lease should have
	// lasted.
	LeaseLost SymptomKind = "lease-lost"
	// EarlyLoss means that a lease was reported lost before its promised ShortestHold was over.
	EarlyLoss SymptomKind = "early-loss"
	// ExpiredGrant means that an undisturbed client was granted a lease that had already expired.
	ExpiredGrant SymptomKind = "expired-grant"
	// Stuck means that a client which asked for the lock while nobody held it could not acquire it in
	// time. For an application, it means that all replicas were idle for too long.
	Stuck SymptomKind = "stuck"
	// StuckWaiter means that a waiter was not granted the lock in time, although nobody held it any
	// more. Unlike with Stuck, a client that asked later got the lock, or none asked.
	StuckWaiter SymptomKind = "stuck-waiter"
	// SlowWaiter is a warning: a waiter took long to get a lock that nobody held any more, for example
	// because it backs off.
	SlowWaiter SymptomKind = "slow-waiter"
	// NotFreed means that a try was refused well after a successful release, although no other client
	// had asked for the lock since. It is a warning if the next acquire was granted, but had to wait.
	NotFreed SymptomKind = "not-freed"
	// MissedRelease means that a client kept waiting although the lock had been released and was
	// free.
	MissedRelease SymptomKind = "missed-release"
	// LeaseDropped is a warning: a holder lost its lease to a fault that a lock should survive. That
	// is a network fault brief enough to leave time for a renewal, or a wrong clock at the holder.
	LeaseDropped SymptomKind = "lease-dropped"
	// Blocked is a warning: after a brief fault, a client had to wait although nobody held the
	// lock.
	Blocked SymptomKind = "blocked"
	// NoWait means that a blocking acquire reported at once that the lock was held, instead of
	// waiting.
	NoWait SymptomKind = "no-wait"
	// CallHangs means that a call did not return in time.
	CallHangs SymptomKind = "call-hangs"
	// CallFails means that a call returned an error that no fault explains.
	CallFails SymptomKind = "call-fails"
	// RequestsContinue means that a client kept sending requests for a lock that it had given up.
	RequestsContinue SymptomKind = "requests-continue"
	// ShortLease means that a lease was much shorter than the lock declares: after its holder had
	// crashed, another client was granted the lock too soon.
	ShortLease SymptomKind = "short-lease"
	// StaleRenewal means that a former holder renewed its lease successfully, although another client
	// had been granted the lock in the meantime.
	StaleRenewal SymptomKind = "stale-renewal"
	// LostAfterRelease means that the loss signal came after a successful release.
	LostAfterRelease SymptomKind = "lost-after-release"
	// Unexpected means that a call of a race did not have the result that the race file expects.
	Unexpected SymptomKind = "unexpected"
	// ReplicaFails means that a replica exited with an error before any fault.
	ReplicaFails SymptomKind = "replica-fails"
	// LateWork means that a replica worked at the same time as another replica, or after its own
	// lease had ended.
	LateWork SymptomKind = "late-work"
	// Overwrite means that a replica wrote the lock's record while the lease of another replica was
	// valid.
	Overwrite SymptomKind = "overwrite"
	// EarlyTakeover is a warning: a replica took the lock before the lease of another had ended, but
	// that replica had already stopped working.
	EarlyTakeover SymptomKind = "early-takeover"
)

// The kinds of symptoms for the replicas of a scheduler or a queue, which share tasks among them.
// See docs/reference/tasks.md.
const (
	// RanTwice means that a task was begun more often than it was submitted, or that a job which works
	// only once was begun again after it had been finished.
	RanTwice SymptomKind = "ran-twice"
	// Overlap means that two runs of an exclusive job were in progress at the same time.
	Overlap SymptomKind = "overlap"
	// TaskLost means that a task was submitted or begun, and did not finish.
	TaskLost SymptomKind = "task-lost"
	// TakesNoTasks means that a replica began no task for a long time, although no other replica
	// was competing for the tasks.
	TakesNoTasks SymptomKind = "takes-no-tasks"
)
