package lock

import (
	"bytes"
	"maps"
	"slices"
)

// content is what holders store in a record. Every write preserves it.
type content struct {
	data       []byte
	attributes map[string]string
}

func (c content) equal(other content) bool {
	return bytes.Equal(c.data, other.data) && maps.Equal(c.attributes, other.attributes)
}

// size returns how many bytes c takes in a record.
func (c content) size() int { return len(state{content: c}.encode()) - len(state{}.encode()) }

// edit is a change of the content that is not known to be stored. Every write of the
// lease includes it until one is confirmed.
type edit struct {
	content
	setData, setAttributes bool
	refused                bool // by the store, at the last try; guarded by Lease.calls
}

// apply returns s with the edit, which may be nil.
func (e *edit) apply(s state) state {
	if e != nil && e.setData {
		s.data = e.data
	}
	if e != nil && e.setAttributes {
		s.attributes = e.attributes
	}
	return s
}

// SetData sets the data stored in the lock's record, which outlives the lease. Shared
// holders should not set it: the last write wins.
//
// SetData does not block. The data is stored with the next renewal or the release, and the
// first call starts a renewal, unless renewal is manual; see also WithData. If Renew or
// Release returns nil, it is stored. Their error matches ErrRefused if the data is too large.
// It must fit the store in base64, and leave room for holders and waiters: about an eighth
// of its size, at most 16 KiB.
func (l *Lease) SetData(data []byte) {
	l.updateEdit(func(e *edit) { e.data, e.setData = slices.Clone(data), true })
}

// SetAttributes sets the attributes of the lock. They are stored like the data of SetData.
// Names and values must be UTF-8: invalid bytes are stored as U+FFFD.
func (l *Lease) SetAttributes(attributes map[string]string) {
	l.updateEdit(func(e *edit) { e.attributes, e.setAttributes = maps.Clone(attributes), true })
}

// Data returns the data of the lock, as last seen by this lease or set with SetData.
func (l *Lease) Data() []byte { return slices.Clone(l.content().data) }

// Attributes returns the attributes of the lock, as last seen by this lease or set with
// SetAttributes.
func (l *Lease) Attributes() map[string]string { return maps.Clone(l.content().attributes) }

func (l *Lease) content() content {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.edit.apply(state{content: l.stored}).content
}

func (l *Lease) updateEdit(set func(*edit)) {
	l.mu.Lock()
	first := !l.edited
	l.edited = true
	e := &edit{} // a write in progress still uses the old one
	if old := l.edit; old != nil {
		e.content, e.setData, e.setAttributes = old.content, old.setData, old.setAttributes
	}
	set(e)
	l.edit = e
	l.mu.Unlock()
	if first && !l.o.manualRenewal && l.work.Err() == nil { // the record shows the last holder's content
		l.c.spawn(func() {
			if l.c.rt.Sleep(l.work, l.c.cfg.moment()) == nil && l.pendingEdit() != nil {
				_ = l.renewWithHooks(l.work, true) // on failure the heartbeat stores it
			}
		})
	}
}

func (l *Lease) pendingEdit() *edit {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.edit
}

// dropEdit discards e, unless it was replaced by a later edit.
func (l *Lease) dropEdit(e *edit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.edit == e {
		l.edit = nil
	}
}

// The room that content must leave in a record, in bytes.
const (
	entryHeadroom = 256      // one entry with a long owner
	maxHeadroom   = 16 << 10 // a holder and a full queue
)

// encodeWithHeadroom encodes next, which replaces before. Content that only just fits the
// store's limit would leave no room for a holder, and no client could acquire the lock to
// shrink it. The limit is unknown, so a write that grows the content is padded with spaces:
// if the store accepts it, there is room.
func encodeWithHeadroom(before, next state) []byte {
	value := next.encode()
	if next.equal(before.content) || next.size() <= before.size() {
		return value
	}
	size := next.size()
	return append(value, bytes.Repeat([]byte{' '}, min(size, entryHeadroom+size/8, maxHeadroom))...)
}
