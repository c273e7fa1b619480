package reference

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// A forwarder passes every request on, including those of the optional interfaces. A wrapper embeds it.
type forwarder struct{ lock.Store }

func forward(store lock.Store) forwarder { return forwarder{store} }

func (f forwarder) Capabilities() lock.Capabilities { return lock.CapabilitiesOf(f.Store) }
func (f forwarder) CanScan() error                  { return lock.CanScan(f.Store) }

func (f forwarder) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	return subjects.Scan(ctx, f.Store, dir)
}

func (f forwarder) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	w, ok := f.Store.(lock.Watcher)
	if !ok {
		return lock.Record{}, fmt.Errorf("this store cannot watch: %w", lock.ErrRefused)
	}
	return w.Wait(ctx, key, after)
}

// swapFunc is Store.CompareAndSwap.
type swapFunc func(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error)

// swapStore is a store with another CompareAndSwap.
type swapStore struct {
	forwarder
	swap swapFunc
}

func (s swapStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	return s.swap(ctx, key, old, value)
}

// deleteStore is a store with another Delete.
type deleteStore struct {
	forwarder
	delete func(ctx context.Context, key string, old lock.Revision) error
}

func (s deleteStore) Delete(ctx context.Context, key string, old lock.Revision) error {
	return s.delete(ctx, key, old)
}

// scanStore is a store whose scans miss the keys for which hide returns true.
type scanStore struct {
	forwarder
	hide func(ctx context.Context, key string) bool
}

func (s scanStore) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	found, err := s.forwarder.Scan(ctx, dir)
	visible := map[string]lock.Record{}
	for key, stored := range found {
		if !s.hide(ctx, key) {
			visible[key] = stored
		}
	}
	return visible, err
}

// misreadStore passes each record that the store returns, other than in a scan, through misread.
type misreadStore struct {
	forwarder
	misread func(ctx context.Context, key string, stored lock.Record) lock.Record
}

func (s misreadStore) filter(ctx context.Context, key string, stored lock.Record) lock.Record {
	if stored.Revision == "" {
		return stored
	}
	return s.misread(ctx, key, stored)
}

func (s misreadStore) Get(ctx context.Context, key string) (lock.Record, error) {
	stored, err := s.forwarder.Get(ctx, key)
	return s.filter(ctx, key, stored), err
}

func (s misreadStore) Wait(ctx context.Context, key string, after lock.Revision) (lock.Record, error) {
	stored, err := s.forwarder.Wait(ctx, key, after)
	return s.filter(ctx, key, stored), err
}

func (s misreadStore) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	revision, err := s.forwarder.CompareAndSwap(ctx, key, old, value)
	if conflict, ok := errors.AsType[*lock.ConflictError](err); ok && conflict.Known {
		err = &lock.ConflictError{Current: s.filter(ctx, key, conflict.Current), Known: true}
	}
	return revision, err
}

// The directories of a lock's other keys; see docs/lock/protocol.md.
const (
	queuePrefix   = "lockproof-queue/"
	readersPrefix = "lockproof-readers/"
)

func isTicket(key string) bool    { return strings.HasPrefix(key, queuePrefix) }
func isReaderKey(key string) bool { return strings.HasPrefix(key, readersPrefix) }

// lockOf returns the name of the lock that key belongs to.
func lockOf(key string) string {
	if !lock.IsAuxiliary(key) {
		return key
	}
	name, _ := url.PathUnescape(strings.Split(key, "/")[1])
	return name
}

// A record is the value of a key. It is a map, so that it keeps the fields that no mutant knows.
type record map[string]any

// parse returns the record in value, which is empty if value is not one.
func parse(value []byte) record {
	r := record{}
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	_ = d.Decode(&r)
	return r
}

// edited returns value with the changes that edit makes.
func edited(value []byte, edit func(record)) []byte {
	r := parse(value)
	edit(r)
	value, _ = json.Marshal(r) // it has only what the decoder produces, and numbers
	return value
}

// holder returns nil if r has none.
func (r record) holder() record {
	h, _ := r["holder"].(map[string]any)
	return h
}

// heldByOther reports whether r has a holder with another owner.
func (r record) heldByOther(owner string) bool {
	return r.holder() != nil && r.holder()["owner"] != owner
}

// number returns a numeric field, or 0.
func (r record) number(field string) int64 {
	text, _ := r[field].(json.Number)
	n, _ := text.Int64()
	return n
}

// rename gives a field another name, if r has it.
func (r record) rename(from, to string) {
	if value, ok := r[from]; ok {
		delete(r, from)
		r[to] = value
	}
}
