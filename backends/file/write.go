package file

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/lock"
)

// step is one step of a call, for Store.hook.
type step string

const (
	stepRead    step = "read"     // a record
	stepCreate  step = "create"   // the temporary file
	stepWrite   step = "write"    // to the temporary file
	stepSync    step = "sync"     // the temporary file
	stepRename  step = "rename"   // to the name of a record or of the floor
	stepUnlink  step = "unlink"   // a record
	stepIndex   step = "index"    // a new record
	stepUnindex step = "unindex"  // a record that does not exist
	stepSyncDir step = "sync-dir" // after a rename or an unlink
)

func (s *Store) at(next step) error {
	if s.hook == nil {
		return nil
	}
	return s.hook(next)
}

// Phases of a write. The writer, about to rename, races with the caller, whose
// context is done, to leave the undecided phase.
const (
	undecided int32 = iota
	committing
	abandoned
)

var errAbandoned = errors.New("abandoned")

// transact runs change under the flock. change must call commit just before its
// first visible step, and stop if commit fails.
//
// change runs in a goroutine because a file call cannot be interrupted. If ctx is done,
// transact returns while the goroutine finishes and releases the flock. Close waits
// for it.
func (s *Store) transact(ctx context.Context, key string, change func(commit func() error) (lock.Revision, error)) (lock.Revision, error) {
	if err := s.beginCall(ctx, key); err != nil {
		return "", err
	}
	type result struct {
		revision lock.Revision
		err      error
	}
	var phase atomic.Int32
	done := make(chan result, 1)
	go func() {
		defer s.running.Done()
		if err := s.acquire(ctx); err != nil {
			done <- result{err: err}
			return
		}
		revision, err := change(func() error {
			if !phase.CompareAndSwap(undecided, committing) {
				return errAbandoned
			}
			return nil
		})
		done <- result{revision, cmp.Or(err, s.release())}
	}()
	select {
	case o := <-done:
		return o.revision, o.err
	case <-ctx.Done():
	}
	if phase.CompareAndSwap(undecided, abandoned) {
		return "", outcome.CheckContext(ctx)
	}
	select {
	case o := <-done:
		return o.revision, o.err
	default:
		return "", fmt.Errorf("the write is still in progress and may be applied: %w", lock.CauseOf(ctx))
	}
}

// readUntil is like read, but returns when ctx is done, even if the disk hangs. The
// caller must have called begin.
func (s *Store) readUntil(ctx context.Context, key string) (lock.Record, error) {
	return untilDone(ctx, s, func() (lock.Record, error) { return s.read(key) })
}

// untilDone returns the result of read, or a definite error as soon as ctx is done. Close
// waits for read. The caller must have called s.begin.
func untilDone[T any](ctx context.Context, s *Store, read func() (T, error)) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	s.running.Go(func() {
		var err error
		result, err = read()
		done <- err
	})
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, outcome.CheckContext(ctx)
	}
}

// next returns the revision that follows current, or that of a new record.
func (s *Store) next(current lock.Revision) (lock.Revision, error) {
	var last uint64
	var err error
	if current == "" {
		last, err = s.readFloor()
	} else {
		last, err = version.ParseNumber[uint64](current)
	}
	if err != nil {
		return "", err
	}
	if last == math.MaxUint64 {
		return "", fmt.Errorf("%w: there are no revisions left", lock.ErrRefused)
	}
	return version.Number(last + 1), nil
}

// raiseFloor ensures that records created from now on have revisions above deleted.
func (s *Store) raiseFloor(deleted lock.Revision) error {
	atLeast, err := version.ParseNumber[uint64](deleted)
	if err != nil {
		return err
	}
	floor, err := s.readFloor()
	if err != nil || floor >= atLeast {
		return err
	}
	if err := s.replace(floorName, encodeFloor(atLeast), func() error { return nil }); err != nil {
		// The record is untouched, whether or not the floor was raised.
		return notApplied(err)
	}
	return nil
}

func (s *Store) readFloor() (uint64, error) {
	data, err := s.readFile(floorName)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("%w: %s is missing, so revisions could repeat; restore it, or stop all users of the directory and empty it", lock.ErrRefused, s.join(floorName))
	}
	if err != nil {
		return 0, notApplied(err)
	}
	floor, err := decodeFloor(data)
	if err != nil {
		return 0, fmt.Errorf("%w: %s is corrupt: %w; restore it, or stop all users of the directory and empty it",
			lock.ErrRefused, s.join(floorName), err)
	}
	return floor, nil
}

// read returns the current record of key; its Revision is empty if there is
// none. Errors are definite.
func (s *Store) read(key string) (lock.Record, error) {
	if err := s.checkDir(); err != nil {
		return lock.Record{}, err
	}
	if err := s.at(stepRead); err != nil {
		return lock.Record{}, notApplied(err)
	}
	name := fileName(key)
	data, err := s.readFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return lock.Record{}, nil
	}
	if err != nil {
		return lock.Record{}, notApplied(err)
	}
	found, record, err := decodeRecord(data)
	if err == nil && found != key {
		err = fmt.Errorf("it holds the key %.200q", found)
	}
	if err != nil {
		return lock.Record{}, fmt.Errorf("%w: %s cannot be used: %w; if no client holds this lock, move the file away",
			lock.ErrRefused, s.join(name), err)
	}
	return record, nil
}

// readFile reads a file of at most maxFile bytes.
func (s *Store) readFile(name string) ([]byte, error) {
	f, err := s.root.OpenFile(name, os.O_RDONLY|openFlags, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%w: %s is not a regular file; move it away", lock.ErrRefused, s.join(name))
	}
	if info.Size() > maxFile {
		return nil, fmt.Errorf("%w: %s has %d bytes, more than any file of this store; move it away", lock.ErrRefused, s.join(name), info.Size())
	}
	data := make([]byte, info.Size())
	if _, err := io.ReadFull(f, data); err != nil {
		return nil, err
	}
	return data, nil
}

// replace atomically replaces the contents of a file. Errors before the rename are
// definite; later ones are indefinite.
func (s *Store) replace(name string, data []byte, commit func() error) (err error) {
	temp := tempPrefix + rand.Text()
	defer func() {
		if err != nil {
			_ = s.root.Remove(temp) // otherwise the next Open removes it
		}
	}()
	if err := s.writeTemp(temp, data); err != nil {
		return notApplied(err)
	}
	return s.publish(commit, stepRename, func() error { return s.root.Rename(temp, name) })
}

// writeTemp writes and syncs a temporary file.
func (s *Store) writeTemp(temp string, data []byte) error {
	if err := s.at(stepCreate); err != nil {
		return err
	}
	f, err := s.root.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	if err = s.at(stepWrite); err == nil {
		_, err = f.Write(data)
	}
	if err == nil {
		err = s.at(stepSync)
	}
	if err == nil {
		err = f.Sync()
	}
	return cmp.Or(err, f.Close())
}

// publish makes the visible step of a write, and syncs the directory. An error is definite only if that
// step has not begun.
func (s *Store) publish(commit func() error, visible step, change func() error) error {
	err := commit()
	if err == nil {
		err = s.at(visible)
	}
	if err == nil {
		err = change()
	}
	switch {
	case err == nil:
		return s.syncDir()
	case errors.Is(err, errAbandoned) || rejected(err):
		return notApplied(err)
	}
	return err
}

func (s *Store) syncDir() error {
	if err := s.at(stepSyncDir); err != nil {
		return err
	}
	return s.dir.Sync()
}

// notApplied classifies an error that occurred before anything changed. The result
// is definite.
func notApplied(err error) error {
	switch {
	case errors.Is(err, lock.ErrRefused) || errors.Is(err, lock.ErrUnavailable):
		return err
	case errors.Is(err, fs.ErrPermission), errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrClosed),
		errors.Is(err, syscall.EROFS), errors.Is(err, syscall.EFBIG), errors.Is(err, syscall.ENAMETOOLONG),
		errors.Is(err, syscall.ELOOP), errors.Is(err, syscall.ENOTDIR), errors.Is(err, syscall.EISDIR):
		return fmt.Errorf("%w: %w", lock.ErrRefused, err)
	}
	return fmt.Errorf("%w: %w", lock.ErrUnavailable, err)
}

// rejected reports whether the kernel rejected a rename or unlink before starting
// it. Other errors, such as EIO, may occur partway through.
func rejected(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EROFS) ||
		errors.Is(err, syscall.EISDIR) || errors.Is(err, syscall.ENOTDIR)
}

// join returns the path of a file, for error messages.
func (s *Store) join(name string) string { return filepath.Join(s.path, name) }
