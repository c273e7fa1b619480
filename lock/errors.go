package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Errors of a Client and a Lease, for errors.Is. An error matches ErrLost or ErrReleased only if it is
// about the lease whose method has returned it. If the method's context has ended because another lease
// did, the error matches context.Canceled instead.
var (
	// ErrLost means that the lease ended without being released. It is the cause of
	// the lease's context.
	ErrLost = errors.New("lease lost")
	// ErrReleased means that the lease was released.
	ErrReleased = errors.New("lease released")
	// ErrHeld means that another client holds the lock. Every *HeldError matches it.
	ErrHeld = errors.New("lock is held")
	// ErrWaitLimit means that the lock was not granted within the wait limit.
	ErrWaitLimit = errors.New("wait limit reached")
	// ErrUnreachable means that the call ended while its requests to the store were
	// failing or timing out. The error also wraps that of the last failed request.
	ErrUnreachable = errors.New("store unreachable")
	// ErrContended means that other clients were using the lock, and that the call could neither
	// take it nor make sure of a HeldError in the time that it had.
	ErrContended = errors.New("too many writes to finish in time")
	// ErrUnconfirmed means that the lock is no longer ours, but it is unknown whether
	// the release freed it or the lease had already expired.
	ErrUnconfirmed = errors.New("release not confirmed, somebody else holds the lock by now")
	// ErrUpgrade means that a reader asked for the lock in exclusive mode, which
	// would deadlock. It must release the lock first, and re-read the data
	// afterwards. Acquire detects this only if its context derives from the reader's
	// lease, as within Do. ErrUpgrade matches ErrRefused.
	ErrUpgrade = fmt.Errorf("cannot upgrade a shared lease, release it first: %w", ErrRefused)
	// ErrClosed means that the client was closed.
	ErrClosed = errors.New("lock client closed")

	errOutOfTime    = errors.New("out of time")
	errStillBusy    = errors.New("close lock client: a function under a lock has not returned")
	errStillSending = errors.New("close lock client: the store has not answered all requests")
)

// HeldError reports who holds the requested lock, or whose turn it is to take it.
type HeldError struct {
	Name string
	// Owner is that of the holder, or of one of several readers. Token and TTL are those of its lease.
	Owner string
	Token uint64
	TTL   time.Duration
	// Reserved reports that the lock is free, but that a waiter comes first. Owner is then that
	// of the waiter, and Token and TTL are 0.
	Reserved bool
	// Writer is the owner of a waiting writer, if readers hold the lock and
	// only that writer keeps this client from joining them.
	Writer string
	// FreeIn is how long after the error was created Owner's lease or ticket has expired, if it
	// is not renewed.
	FreeIn time.Duration
	// Waited reports that the wait limit was reached.
	Waited bool
	// NeedsWallClock reports that Owner seems to have died, but that the call's deadline or wait limit
	// left no time to make sure. If every call is that short, and each has a new Client, the lock stays
	// taken until one of them can wait for FreeIn, or all of them set Config.MaxClockSkew.
	NeedsWallClock bool
}

func (e *HeldError) Error() string {
	s := fmt.Sprintf("lock %q is held by %q with token %d", e.Name, e.Owner, e.Token)
	if e.Reserved {
		s = fmt.Sprintf("lock %q is about to be taken by %q", e.Name, e.Owner)
	}
	if e.Writer != "" {
		s += fmt.Sprintf(", and %q waits to write before others may read", e.Writer)
	}
	s += fmt.Sprintf("; without a renewal it is free in %s", e.FreeIn)
	if e.NeedsWallClock {
		s += " (it seems to have died, but only a client that can wait that long, or has Config.MaxClockSkew, takes over)"
	}
	if e.Waited {
		return ErrWaitLimit.Error() + ": " + s
	}
	return s
}

// Is makes a HeldError match ErrHeld, and ErrWaitLimit if the limit was reached.
func (e *HeldError) Is(target error) bool {
	return target == ErrHeld || (e.Waited && target == ErrWaitLimit)
}

// LostReason is the reason why a lease was lost.
type LostReason string

// Reasons for a lost lease.
const (
	// LostExpired means that the lease expired on the holder's clock before a renewal
	// was confirmed. The lock need not have been granted to another client.
	LostExpired LostReason = "expired"
	// LostTaken means that the record shows a later grant to another client.
	LostTaken LostReason = "taken over"
	// LostFreed means that the record has no holder or was deleted.
	LostFreed LostReason = "freed by somebody else"
	// LostReset means that the record has an earlier token than the lease; see ResetError.
	LostReset LostReason = "its record was deleted or restored from a backup"
)

// ResetError reports that the token in a lock's record has gone back. The client that has noticed goes on
// above From. But it cannot know of later tokens, and a new client knows of none, so tokens may be granted
// a second time. A resource that checks them then rejects holders until they have caught up.
type ResetError struct {
	Name     string
	From, To uint64 // the greatest token that the client had seen, and the one that the record would have granted
}

func (e *ResetError) Error() string {
	cause := "its record was deleted, or the store was restored from a backup, lost writes or serves stale reads"
	return fmt.Sprintf("the token of lock %q went back from %d to %d: %s; set FirstToken above every token that was used",
		e.Name, e.From, e.To, cause)
}

// LostError reports why a lease was lost.
type LostError struct {
	Name   string
	Token  uint64
	Reason LostReason
	// Err is why the lease was not renewed, if it expired; see Lease.RenewErr.
	// For the other reasons it is nil.
	Err error
}

func (e *LostError) Error() string {
	s := fmt.Sprintf("lease of lock %q with token %d lost: %s", e.Name, e.Token, e.Reason)
	if e.Err != nil {
		s += ": " + e.Err.Error()
	}
	return s
}

// Unwrap returns e.Err.
func (e *LostError) Unwrap() error { return e.Err }

// Is makes a LostError match ErrLost.
func (e *LostError) Is(target error) bool { return target == ErrLost }

// FormatError reports that this version cannot read the record of a lock. The record
// is left as it is.
type FormatError struct {
	Name   string
	Detail string
}

func (e *FormatError) Error() string {
	return fmt.Sprintf("the record of lock %q is not a lock record of format %d: %s; "+
		"use another name, upgrade, or remove the record while nobody uses it", e.Name, formatVersion, e.Detail)
}

// Is makes a FormatError match ErrRefused.
func (e *FormatError) Is(target error) bool { return target == ErrRefused }

// interrupted returns the error of a wait or a request that ended with ctx. If ctx is not done, the
// Runtime has stopped.
//
// The cause of ctx may be the result of another call, or the end of another lease. It then only explains
// the error, which must not seem to say the same about this one.
func interrupted(ctx context.Context) error {
	cause := cmp.Or(context.Cause(ctx), ErrClosed)
	if claimsOutcome(cause) {
		return fmt.Errorf("%w: %w", ctx.Err(), indefinite(cause))
	}
	return cause
}

// indefiniteError wraps an error that explains a failed call but does not prove its
// outcome, because another request may still be applied. errors.Is and errors.As
// find everything in it except the errors that claim an outcome.
type indefiniteError struct{ err error }

func (e *indefiniteError) Error() string { return e.err.Error() }

// outcomes are the errors that say what has become of a write, an Acquire, a Release or a lease.
var outcomes = [...]error{
	ErrConflict, ErrNotFound, ErrUnavailable, ErrRefused, ErrHeld, ErrWaitLimit, ErrUnconfirmed, ErrLost, ErrReleased,
}

func claimsOutcome(err error) bool {
	return slices.ContainsFunc(outcomes[:], func(outcome error) bool { return errors.Is(err, outcome) })
}

func (e *indefiniteError) Is(target error) bool {
	return !slices.Contains(outcomes[:], target) && errors.Is(e.err, target)
}

func (e *indefiniteError) As(target any) bool {
	switch target.(type) {
	case **HeldError, **ConflictError, **FormatError, **LostError:
		return false
	}
	return errors.As(e.err, target)
}

// indefinite returns err as an error that claims no outcome.
func indefinite(err error) error {
	if claimsOutcome(err) {
		return &indefiniteError{err}
	}
	return err
}
