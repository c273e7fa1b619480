package subject

// A Spec describes a lock under test. Only Name and New are required.
type Spec struct {
	// Name identifies the lock in reports.
	Name string
	// Summary describes the lock in one line.
	Summary string
	// Source says where the lock or its protocol was published.
	Source string

	// New opens the lock for one client. It is called again each time that the client restarts after
	// a crash, or has closed its Locker (see [Closer]). An error fails the test, without a verdict on
	// the lock.
	New func(Env) (Locker, error)

	// Contract declares what ends a lease that is not released, and whether the threads of a client
	// share the lock. Harm that follows from the lock's design counts as a limitation, and not as a
	// violation, only if the design is declared here.
	Contract Contract
	// Promises returns what the lock guarantees when it is configured with the given settings. The
	// lock is checked against these promises. If Promises is nil, only the five rules are checked.
	Promises func(Settings) Promises
	// ValidateSettings, if not nil, returns an error if the lock cannot be configured with the
	// settings.
	ValidateSettings func(Settings) error
	// DescribeSettings, if not nil, returns the library's own configuration for the TTL and
	// RenewEvery of the settings, for reports. An example is "LeaseDuration 15s, RetryPeriod 2s".
	DescribeSettings func(Settings) string

	// The following fields say what the lock needs.

	// RealServer means that the lock is a client library that opens its own connections, through
	// Env.Server. It cannot run in the simulator, and clock faults do not affect it because it reads
	// the clock of the process.
	RealServer bool
	// BucketTTL means that the store must remove each key that has not been written for Settings.TTL.
	BucketTTL bool
	// Raw means that the lock calls the Put or Remove method of its [RawStore].
	Raw bool
	// ValueConditions means that the lock needs a store that implements [ConditionalStore].
	ValueConditions bool

	// The following fields say what the lock can do. A test uses only the abilities that are set.

	// LossSignal means that the lock has some way to tell a holder that its lease is lost: a
	// callback, a canceled context, or a method that says whether the lease is still valid. Unlike
	// Promises.LossNotice, it promises nothing about when the holder is told.
	LossSignal bool
	// SharedMode means that the lock supports Options.Shared.
	SharedMode bool
	// Reentrant means that the lock's leases implement [Reentrant].
	Reentrant bool
	// ReadInWrite means that the lock's exclusive leases implement [ReadReentrant]. It needs
	// SharedMode.
	ReadInWrite bool
	// Downgrades means that the lock's exclusive leases implement [Downgrader]. It needs SharedMode.
	Downgrades bool
	// Preemptible means that the lock never holds a sync.Mutex while it reads the clock. The
	// simulator may then switch to another goroutine at each reading, which finds more races.
	Preemptible bool
}
