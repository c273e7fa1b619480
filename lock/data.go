package lock

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
)

// edit is what a holder wants to change in the record beside its lease. Every write of the
// lease contains it until one is confirmed.
type edit struct {
	data          []byte
	attributes    map[string]string
	setData       bool
	setAttributes bool
	recalled      string // the owner whose places in the queue are to be removed (NameSuccessor), or empty
	since         uint64 // the first beat that contains it
	// refused: the store did not take it. The heartbeat leaves it out, or no renewal would succeed;
	// Renew and Release try it again.
	refused bool
}

// applied returns s with the edit.
func (e *edit) applied(s *state) *state {
	if e == nil {
		return s
	}
	next := *s
	if e.setData {
		next.data = e.data
	}
	if e.setAttributes {
		next.attributes = e.attributes
	}
	if e.recalled != "" {
		next.queue = slices.DeleteFunc(slices.Clone(s.queue), func(w waiter) bool { return w.owner == e.recalled })
	}
	return &next
}

// SetData changes the data that the record of the lock holds for everybody (Info.Data).
// It sends nothing: the data is stored with the next renewal or with the release,
// whichever comes first; with Config.Sessions, renewals in the background do not store it.
// To store it now, call Renew, which returns an error that matches
// ErrRefused if the store does not take data of that size. The lease goes on without it, and the
// release tries once more: if Release returns nil, the data is stored. Data outlives the lease. A shared holder should not change it: the last one wins.
//
// The data is stored in base64, and is refused unless it leaves room in the record for
// holders and waiters: about an eighth of its size, at most 16 KiB.
func (l *Lease) SetData(data []byte) {
	l.change(func(e *edit) { e.data, e.setData = slices.Clone(data), true })
}

// SetAttributes changes the attributes of the lock as SetData changes its data.
func (l *Lease) SetAttributes(attributes map[string]string) {
	l.change(func(e *edit) { e.attributes, e.setAttributes = maps.Clone(attributes), true })
}

func (l *Lease) change(set func(*edit)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := edit{}
	if l.edit != nil {
		e = *l.edit
	}
	set(&e)
	e.since, e.refused = l.lastBeat+1, false
	l.edit = &e
}

// Data returns the data of the lock, as last seen by this lease or set with SetData.
func (l *Lease) Data() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.edit.applied(l.v.state).data)
}

// Attributes returns the attributes of the lock, as last seen by this lease or set with
// SetAttributes.
func (l *Lease) Attributes() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.edit.applied(l.v.state).attributes)
}

// edited returns s with what the holder wants to store.
func (l *Lease) edited(s *state) *state {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.edit != nil && l.edit.refused {
		return s
	}
	return l.edit.applied(s)
}

// retryEdit lets the next write contain an edit that the store has refused.
func (l *Lease) retryEdit() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.edit != nil && l.edit.refused {
		l.edit.since, l.edit.refused = l.lastBeat+1, false
	}
}

// editRefused reports whether there is an edit that the next write of the heartbeat leaves out.
func (l *Lease) editRefused() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.edit != nil && l.edit.refused
}

// refuseEdit notes that the store did not take the edit with the given beat, unless it was changed
// since.
func (l *Lease) refuseEdit(beat uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.edit != nil && l.edit.since <= beat {
		l.edit.refused = true
	}
}

// dropEdit forgets an edit that the store does not take, and reports whether there was one.
func (l *Lease) dropEdit() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	had := l.edit != nil
	l.edit = nil
	return had
}

// checkStored returns an error if s, a record after the release, lacks the data that was set.
func (l *Lease) checkStored(s *state) error {
	if l.o.deleteRecord || sameData(s, l.edited(s)) {
		return nil
	}
	return fmt.Errorf("release lock %q: it was freed, but the record does not have its data", l.name)
}

func sameData(a, b *state) bool {
	return bytes.Equal(a.data, b.data) && maps.Equal(a.attributes, b.attributes)
}

// The room that data must leave in a record, in bytes.
const (
	entryHeadroom = 256      // a holder with a session and a long owner
	maxHeadroom   = 16 << 10 // a holder and a full queue
)

// withHeadroom encodes next, which replaces before. Data that only just fits the store's
// limit would leave no room for a holder, and nobody could acquire the lock to shrink it.
// The limit is unknown, so a write that grows the data is padded with spaces: if the store
// accepts it, there is room. The padding grows with the data, so that small records stay small.
func withHeadroom(before, next *state) []byte {
	value := next.encode()
	if sameData(before, next) {
		return value
	}
	size := next.dataSize()
	if size <= before.dataSize() {
		return value
	}
	return append(value, bytes.Repeat([]byte{' '}, min(size, entryHeadroom+size/8, maxHeadroom))...)
}

// dataSize returns how many bytes data and attributes take in the record.
func (s *state) dataSize() int {
	return base64.StdEncoding.EncodedLen(len(s.data)) + len(appendAttributes(nil, s.attributes))
}
