package lookup

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestNewestSource(t *testing.T) {
	root, now := t.TempDir(), time.Now()
	for _, c := range []struct {
		file   string
		counts bool
	}{
		{"go.mod", true}, {"lock/a.go", true}, {"backends/nats/b.go", true}, {"lock/a_test.go", false},
		{"lock/testdata/c.go", false}, {"mylock/go.mod", false}, {"mylock/main.go", false}, {"adapter.py", false}, {".git/d.go", false},
	} {
		path := filepath.Join(root, c.file)
		now = now.Add(time.Hour)
		_ = os.MkdirAll(filepath.Dir(path), 0o755)
		if err := os.WriteFile(path, nil, 0o644); err != nil || os.Chtimes(path, now, now) != nil {
			t.Fatal(err)
		}
		if newest, _ := newestSource(root); (newest == path) != c.counts {
			t.Errorf("after a change of %s, the newest is %q", c.file, newest)
		}
	}
}
