package outcome

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/lock"
)

// Place says where a store keeps its records, as in `postgres: table "locks"`. Its methods
// return the results of the store's methods, with the place, operation and key in each error.
type Place string

// Wrap returns the error of an operation on key, or nil if err is nil.
func (p Place) Wrap(op, key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %s of key %.200q: %w", p, op, key, err)
}

// Read returns the result of Get or Wait. A record without a revision is lock.ErrNotFound.
func (p Place) Read(op, key string, record lock.Record, err error) (lock.Record, error) {
	if err != nil || record.Revision == "" {
		return lock.Record{}, p.Wrap(op, key, cmp.Or(err, lock.ErrNotFound))
	}
	return record, nil
}

// Written returns the result of a write.
func (p Place) Written(op, key string, revision lock.Revision, err error) (lock.Revision, error) {
	if err != nil {
		return "", p.Wrap(op, key, err)
	}
	return revision, nil
}

// Deleted returns the result of Delete. A conflict with a record that does not exist is lock.ErrNotFound.
func (p Place) Deleted(key string, err error) error {
	if conflict, ok := errors.AsType[*lock.ConflictError](err); ok && conflict.Known && conflict.Current.Revision == "" {
		err = lock.ErrNotFound
	}
	return p.Wrap("delete", key, err)
}

// Scanned returns the result of Scan.
func (p Place) Scanned(dir string, records map[string]lock.Record, err error) (map[string]lock.Record, error) {
	if err != nil {
		return nil, fmt.Errorf("%s: scan of %.200q: %w", p, dir, err)
	}
	return records, nil
}

// DirOf returns the directory of key, as [lock.Scanner] defines it, or "" if it is in none.
func DirOf(key string) string { return key[:strings.LastIndexByte(key, '/')+1] }

// DirEnd returns the least string that is greater than all keys in dir and its subdirectories.
// dir must end in a slash.
func DirEnd(dir string) string { return dir[:len(dir)-1] + string('/'+1) }

// CheckDir refuses a directory that does not end in a slash, or has more than limit bytes.
func CheckDir(dir string, limit int) error {
	if !strings.HasSuffix(dir, "/") {
		return fmt.Errorf("%w: a directory must end in a slash", lock.ErrRefused)
	}
	return CheckSize("the directory", len(dir), limit)
}

// CheckKey refuses a key that is empty, or has more than limit bytes.
func CheckKey(key string, limit int) error {
	if key == "" {
		return fmt.Errorf("%w: the key is empty", lock.ErrRefused)
	}
	return CheckSize("the key", len(key), limit)
}

// CheckSize refuses what has more than limit bytes.
func CheckSize(what string, size, limit int) error {
	if size > limit {
		return fmt.Errorf("%w: %s has %d bytes, more than %d", lock.ErrRefused, what, size, limit)
	}
	return nil
}

// UntilDone returns the result of request, or ctx.Err() as soon as ctx is done. It is for a client
// library that may ignore its context. Its goroutine exits when request returns.
func UntilDone[T any](ctx context.Context, request func() (T, error)) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = request()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}
