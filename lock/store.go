package lock

import (
	"context"
	"errors"
	"fmt"
)

// Revision names one version of one key in a store. The empty Revision means
// "the key does not exist". Revisions are compared for equality only, unless
// the store's Capabilities say that they are ordered.
//
// Every write makes a new version, even if it leaves the value as it was.
// A store must never give two different versions of a key the same Revision,
// not even across a deletion: takeover is safe only because a late write that
// names an old Revision cannot match a newer version.
type Revision string

// Record is one version of one key as a store holds it.
type Record struct {
	Value    []byte
	Revision Revision
}

// Store is the compare-and-swap store that holds the lock records. This comment and those
// of the methods are its whole contract. To test an implementation, call locktest.Backend.
//
// A key is a non-empty string, which may have any printable characters, slashes included. Two
// keys are the same only if their bytes are. A value is any bytes, or none, and is returned
// exactly as it was written. A store must neither keep nor change a caller's slice. Every
// method fails with ErrRefused if the key is empty.
//
// A store must accept every key of up to 1024 bytes that has up to 944 after its last slash,
// however it encodes the characters. Otherwise a name could work until a client has to wait (see
// [CheckName]). It may refuse a longer key, or a value that is too long for it, but must not cut
// either short.
//
// The methods are called concurrently. Each takes effect atomically, at one moment, and
// all clients see the same order. A call that hangs must not block the others, because the
// lock sends a slow request again while the first copy is still waiting. Every method must
// return soon after its context is done, even if the server never answers. If the context is
// done before the call, the method must fail, and not with ErrConflict or ErrNotFound.
//
// A write that has returned nil must never be lost, not even in a restart or a failover of
// the server. Only Delete may remove a key, so the store must not expire or evict any. A
// deleted key should leave nothing behind, because temporary keys are never used again.
//
// A write may return nil only if the server has confirmed that very write. That the key
// has changed since does not prove it: another client may have written. Otherwise the
// error tells whether the write was applied:
//
//   - ErrConflict and ErrNotFound: definite. It was not applied, because the key
//     did not have the given revision;
//   - ErrUnavailable: definite. It was not applied, and a retry may succeed
//     (throttling, a connection refused before anything was sent);
//   - ErrRefused: definite. It was not applied, and a retry will not help (no
//     permission, no such table, an invalid key or value);
//   - any other error: indefinite. It was applied, or was not, or is still in
//     flight and will be applied later.
//
// A backend must leave an error indefinite unless it can prove that the write was not
// applied. A timeout or a broken connection proves nothing. Nor does the cause of a
// context: an error may include its text, but must not match one of the errors above.
// Use CauseOf.
//
// A backend need not retry, because the lock does. If it does send a write again, or the
// network duplicates one, each copy must have the original condition. ErrConflict, ErrNotFound
// and ErrUnavailable may then be the answer to one copy although another is applied. The lock
// allows for that.
//
// A store may also implement [Watcher], [Lister], [Scanner] and [Capable].
type Store interface {
	// Get returns the current version of key, or ErrNotFound. It must be a
	// linearizable read: it reflects every write acknowledged before it began.
	Get(ctx context.Context, key string) (Record, error)

	// CompareAndSwap writes value if key's current Revision is old, and returns
	// the new Revision. With old == "" the key must not exist. Otherwise it
	// fails with an error that is ErrConflict, a *ConflictError where the store
	// returns the current record with the failure.
	CompareAndSwap(ctx context.Context, key string, old Revision, value []byte) (Revision, error)

	// Delete removes key if its current Revision is old. It fails with
	// ErrNotFound if the key does not exist, with ErrConflict if it has another
	// Revision, and with ErrRefused if old is empty.
	Delete(ctx context.Context, key string, old Revision) error
}

// Watcher is implemented by a Store that can report changes.
type Watcher interface {
	// Wait returns as soon as key's Revision differs from after, immediately if it
	// already does. It returns the current record, or ErrNotFound if after is not
	// empty and the key does not exist. With after == "" it returns when the key
	// exists. The result may be late or come from a cache.
	//
	// It must be a version that the store really held: a reader accepts its grant from it. A
	// message may supply the result only if just the server and clients with write access to the
	// record can send it. After any other message, such as a PostgreSQL notification, Wait must
	// read the record.
	//
	// When ctx is done, Wait fails with its cause, leaves no goroutine behind, and does not
	// disturb other calls of Wait.
	Wait(ctx context.Context, key string, after Revision) (Record, error)
}

// Lister is implemented by a Store that can list its keys. Client.List needs it.
type Lister interface {
	// List returns the keys that begin with prefix, each once, in any order. It
	// includes every key that exists for the whole call; a key created or deleted
	// during the call may or may not be included.
	List(ctx context.Context, prefix string) ([]string, error)
}

// Scanner is implemented by a Store that can read a directory. Config.Fair needs it.
//
// The directory of a key is the part up to and including its last slash. A key without a
// slash is in no directory.
type Scanner interface {
	// Scan returns the records in dir, which must end in a slash, by their whole keys. It omits
	// subdirectories, and its cost must not depend on the keys outside dir. It fails with
	// ErrRefused if dir lacks that slash, or if CanScan fails.
	//
	// The result has every key that exists for the whole call, and none that is absent for the
	// whole call. Each record is one that Get could have returned during the call. Together they
	// need not be a snapshot.
	Scan(ctx context.Context, dir string) (map[string]Record, error)

	// CanScan returns nil if Scan works with the way that the store was set up. Otherwise the
	// error tells the user what to change. It sends no request.
	CanScan() error
}

// CanScan returns nil if store is a Scanner whose Scan works. Otherwise the error says why not.
func CanScan(store Store) error {
	if s, ok := store.(Scanner); ok {
		return s.CanScan()
	}
	return fmt.Errorf("%T does not implement lock.Scanner", store)
}

// Capabilities lists the optional features that a store declares.
type Capabilities struct {
	// Watch means that the store implements Watcher and reports changes without polling.
	Watch bool
	// ConflictReturnsCurrent means that a failed CompareAndSwap returns the current
	// record (a *ConflictError with Known set).
	ConflictReturnsCurrent bool
	// RevisionOrder means that a later version of a key has a greater Revision,
	// compared as an unsigned decimal number.
	RevisionOrder bool
}

// Capable is implemented by a store that has any capability.
type Capable interface {
	Capabilities() Capabilities
}

// CapabilitiesOf returns the capabilities that store declares. A store that is not
// Capable has none.
func CapabilitiesOf(store Store) Capabilities {
	if c, ok := store.(Capable); ok {
		return c.Capabilities()
	}
	return Capabilities{}
}

// Errors of a Store. Each is definite: the write was certainly not applied.
var (
	ErrConflict    = errors.New("conflict: the record has another revision")
	ErrNotFound    = errors.New("not found")
	ErrUnavailable = errors.New("unavailable: the request was not carried out")
	ErrRefused     = errors.New("refused")
)

// ErrUnsafe means that a backend has refused to open a store, because an ordinary failure would lose
// acknowledged writes there. The error says what to change. The backend's setting AllowUnsafe accepts
// the risk. ErrUnsafe matches ErrRefused.
var ErrUnsafe = fmt.Errorf("unsafe store: %w", ErrRefused)

// ConflictError is an ErrConflict with the current record.
type ConflictError struct {
	// Current is the conflicting record. Its Revision is empty if the key did not
	// exist.
	Current Record
	// Known is false if the store did not return the record; Current is then empty.
	Known bool
}

func (e *ConflictError) Error() string {
	if !e.Known {
		return ErrConflict.Error()
	}
	if e.Current.Revision == "" {
		return "conflict: the record does not exist"
	}
	return fmt.Sprintf("conflict: the record has revision %s", e.Current.Revision)
}

// Is makes a ConflictError match ErrConflict.
func (e *ConflictError) Is(target error) bool { return target == ErrConflict }

// Definite reports whether err proves that a write was not applied.
func Definite(err error) bool {
	return errors.Is(err, ErrConflict) || errors.Is(err, ErrNotFound) ||
		errors.Is(err, ErrUnavailable) || errors.Is(err, ErrRefused)
}

// CauseOf is context.Cause for use in the error of a Store request. A cause that is
// itself the error of another request, such as the first error of an errgroup, is
// reduced to its text. Otherwise a write that was canceled because another write
// was refused would look as if it had been refused itself.
func CauseOf(ctx context.Context) error {
	err := context.Cause(ctx)
	if Definite(err) {
		return errors.New(err.Error())
	}
	return err
}
