package lock

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
)

// edit is a pending change to the parts of the record other than the lease. Every
// write of the lease includes it until one is confirmed.
type edit struct {
	data          []byte
	attributes    map[string]string
	setData       bool
	setAttributes bool
	evictOwner    string // the owner whose queue entries to remove (NameSuccessor), or empty
	since         uint64 // sequence number of the first write that includes it
	// refused is set if the store refused the edit. Background renewals then omit it,
	// or none would succeed; Renew and Release retry it.
	refused bool
}

// apply returns s with the edit applied.
func (e *edit) apply(s *state) *state {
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
	if e.evictOwner != "" {
		next.queue = slices.DeleteFunc(slices.Clone(s.queue), func(w waiter) bool { return w.owner == e.evictOwner })
	}
	return &next
}

// SetData sets the data stored in the lock's record (Info.Data). Data outlives the
// lease. Shared holders should not set it: the last write wins.
//
// SetData sends no request. The data is stored with the next renewal or the release,
// whichever comes first; with Config.Sessions, background renewals do not store it.
// To store it now, call Renew, which returns an error that matches ErrRefused if the
// data is too large for the store. The lease then continues without it, and the
// release tries once more: if Release returns nil, the data is stored.
//
// The data is stored in base64, and is refused unless it leaves room in the record for
// holders and waiters: about an eighth of its size, at most 16 KiB.
func (l *Lease) SetData(data []byte) {
	l.updateEdit(func(e *edit) { e.data, e.setData = slices.Clone(data), true })
}

// SetAttributes sets the attributes of the lock. They are stored like the data of SetData.
func (l *Lease) SetAttributes(attributes map[string]string) {
	l.updateEdit(func(e *edit) { e.attributes, e.setAttributes = maps.Clone(attributes), true })
}

func (l *Lease) updateEdit(set func(*edit)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := edit{}
	if l.edit != nil {
		e = *l.edit
	}
	set(&e)
	e.since, e.refused = l.lastSeq+1, false
	l.edit = &e
}

// Data returns the data of the lock, as last seen by this lease or set with SetData.
func (l *Lease) Data() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.edit.apply(l.v.state).data)
}

// Attributes returns the attributes of the lock, as last seen by this lease or set with
// SetAttributes.
func (l *Lease) Attributes() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.edit.apply(l.v.state).attributes)
}

// withEdit returns s with the pending edit applied, unless the store refused it.
func (l *Lease) withEdit(s *state) *state {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.edit != nil && l.edit.refused {
		return s
	}
	return l.edit.apply(s)
}

// retryEdit makes the next write include an edit that the store refused.
func (l *Lease) retryEdit() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.edit != nil && l.edit.refused {
		l.edit.since, l.edit.refused = l.lastSeq+1, false
	}
}

// editRefused reports whether there is an edit that background renewals omit.
func (l *Lease) editRefused() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.edit != nil && l.edit.refused
}

// refuseEdit records that the store refused write seq, unless the edit changed after
// that write.
func (l *Lease) refuseEdit(seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.edit != nil && l.edit.since <= seq {
		l.edit.refused = true
	}
}

// dropEdit discards the pending edit and reports whether there was one.
func (l *Lease) dropEdit() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	had := l.edit != nil
	l.edit = nil
	return had
}

// checkStored returns an error if s, a record after the release, lacks the data that was set.
func (l *Lease) checkStored(s *state) error {
	if l.o.deleteRecord || sameData(s, l.withEdit(s)) {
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

// withHeadroom encodes next, which replaces before. Data that only just fits the
// store's limit would leave no room for a holder, and no client could acquire the
// lock to shrink it. The limit is unknown, so a write that grows the data is padded
// with spaces: if the store accepts it, there is room. The padding grows with the
// data, so that small records stay small.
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
