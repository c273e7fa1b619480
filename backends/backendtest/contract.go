package backendtest

// This file quotes the contract, which is in the comments of lock/store.go. A test keeps the quotations exact.

// Keys and values.
const (
	keysAreBytes      = "Two keys are the same only if their bytes are."
	emptyKeyIsRefused = "Every method fails with ErrRefused if the key is empty."
	longKeysWork      = "A store must accept every key of up to 1024 bytes that has up to 944 after its last slash, however " +
		"it encodes the characters."
	valuesAreBytes  = "A value is any bytes, or none, and is returned exactly as it was written."
	slicesAreCopied = "A store must neither keep nor change a caller's slice."
)

// Revisions.
const (
	writesMakeVersions = "Every write makes a new version, even if it leaves the value as it was. A store must never give two " +
		"different versions of a key the same Revision, not even across a deletion"
	revisionsGrow = "RevisionOrder means that a later version of a key has a greater Revision, compared as an unsigned " +
		"decimal number."
)

// The three methods.
const (
	getIsCurrent = "Get returns the current version of key, or ErrNotFound. It must be a linearizable read: it reflects " +
		"every write acknowledged before it began."
	swapWrites    = "CompareAndSwap writes value if key's current Revision is old, and returns the new Revision."
	swapConflicts = "CompareAndSwap writes value if key's current Revision is old, and returns the new Revision. With " +
		"old == \"\" the key must not exist. Otherwise it fails with an error that is ErrConflict"
	conflictHasRecord = "ConflictReturnsCurrent means that a failed CompareAndSwap returns the current record (a " +
		"*ConflictError with Known set)."
	deleteRemoves = "Delete removes key if its current Revision is old."
	deleteFails   = "Delete removes key if its current Revision is old. It fails with ErrNotFound if the key does not " +
		"exist, with ErrConflict if it has another Revision, and with ErrRefused if old is empty."
	callsAreAtomic = "The methods are called concurrently. Each takes effect atomically, at one moment, and all clients " +
		"see the same order."
	callsEnd          = "Every method must return soon after its context is done, even if the server never answers."
	canceledCallsFail = "If the context is done before the call, the method must fail, and not with ErrConflict or ErrNotFound."
)

// The outcome of a write.
const (
	nilIsConfirmed   = "A write may return nil only if the server has confirmed that very write."
	definiteIsProven = "A backend must leave an error indefinite unless it can prove that the write was not applied. A " +
		"timeout or a broken connection proves nothing."
	causeProvesNothing = "A timeout or a broken connection proves nothing. Nor does the cause of a context: an error may " +
		"include its text, but must not match one of the errors above."
	conflictIsTrue      = "ErrConflict and ErrNotFound: definite. It was not applied, because the key did not have the given revision"
	refusalIsFinal      = "ErrRefused: definite. It was not applied, and a retry will not help"
	copiesKeepCondition = "If it does send a write again, or the network duplicates one, each copy must have the original condition."
)

// The optional methods.
const (
	watchNeedsWatcher = "Watch means that the store implements Watcher and reports changes without polling."
	waitReturns       = "Wait returns as soon as key's Revision differs from after, immediately if it already does. It " +
		"returns the current record, or ErrNotFound if after is not empty and the key does not exist."
	waitSeesCreation = "With after == \"\" it returns when the key exists."
	waitEnds         = "When ctx is done, Wait fails with its cause, leaves no goroutine behind, and does not disturb other " +
		"calls of Wait."
	listIsComplete     = "List returns the keys that begin with prefix, each once, in any order."
	scanReadsDirectory = "Scan returns the records in dir, which must end in a slash, by their whole keys. It omits subdirectories"
	scanRefuses        = "It fails with ErrRefused if dir lacks that slash, or if CanScan fails."
	scanIsCurrent      = "The result has every key that exists for the whole call, and none that is absent for the whole " +
		"call. Each record is one that Get could have returned during the call."
)
