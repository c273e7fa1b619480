package linearizability

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

// FuzzRead: whatever the bytes, Read returns, what it accepts it writes and reads
// again to the same, and the checkers take it.
func FuzzRead(f *testing.F) {
	files, err := filepath.Glob("testdata/*.jsonl")
	if err != nil || len(files) == 0 {
		f.Fatal("no seeds", err)
	}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Add([]byte(`{"schema":"lockproof.history/v1"}` + "\n"))
	f.Add([]byte(`{"schema":"lockproof.history/v1","ttl":"1h2m3.000000004s","faulty":[{"client":3,"from":"1ns","to":"2ns"}]}` + "\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, h, err := history.Read(bytes.NewReader(b))
		if err != nil {
			return
		}
		reacquired := historytest.Encode(p, h)
		p2, h2, err := history.Read(strings.NewReader(reacquired))
		if err != nil {
			t.Fatalf("what was read cannot be read again: %v\n%s", err, reacquired)
		}
		if diff := cmp.Diff(p, p2); diff != "" {
			t.Fatal(diff)
		}
		if diff := cmp.Diff(h, h2); diff != "" {
			t.Fatal(diff)
		}
		if len(h) <= 64 {
			judge(t, p, h)
		}
	})
}
