//go:build linux || darwin || freebsd

package file

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/lockproof/lockproof/lock"
)

// checkIndex checks that Scan agrees with Get about the key "dir/k", and reports whether it exists.
func checkIndex(t *testing.T, s *Store) bool {
	t.Helper()
	record, err := s.Get(t.Context(), "dir/k")
	if err != nil && !errors.Is(err, lock.ErrNotFound) {
		t.Fatal(err)
	}
	records, err := s.Scan(t.Context(), "dir/")
	if err != nil || records["dir/k"].Revision != record.Revision {
		t.Errorf("Scan returned %v, %v, but Get returned %v", records, err, record)
	}
	return record.Revision != ""
}

// checkFiles checks that dir has the files of the key "dir/k" if it exists, and no others.
func checkFiles(t *testing.T, dir string, exists bool) {
	t.Helper()
	want := []string{floorName, lockName}
	if exists {
		want = append(want, "dir=2f.index", "dir=2fk.record")
	}
	entries, err := os.ReadDir(dir)
	var got []string
	for _, entry := range entries {
		got = append(got, entry.Name())
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got the files %q, %v; want %q", got, err, want)
	}
}

// A copy of the directory before a step is what a crash at that step would leave.
func TestIndexSurvivesCrashAtEachStep(t *testing.T) {
	dir := t.TempDir()
	s := openTest(t, dir)
	var steps []step
	s.hook = func(next step) error {
		steps = append(steps, next)
		crashed := t.TempDir()
		if err := os.CopyFS(crashed, os.DirFS(dir)); err != nil {
			return err
		}
		again, err := Open(crashed, Config{AllowUnsafe: true, NoWatch: true})
		if err != nil {
			return err
		}
		checkFiles(t, crashed, checkIndex(t, again))
		return again.Close()
	}
	revision, err := s.CompareAndSwap(t.Context(), "dir/k", "", nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Delete(t.Context(), "dir/k", revision); err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(steps, stepIndex) || !slices.Contains(steps, stepUnindex) {
		t.Errorf("the steps %v do not change the index", steps)
	}
	checkFiles(t, dir, false)
}

func TestScanAgreesWithGetDuringWrites(t *testing.T) {
	dir := t.TempDir()
	s, other := openTest(t, dir), openTest(t, dir)
	seen := make(map[bool]bool)
	s.hook = func(step) error {
		seen[checkIndex(t, other)] = true
		return nil
	}
	if _, err := s.Put(t.Context(), "dir/k", nil); err != nil {
		t.Fatal(err)
	}
	if err := s.Remove(t.Context(), "dir/k"); err != nil {
		t.Fatal(err)
	}
	if len(seen) != 2 {
		t.Errorf("the key's existence was always %v", seen)
	}
}

func TestFailedCreateLeavesNoIndex(t *testing.T) {
	for at, definite := range map[step]bool{stepIndex: true, stepSyncDir: true, stepRename: false} {
		t.Run(string(at), func(t *testing.T) {
			dir := t.TempDir()
			s := openTest(t, dir)
			s.hook = func(next step) error {
				if next == at {
					return syscall.EIO
				}
				return nil
			}
			if _, err := s.Put(t.Context(), "dir/k", nil); !errors.Is(err, syscall.EIO) || lock.Definite(err) != definite {
				t.Errorf("definite should be %v: %v", definite, err)
			}
			checkFiles(t, dir, false)
		})
	}
}

// The create fails after it has made its entry, and the process crashes before it removes that.
func TestOpenRepairsIndexAfterFailedCreate(t *testing.T) {
	dir, crashed := t.TempDir(), t.TempDir()
	s := openTest(t, dir)
	s.hook = func(next step) error {
		switch next {
		case stepRename:
			return syscall.EIO
		case stepUnindex:
			return os.CopyFS(crashed, os.DirFS(dir))
		}
		return nil
	}
	if _, err := s.Put(t.Context(), "dir/k", nil); !errors.Is(err, syscall.EIO) {
		t.Fatal(err)
	}
	if _, err := os.Stat(crashed + "/dir=2f.index"); err != nil {
		t.Fatal(err)
	}
	openTest(t, crashed)
	checkFiles(t, crashed, false)
}
