package lock

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// content is what writers store in a lock's record. It outlives their leases.
type content struct {
	data       []byte
	attributes map[string]string
	edition    uint64 // the number of calls of SetData and SetAttributes on the lease
}

func contentOf(r *record) content { return content{data: r.Data, attributes: r.Attributes} }

// The room that content must leave in a record, in bytes.
const (
	minHeadroom = 256      // a holder with a long owner
	maxHeadroom = 16 << 10 // hundreds of readers
)

// store puts c into r.
//
// Content that only just fits the store's limit would leave no room for the next holder, and then
// nobody could acquire the lock to shrink it. The limit is unknown, so a write that grows the content
// is padded with spaces. If the store accepts it, there is room.
func (c content) store(r *record) {
	r.edition = c.edition
	if bytes.Equal(c.data, r.Data) && maps.Equal(c.attributes, r.Attributes) {
		return
	}
	before := len(r.encode())
	r.Data = c.data
	r.Attributes = c.attributes
	if size := len(r.encode()); size > before {
		r.padding = min(minHeadroom+size/8, maxHeadroom)
	}
}

// SetData sets the data stored in the lock's record, which outlives the lease. It does not block:
// the next renewal or the release stores the data. See also WithData.
//
// If Renew or Release returns nil, the data is stored. Their error matches ErrRefused if the lease is
// shared, or if the data is too large. It must fit the store in base64, and leave room for holders:
// about an eighth of its size, at most 16 KiB.
func (l *Lease) SetData(data []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.content.data = slices.Clone(data)
	l.content.edition++
}

// SetAttributes sets the attributes of the lock. They are stored like the data of SetData.
// Names and values must be UTF-8: invalid bytes are stored as U+FFFD.
func (l *Lease) SetAttributes(attributes map[string]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.content.attributes = maps.Clone(attributes)
	l.content.edition++
}

// Data returns the data of the lock, as of the grant or the last SetData.
func (l *Lease) Data() []byte {
	return slices.Clone(l.currentContent().data)
}

// Attributes returns the attributes of the lock, as of the grant or the last SetAttributes.
func (l *Lease) Attributes() map[string]string {
	return maps.Clone(l.currentContent().attributes)
}

func (l *Lease) currentContent() content {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.content
}

// withContent calls write, which renews or releases the lease, with an edit that stores its content.
// If the store refuses that, it calls write again without, so that bad data does not cost the lease.
// dataErr then says that the content was not stored.
func (l *Lease) withContent(ctx context.Context, write func(edit func(*record)) error) (err, dataErr error) {
	if l.currentContent().edition == 0 {
		return write(noEdit), nil
	}
	if l.o.mode == Shared {
		return write(noEdit), fmt.Errorf("%w: a reader cannot store data", ErrRefused)
	}
	err = write(func(r *record) { l.currentContent().store(r) })
	if isFreed(err) || errors.Is(err, ErrReleased) || ctx.Err() != nil {
		return err, nil
	}
	dataErr = fmt.Errorf("its data was not stored: %w", err)
	if err = write(noEdit); errors.Is(err, ErrLost) {
		return err, dataErr
	}
	return indefinite(err), dataErr
}
