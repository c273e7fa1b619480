package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/lock"
)

type opKind uint8

const (
	opGet opKind = iota + 1
	opCAS
	opDelete
	opPut
	opRemove
	opWait
	opTrip
	opPutIf
	opScan
)

var opNames = [...]string{"", "get", "cas", "delete", "put", "remove", "wait", "trip", "put-if", "scan"}

func (k opKind) String() string { return opNames[k] }

// opClass is a class of requests that faults distinguish.
type opClass uint8

const (
	classRead opClass = iota
	classWrite
	classWait
	classTrip // to the resource; affected only by faults of all requests
	classes
)

func (k opKind) class() opClass {
	switch k {
	case opGet, opScan:
		return classRead
	case opWait:
		return classWait
	case opTrip:
		return classTrip
	}
	return classWrite
}

// ops returns the fault.Class of the class. classTrip gets a name that no fault can select.
func (c opClass) ops() fault.Class {
	switch c {
	case classRead:
		return fault.Reads
	case classWrite:
		return fault.Writes
	case classWait:
		return fault.Waits
	}
	return "trips"
}

// call is one request and its reply.
type call struct {
	id          uint64
	answered    bool // the reply is set; a duplicate's is ignored
	node        *Node
	incarnation uint64
	task        *task // nil once the caller has given up or crashed
	departedAt  time.Duration
	tries       int           // earlier attempts by the SDK
	sawBefore   bool          // faults have seen its Before moment
	duplicated  bool          // its request arrives twice
	extraDelay  time.Duration // a lagging watch delays its next message by this

	logged   int            // the ID of its request in World.log, or 0
	hits     []*activeFault // that have yet to act on its next message
	wasReset bool           // the client gets an error instead of the reply

	arguments
	wait *entry // where it is registered, for a Wait

	record lock.Record   // Value belongs to the store and is copied for the client
	found  []keyedRecord // the result of a Scan, whose values are copied too
	err    error
}

// arguments are what a call asks the store to do.
type arguments struct {
	kind  opKind
	key   string // or the directory of a Scan
	old   lock.Revision
	value []byte                    // the world's own copy
	cond  func(current []byte) bool // of a PutIf
	f     func()
}

func (c *call) String() string {
	if c.kind == opTrip {
		return fmt.Sprintf("#%d trip", c.id)
	}
	return fmt.Sprintf("#%d %s %s", c.id, c.kind, c.key)
}

// noAnswerError is the indefinite error of a call whose context ended before the reply.
type noAnswerError struct {
	kind  opKind
	key   string
	cause error
}

func (e *noAnswerError) Error() string {
	return fmt.Sprintf("sim: %s %s: no answer: %v", e.kind, e.key, e.cause)
}

// Unwrap returns the cause, unless that would make the error look definite: the reply to
// a repeated request says nothing about the first one.
func (e *noAnswerError) Unwrap() error {
	if lock.Definite(e.cause) {
		return nil
	}
	return e.cause
}

// ClientStore is one node's client of the store. Its methods must be called from tasks
// of that node. Each call returns at the instant its context ends, with an error that
// wraps the cause. If the context had ended before the request was sent, the error wraps
// lock.ErrUnavailable too. Otherwise it is indefinite, and the request may still be
// applied. There are no other timeouts.
//
// Wait is refused unless StoreConfig.Watch is set, and StoreConfig.ScanSpread says whether a Scan is
// a snapshot.
type ClientStore interface {
	lock.Store
	lock.Watcher
	lock.Scanner
	lock.Capable
	// Put writes value unconditionally.
	Put(ctx context.Context, key string, value []byte) (lock.Revision, error)
	// PutIf writes value if cond returns true for the current value, which is nil if there is none.
	// Otherwise the error wraps lock.ErrConflict. The store may call cond late or twice, so cond must
	// be a pure function.
	PutIf(ctx context.Context, key string, value []byte, cond func(current []byte) bool) (lock.Revision, error)
	// Remove deletes key unconditionally. A missing key is not an error.
	Remove(ctx context.Context, key string) error
}

// clientStore implements ClientStore.
type clientStore struct{ node *Node }

// Capabilities implements lock.Capable. RevisionOrder is declared though
// fault.LostWrite breaks it, with the rest of the contract.
func (s *clientStore) Capabilities() lock.Capabilities {
	c := &s.node.w.config.Store
	return lock.Capabilities{Watch: c.Watch, ConflictReturnsCurrent: c.ConflictReturnsCurrent, RevisionOrder: true}
}

// Get implements lock.Store.
func (s *clientStore) Get(ctx context.Context, key string) (lock.Record, error) {
	return s.do(ctx, arguments{kind: opGet, key: key})
}

// Scan implements lock.Scanner. StoreConfig.ScanSpread says whether it is a snapshot.
func (s *clientStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if !strings.HasSuffix(dir, "/") {
		return nil, fmt.Errorf("sim: scan %s: a directory must end in a slash: %w", dir, lock.ErrRefused)
	}
	c, err := s.exchange(ctx, arguments{kind: opScan, key: dir})
	if err != nil {
		return nil, err
	}
	records := make(map[string]lock.Record, len(c.found))
	for _, x := range c.found {
		records[x.key] = lock.Record{Value: bytes.Clone(x.Value), Revision: x.Revision}
	}
	return records, nil
}

// CanScan implements lock.Scanner. It returns nil.
func (s *clientStore) CanScan() error { return nil }

// CompareAndSwap implements lock.Store.
func (s *clientStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	r, err := s.do(ctx, arguments{kind: opCAS, key: key, old: old, value: value})
	return r.Revision, err
}

// Delete implements lock.Store.
func (s *clientStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	if old == "" {
		return fmt.Errorf("sim: delete %s: empty revision: %w", key, lock.ErrRefused)
	}
	_, err := s.do(ctx, arguments{kind: opDelete, key: key, old: old})
	return err
}

// Put implements ClientStore.
func (s *clientStore) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	r, err := s.do(ctx, arguments{kind: opPut, key: key, value: value})
	return r.Revision, err
}

// PutIf implements ClientStore.
func (s *clientStore) PutIf(ctx context.Context, key string, value []byte, cond func(current []byte) bool) (lock.Revision, error) {
	r, err := s.do(ctx, arguments{kind: opPutIf, key: key, value: value, cond: cond})
	return r.Revision, err
}

// Remove implements ClientStore.
func (s *clientStore) Remove(ctx context.Context, key string) error {
	_, err := s.do(ctx, arguments{kind: opRemove, key: key})
	return err
}

// Wait implements lock.Watcher. It is refused unless the store can watch
// (StoreConfig.Watch, as Capabilities declares).
func (s *clientStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	if !s.node.w.config.Store.Watch {
		return lock.Record{}, fmt.Errorf("sim: this store cannot watch: %w", lock.ErrRefused)
	}
	return s.do(ctx, arguments{kind: opWait, key: key, old: after})
}

// do makes a call whose result is one record.
func (s *clientStore) do(ctx context.Context, a arguments) (lock.Record, error) {
	c, err := s.exchange(ctx, a)
	if err != nil {
		return lock.Record{}, err
	}
	return lock.Record{Value: bytes.Clone(c.record.Value), Revision: c.record.Revision}, nil
}

// exchange sends a request and waits for its reply.
func (s *clientStore) exchange(ctx context.Context, a arguments) (*call, error) {
	n, kind, key := s.node, a.kind, a.key
	t := n.running(ctx, "a store call")
	w := n.w
	if key == "" {
		return nil, fmt.Errorf("sim: %s: empty key: %w", kind, lock.ErrRefused)
	}
	w.counters.StoreOps++
	if n.connect(ctx) != nil || ctx.Err() != nil {
		w.counters.Unsent++
		return nil, fmt.Errorf("sim: %s %s not sent: %w: %w", kind, key, lock.ErrUnavailable, lock.CauseOf(ctx))
	}
	a.value = bytes.Clone(a.value)
	c := n.send(ctx, t, a)
	if c != nil && ctx.Err() != nil && w.choose(w.timingOut, 2) == 0 {
		// The reply has arrived and the context is done, as after a pause. An SDK may notice either
		// first.
		c = nil
	}
	if c == nil {
		if kind.class() != classWrite {
			w.counters.Unanswered++
		} else {
			w.counters.Indefinite++
		}
		return nil, &noAnswerError{kind: kind, key: key, cause: lock.CauseOf(ctx)}
	}
	err := c.err
	if c.tries > 0 && (errors.Is(err, lock.ErrUnavailable) || errors.Is(err, lock.ErrRefused)) {
		// This attempt was not applied, but an earlier one may have been.
		err = &noAnswerError{kind: kind, key: key, cause: err}
	}
	return c, err
}
