package safefile_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/lockproof/lockproof/internal/safefile"
)

func TestUpdateConcurrent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "count")
	const writers, changes = 8, 10
	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			for range changes {
				err := safefile.Update(path, func(old []byte) ([]byte, error) {
					n, _ := strconv.Atoi(string(old)) // no file yet: 0
					return []byte(strconv.Itoa(n + 1)), nil
				})
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	if got, err := os.ReadFile(path); err != nil || string(got) != strconv.Itoa(writers*changes) {
		t.Errorf("%d changes were made, and %s are left; %v", writers*changes, got, err)
	}
	left, err := os.ReadDir(filepath.Dir(path))
	if err != nil || len(left) != 2 {
		t.Errorf("beside the file and its lock there are others: %v %v", left, err)
	}
}

func TestUpdateErrorKeepsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state")
	if err := os.WriteFile(path, []byte("as it was"), 0o600); err != nil {
		t.Fatal(err)
	}
	refused := errors.New("refused")
	err := safefile.Update(path, func([]byte) ([]byte, error) { return []byte("new"), refused })
	if !errors.Is(err, refused) {
		t.Error(err)
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != "as it was" {
		t.Errorf("it holds %q, %v", got, err)
	}
}

func TestUpdateRejectsDirectory(t *testing.T) {
	err := safefile.Update(t.TempDir(), func(old []byte) ([]byte, error) { return old, nil })
	if err == nil {
		t.Error("Update accepted a directory")
	}
}
