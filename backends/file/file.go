// Package file implements a [lock.Store] in a local directory. It needs no server and coordinates
// the processes of one host. Begin with [Open] and [Store.CompareAndSwap].
//
// # Guarantees
//
// The store passes package backendtest with every capability: conflicts carry the
// current record, revisions are ordered, and Wait uses kernel notifications
// (inotify, kqueue) where they are available, which Capabilities reports.
//
// Each key is one file, which a write replaces atomically:
//
//	flock --- read, compare --- temporary file, fsync --- rename --- fsync of the directory --- unlock
//	          \___ nothing has happened yet: errors are definite ___/ \__ errors are indefinite __/
//
// A crash or power failure at any point leaves either the old version or the new
// one, and an acknowledged write is durable if the disk honors fsync. The kernel
// releases the flock of a process that dies. Two Stores exclude each other whether
// or not they are in the same process. Get takes no lock, because rename is atomic.
//
// Revisions never repeat, even across deletes and restarts. An update increments
// the record's revision, a create starts above the store's revision floor, and a
// delete first raises the floor durably to the deleted revision.
//
// Scan uses an index. Each directory of keys has a subdirectory, with an empty file for
// each of its records. That entry is durable before the record appears, and is removed
// after it. The subdirectory is removed with its last entry.
//
// # Caveats
//
// Unless AllowUnsafe is set, Open refuses network and FUSE file systems, whose flock,
// rename and fsync cannot be trusted, and in-memory ones, which lose fencing tokens on
// reboot. It cannot detect what underlies a container or overlay file system. In
// production, use a directory on a persistent volume that no cleaner such as
// systemd-tmpfiles visits.
//
// Get may return a write that is not durable yet. A power failure at that moment
// may lose the write, but also stops every process that saw it.
//
// The flock is not fair, and all keys of a directory share it. Writes are
// serialized, at two fsyncs each, up to three for a delete and four for creating a key
// with a slash. A process that is paused during a write blocks the others until it
// resumes or dies.
//
// Anyone with write access to the directory can break the lock. The files have mode
// 0600, so all processes must run as the same user. Restoring a backup while the
// store is in use brings back old revisions.
//
// # Limits
//
// A key may have up to 4096 bytes and a value up to 1 MiB. Larger ones fail with
// [lock.ErrRefused].
//
// # Failure model
//
// Every error before the rename is definite: [lock.ErrRefused] if a retry will not
// help (no permission, a read-only file system, a file that is not a record), and
// [lock.ErrUnavailable] otherwise. A full disk is unavailable for both writes and
// deletes. From the rename on, errors are indefinite. So is a cancellation at that
// point: the call returns immediately, the write continues, and Close waits for it.
// A record that is corrupt, foreign or in a newer format is never overwritten; the
// error names the file and the fix.
//
// # Platforms
//
// Linux is tested. macOS and FreeBSD use the same system calls and compile, but
// have not been run. (On macOS, Go's fsync is F_FULLFSYNC; a file system counts as
// a network one unless it is mounted as local.) On other systems Open fails:
// Windows can neither sync a directory nor replace a file that is open for reading.
package file

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

var (
	_ lock.Store   = (*Store)(nil)
	_ lock.Watcher = (*Store)(nil)
	_ lock.Capable = (*Store)(nil)
	_ lock.Lister  = (*Store)(nil)
	_ lock.Scanner = (*Store)(nil)
)

const (
	maxKey   = 4096
	maxValue = 1 << 20
)

// Config configures a Store. The zero value is valid.
type Config struct {
	// PollEvery is the polling interval of Wait when kernel notifications are
	// unavailable. The default is 20 ms.
	PollEvery time.Duration
	// NoWatch makes Wait poll even if kernel notifications are available. It saves an
	// inotify instance, of which Linux allows 128 per user by default.
	NoWatch bool
	// AllowUnsafe accepts a directory on an in-memory file system (tmpfs), where a reboot
	// resets the fencing tokens, or on a network or FUSE file system, where none of this
	// package's guarantees hold, even on a single host.
	AllowUnsafe bool
	// Logger receives the risks that AllowUnsafe accepts. The default is [slog.Default].
	Logger *slog.Logger
	// Existing makes Open refuse a directory that is not a store yet, and leave it unchanged.
	Existing bool
}

// Store keeps one file per key in a directory. It is safe for concurrent use.
// Create one with [Open], and close it when done.
type Store struct {
	place  outcome.Place
	path   string
	config Config
	root   *os.Root
	dir    *os.File    // open for fsync
	dirID  os.FileInfo // to detect replacement of the directory
	lock   *os.File    // the lock file
	lockID os.FileInfo // to detect replacement of the lock file
	sem    chan struct{}
	watch  *hub

	mu      sync.Mutex
	closed  bool
	closing chan struct{}  // closed by Close
	running sync.WaitGroup // calls in progress, including writes whose caller has returned

	// hook, if not nil, is called before each step of a write. Tests use it to inject
	// errors and crashes.
	hook func(step) error
}

// Capabilities declares ConflictReturnsCurrent and RevisionOrder, and Watch if
// kernel notifications are available.
func (s *Store) Capabilities() lock.Capabilities {
	return lock.Capabilities{Watch: s.watch.watching(), ConflictReturnsCurrent: true, RevisionOrder: true}
}

// Close ends all waits and blocks until they and all writes have finished,
// including canceled writes that are still in progress. Later calls fail with
// [lock.ErrRefused]. Close is idempotent.
func (s *Store) Close() error {
	s.mu.Lock()
	first := !s.closed
	if first {
		s.closed = true
		close(s.closing)
	}
	s.mu.Unlock()
	s.running.Wait()
	if !first {
		return nil
	}
	return s.closeFiles()
}

func (s *Store) closeFiles() error {
	var errs []error
	if s.watch != nil {
		errs = append(errs, s.watch.close())
	}
	if s.lock != nil {
		errs = append(errs, s.lock.Close())
	}
	if err := errors.Join(append(errs, s.dir.Close(), s.root.Close())...); err != nil {
		return fmt.Errorf("file: %s: close: %w", s.path, err)
	}
	return nil
}

// Get returns the current version of key, or [lock.ErrNotFound]. It reads one file
// and takes no lock.
func (s *Store) Get(ctx context.Context, key string) (lock.Record, error) {
	record, err := s.get(ctx, key)
	return s.place.Read("get", key, record, err)
}

func (s *Store) get(ctx context.Context, key string) (lock.Record, error) {
	if err := s.beginCall(ctx, key); err != nil {
		return lock.Record{}, err
	}
	defer s.running.Done()
	return s.readUntil(ctx, key)
}

// CompareAndSwap writes value if key's current revision is old; "" means that
// the key must not exist. A conflict is a *lock.ConflictError that carries the
// current record.
func (s *Store) CompareAndSwap(ctx context.Context, key string, old lock.Revision, value []byte) (lock.Revision, error) {
	revision, err := s.write(ctx, key, &old, value)
	return s.place.Written("write", key, revision, err)
}

// Put writes value unconditionally, unless the existing file is not a valid record.
// Models of published locks use it; the reference lock does not.
func (s *Store) Put(ctx context.Context, key string, value []byte) (lock.Revision, error) {
	revision, err := s.write(ctx, key, nil, value)
	return s.place.Written("put", key, revision, err)
}

// Delete removes key if its current revision is old, which must not be empty.
func (s *Store) Delete(ctx context.Context, key string, old lock.Revision) error {
	if old == "" {
		return s.place.Wrap("delete", key, fmt.Errorf("%w: delete needs a revision", lock.ErrRefused))
	}
	return s.place.Deleted(key, s.remove(ctx, key, &old))
}

// Remove deletes key unconditionally, unless its file is not a valid record. A
// missing key is not an error. Models of published locks use it; the reference lock
// does not.
func (s *Store) Remove(ctx context.Context, key string) error {
	return s.place.Wrap("remove", key, s.remove(ctx, key, nil))
}

// compare returns the current revision of key. Unless old is nil, any other revision than *old is a conflict.
func (s *Store) compare(key string, old *lock.Revision) (lock.Revision, error) {
	current, err := s.read(key)
	if err == nil && old != nil && current.Revision != *old {
		return "", &lock.ConflictError{Current: current, Known: true}
	}
	return current.Revision, err
}

// write replaces the record of key if compare allows it.
func (s *Store) write(ctx context.Context, key string, old *lock.Revision, value []byte) (lock.Revision, error) {
	if err := outcome.CheckSize("the value", len(value), maxValue); err != nil {
		return "", err
	}
	value = bytes.Clone(value) // the write may outlive the call
	return s.transact(ctx, key, func(commit func() error) (lock.Revision, error) {
		current, err := s.compare(key, old)
		if err != nil {
			return "", err
		}
		revision, err := s.next(current)
		if err != nil {
			return "", err
		}
		data := encodeRecord(key, lock.Record{Value: value, Revision: revision})
		if current == "" && outcome.DirOf(key) != "" {
			return revision, s.createIndexed(key, data, commit)
		}
		return revision, s.replace(fileName(key), data, commit)
	})
}

// remove deletes the record of key, if there is one and compare allows it.
func (s *Store) remove(ctx context.Context, key string, old *lock.Revision) error {
	_, err := s.transact(ctx, key, func(commit func() error) (lock.Revision, error) {
		current, err := s.compare(key, old)
		if err != nil || current == "" {
			return "", err
		}
		if err := s.raiseFloor(current); err != nil {
			return "", err
		}
		if outcome.DirOf(key) != "" {
			return "", s.removeIndexed(key, commit)
		}
		return "", s.publish(commit, stepUnlink, func() error { return s.root.Remove(fileName(key)) })
	})
	return err
}

// begin registers a call, or fails if the store is closed. On success the caller
// must call s.running.Done.
func (s *Store) begin() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errClosed
	}
	s.running.Add(1)
	return nil
}

var errClosed = fmt.Errorf("%w: the store was closed", lock.ErrRefused)

// beginCall is like begin, but first rejects an invalid key or a done context with a definite error.
func (s *Store) beginCall(ctx context.Context, key string) error {
	if err := cmp.Or(outcome.CheckKey(key, maxKey), outcome.CheckContext(ctx)); err != nil {
		return err
	}
	return s.begin()
}
