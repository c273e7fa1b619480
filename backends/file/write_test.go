//go:build linux || darwin || freebsd

package file

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/lockproof/lockproof/lock"
)

func openTest(t testing.TB, dir string) *Store {
	t.Helper()
	s, err := Open(dir, Config{AllowUnsafe: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// Each step of each kind of write fails in turn. After a definite error, a second
// Store must see no change.
func TestWriteErrorsAreClassified(t *testing.T) {
	const eio, nospace, denied = syscall.EIO, syscall.ENOSPC, syscall.EACCES
	for _, c := range []struct {
		op      string
		at      step
		nth     int
		because syscall.Errno
		want    error // nil: indefinite
	}{
		{"create", stepCreate, 1, nospace, lock.ErrUnavailable},
		{"create", stepCreate, 1, denied, lock.ErrRefused},
		{"update", stepCreate, 1, syscall.EROFS, lock.ErrRefused},
		{"update", stepCreate, 1, syscall.EMFILE, lock.ErrUnavailable},
		{"update", stepWrite, 1, nospace, lock.ErrUnavailable},
		{"update", stepWrite, 1, syscall.EFBIG, lock.ErrRefused},
		{"update", stepSync, 1, eio, lock.ErrUnavailable},
		{"update", stepRename, 1, denied, lock.ErrRefused},
		{"update", stepRename, 1, eio, nil},
		{"create", stepRename, 1, nospace, nil},
		{"update", stepSyncDir, 1, eio, nil},
		{"update", stepSyncDir, 1, denied, nil},
		{"delete", stepSync, 1, nospace, lock.ErrUnavailable},
		{"delete", stepRename, 1, eio, lock.ErrUnavailable},
		{"delete", stepSyncDir, 1, eio, lock.ErrUnavailable},
		{"delete", stepUnlink, 1, denied, lock.ErrRefused},
		{"delete", stepUnlink, 1, eio, nil},
		{"delete", stepSyncDir, 2, eio, nil},
	} {
		t.Run(c.op+" "+string(c.at)+" "+c.because.Error(), func(t *testing.T) {
			dir, ctx := t.TempDir(), t.Context()
			s, other := openTest(t, dir), openTest(t, dir)
			before := lock.Record{}
			if c.op != "create" {
				revision, err := s.Put(ctx, "k", []byte("old"))
				if err != nil {
					t.Fatal(err)
				}
				before = lock.Record{Value: []byte("old"), Revision: revision}
			}
			left := c.nth
			s.hook = func(next step) error {
				if next == c.at {
					if left--; left == 0 {
						return c.because
					}
				}
				return nil
			}
			var err error
			if c.op == "delete" {
				err = s.Delete(ctx, "k", before.Revision)
			} else {
				_, err = s.CompareAndSwap(ctx, "k", before.Revision, []byte("new"))
			}
			s.hook = nil
			if err == nil || !errors.Is(err, c.because) {
				t.Fatal("want the injected error, got", err)
			}
			if lock.Definite(err) != (c.want != nil) || c.want != nil && !errors.Is(err, c.want) {
				t.Errorf("want %v, got %v", c.want, err)
			}
			after, readErr := other.read("k")
			if readErr != nil {
				t.Fatal(readErr)
			}
			if c.want != nil && (after.Revision != before.Revision || string(after.Value) != string(before.Value)) {
				t.Errorf("%v is definite, but the record is now %+v", err, after)
			}
			if temp, _ := filepath.Glob(filepath.Join(dir, tempPrefix+"*")); len(temp) != 0 {
				t.Errorf("%v was left behind", temp)
			}
			// The flock is free, and the next write gets a new revision.
			revision, err := other.CompareAndSwap(ctx, "k", after.Revision, []byte("next"))
			if err != nil || revision == before.Revision || revision == after.Revision {
				t.Errorf("next write: revision %q after %q, %v", revision, before.Revision, err)
			}
		})
	}
}

// The hook blocks the writer at a step while its context is canceled.
func TestCancelDuringWrite(t *testing.T) {
	for _, c := range []struct {
		at       step
		definite bool
	}{{stepWrite, true}, {stepSync, true}, {stepRename, false}, {stepSyncDir, false}} {
		t.Run(string(c.at), func(t *testing.T) {
			s := openTest(t, t.TempDir())
			revision, err := s.Put(t.Context(), "k", []byte("old"))
			if err != nil {
				t.Fatal(err)
			}
			reached, resume := make(chan struct{}), make(chan struct{})
			s.hook = func(next step) error {
				if next == c.at {
					close(reached)
					<-resume
				}
				return nil
			}
			why := errors.New("why")
			ctx, cancel := context.WithCancelCause(t.Context())
			done := make(chan error, 1)
			value := []byte("new")
			go func() {
				_, err := s.CompareAndSwap(ctx, "k", revision, value)
				done <- err
			}()
			<-reached
			cancel(why)
			err = <-done // while the step is still blocked
			if !errors.Is(err, why) || lock.Definite(err) != c.definite {
				t.Errorf("definite should be %v: %v", c.definite, err)
			}
			copy(value, "!!!") // the caller may reuse its buffer
			close(resume)
			s.sem <- struct{}{} // wait for the write to finish
			s.hook = nil
			<-s.sem
			record, err := s.Get(t.Context(), "k")
			if want := map[bool]string{true: "old", false: "new"}[c.definite]; err != nil || string(record.Value) != want {
				t.Errorf("the record is %q, want %q (%v)", record.Value, want, err)
			}
		})
	}
}

func TestWatcherOverflowWakesAll(t *testing.T) {
	s := openTest(t, t.TempDir())
	w := s.watch.join("x")
	defer s.watch.leave(w)
	s.watch.watcher.Errors <- errors.New("overflow")
	<-w.changed
	if !s.watch.watching() {
		t.Error("the watcher stopped")
	}
}

func TestNetworkFileSystemsAreRefused(t *testing.T) {
	err := Config{}.checkFileSystem(network, "NFS")
	if !errors.Is(err, lock.ErrUnsafe) || !strings.Contains(err.Error(), "NFS") {
		t.Error(err)
	}
	if err := (Config{AllowUnsafe: true}).checkFileSystem(network, "NFS"); err != nil {
		t.Error(err)
	}
}

func TestWatcherFallsBackToPolling(t *testing.T) {
	h := newHub(filepath.Join(t.TempDir(), "missing"), false)
	if h.watching() {
		t.Error("watching a missing directory")
	}
	if err := h.close(); err != nil {
		t.Error(err)
	}
}

func TestUnsafeFileSystemsAreDetected(t *testing.T) {
	dir, err := os.Open("/proc")
	if err != nil {
		t.Skip(err)
	}
	defer dir.Close()
	if kind, name, err := fileSystem(dir); err != nil || kind != local {
		t.Error(kind, name, err)
	}
	info, err := os.Stat("/dev/shm")
	if err != nil || !info.IsDir() {
		t.Skip("no /dev/shm here")
	}
	memory, err := os.MkdirTemp("/dev/shm", "lockproof")
	if err != nil {
		t.Skip(err)
	}
	defer os.RemoveAll(memory)
	shm, err := os.Open(memory)
	if err != nil {
		t.Fatal(err)
	}
	defer shm.Close()
	if kind, _, err := fileSystem(shm); err != nil || kind != volatile {
		t.Skip("/dev/shm is not a tmpfs here", err)
	}
	if _, err := Open(memory, Config{}); !errors.Is(err, lock.ErrUnsafe) || !strings.Contains(err.Error(), "AllowUnsafe") {
		t.Error("want ErrUnsafe that names the setting, got", err)
	}
}

func TestCancelWhileDiskHangs(t *testing.T) {
	s := openTest(t, t.TempDir())
	reached, resume := make(chan struct{}), make(chan struct{})
	defer close(resume)
	s.hook = func(step) error {
		reached <- struct{}{}
		<-resume
		return nil
	}
	wait := func(ctx context.Context, key string) (lock.Record, error) { return s.Wait(ctx, key, "") }
	scan := func(ctx context.Context, key string) (none lock.Record, err error) {
		_, err = s.Scan(ctx, key+"/")
		return none, err
	}
	list := func(ctx context.Context, key string) (none lock.Record, err error) {
		_, err = s.List(ctx, key)
		return none, err
	}
	for _, read := range []func(context.Context, string) (lock.Record, error){s.Get, wait, scan, list} {
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			<-reached
			cancel()
		}()
		if _, err := read(ctx, "k"); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want the context's error", err)
		}
	}
}
