package linearizability

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// FuzzRead checks that history.Read never panics, that what it accepts survives a round trip, and
// that the checkers can process it.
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
	f.Add([]byte(`{"schema":"lockproof.history/v2"}` + "\n"))
	f.Add([]byte(`{"schema":"lockproof.history/v2","ttl":"1h2m3.000000004s","paused":[{"client":3,"from":"1ns","to":"2ns"}]}` + "\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, h, err := history.Read(bytes.NewReader(b))
		if err != nil {
			return
		}
		encoded := historytest.Encode(p, h)
		p2, h2, err := history.Read(strings.NewReader(encoded))
		if err != nil {
			t.Fatalf("round trip failed: %v\n%s", err, encoded)
		}
		if diff := cmp.Diff(p, p2); diff != "" {
			t.Fatal(diff)
		}
		if diff := cmp.Diff(h, h2); diff != "" {
			t.Fatal(diff)
		}
		if len(h) <= 64 {
			checkAndCover(t, p, h)
		}
	})
}

// checkAndCover runs every entry point that takes a history.
func checkAndCover(t *testing.T, p history.Params, h history.Events) {
	t.Helper()
	v := Check(context.Background(), p, h)
	if properties, _ := rulesFor(&p, h); len(v.Properties) != len(properties) && p.Kind != history.KindTasks {
		t.Fatalf("%d properties", len(v.Properties))
	}
	for _, property := range v.Properties {
		if property.Verdict == verdict.Violation {
			checkCounterexample(t, property.Name, property, h)
		}
	}
	if err := Validate(p, h); (err == nil) != (v.Malformed == "") {
		t.Fatalf("Validate returns %v, but Check says %q", err, v.Malformed)
	}
	CoverageOf(p, h)
}

func TestGeneratedHistoriesRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p, h := genHistory(t, rapid.IntRange(1, 40).Draw(t, "events"))
		for i := range h {
			h[i].Detail = rapid.String().Draw(t, "detail")
			if h[i].Op != history.OpCrash {
				h[i].Lock = strings.ReplaceAll(rapid.StringN(1, 5, 20).Draw(t, "lock"), "\ufffd", "?")
			}
		}
		p.Paused = []history.Interval{{Client: 1, From: 1, To: 1234567890123}}
		p.MaxClockDriftPPM = rapid.Int64Range(0, 999_999).Draw(t, "drift")
		p.Kind = history.KindRandom
		gotP, gotH, err := history.Read(bytes.NewReader([]byte(historytest.Encode(p, h))))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(p, gotP); diff != "" {
			t.Fatal(diff)
		}
		if diff := cmp.Diff(h, gotH); diff != "" {
			t.Fatal(diff)
		}
	})
}
