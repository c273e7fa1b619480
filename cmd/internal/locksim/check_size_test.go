package locksim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/report"
)

// A recording builds a long history, with an event every 100 µs.
type recording struct {
	events history.Events
	grants int64
}

func (r *recording) add(e history.Event, phases ...history.Phase) {
	for _, e.Phase = range phases {
		e.At = int64(len(r.events)+1) * int64(100*time.Microsecond)
		r.events = append(r.events, e)
	}
}

// acquire records a grant, and returns a function that records its release.
func (r *recording) acquire(client, lock int, mode history.Mode) (release func()) {
	e := history.Event{Client: client, Process: client, Op: history.OpAcquire, Lock: fmt.Sprint("lock-", lock), Mode: mode}
	r.add(e, history.Invoke)
	r.grants++
	e.Grant, e.Token = r.grants, uint64(r.grants)
	r.add(e, history.OK)
	e.Op, e.Token, e.Mode = history.OpRelease, 0, history.Exclusive
	return func() { r.add(e, history.Invoke, history.OK) }
}

func (r *recording) turn(client, lock int) { r.acquire(client, lock, history.Exclusive)() }

func (r *recording) overlap(lock int, mode history.Mode) {
	release := r.acquire(0, lock, mode)
	r.acquire(1, lock, mode)()
	release()
}

// asNewProcess records an event of client 2 in a process that has no other.
func (r *recording) asNewProcess(op history.Op, phases ...history.Phase) {
	r.add(history.Event{Client: 2, Process: 10 + len(r.events), Op: op, Lock: "lock-0"}, phases...)
}

// longHistories are made by repeating a round. All but the first end with an overlap.
var longHistories = []struct {
	name  string
	round func(r *recording, i int)
}{
	{"correct", func(r *recording, i int) { r.turn(i%5, 0) }},
	{"one overlap", func(r *recording, i int) { r.turn(i%5, 0) }},
	{"many clients", func(r *recording, i int) { r.turn(i, 0) }},
	{"many locks", func(r *recording, i int) { r.turn(i%5, i) }},
	{"many overlaps", func(r *recording, _ int) { r.overlap(0, history.Exclusive) }},
	{"shared holds", func(r *recording, _ int) { r.overlap(0, history.Shared); r.turn(2, 0) }},
	{"unknown outcomes", func(r *recording, i int) {
		r.turn(i%2, 0)
		r.asNewProcess(history.OpAcquire, history.Invoke, history.Info)
	}},
	{"unfinished calls", func(r *recording, i int) { r.turn(i%2, 0); r.asNewProcess(history.OpAcquire, history.Invoke) }},
	{"crashes", func(r *recording, i int) { r.turn(i%2, 0); r.asNewProcess(history.OpCrash, history.Info) }},
}

// writeLongHistory writes the ith of longHistories with about the given number of events, and returns its path.
func writeLongHistory(t testing.TB, i, events int) string {
	r := new(recording)
	for round := 0; len(r.events) < events; round++ {
		longHistories[i].round(r, round)
	}
	if i > 0 {
		r.overlap(0, history.Exclusive)
	}
	p := history.Params{TTL: 10 * time.Second, Promises: history.Promises{Tokens: true}}
	var text strings.Builder
	if err := history.Write(&text, p, r.events); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "history.jsonl")
	write(t, path, text.String())
	return path
}

func checkLongHistory(t testing.TB, i int, path string) {
	code, stdout, stderr := locksim("check", path)
	if code != min(i, 1) || i > 0 && !strings.Contains(stdout, "overlap") {
		t.Fatalf("%s: exit code %d\n%s%s", longHistories[i].name, code, stdout, stderr)
	}
}

func TestCheckAllocatesInProportionToTheHistory(t *testing.T) {
	for i, h := range longHistories {
		allocated := func(events int) uint64 {
			path := writeLongHistory(t, i, events)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			checkLongHistory(t, i, path)
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		if short, long := allocated(1000), allocated(4000); long > 5*short {
			t.Errorf("%s: %d bytes for 1,000 events, and %d for 4,000", h.name, short, long)
		}
	}
}

func TestReportIsAbandonedWhenPatienceEnds(t *testing.T) {
	patience, giveUp := context.WithCancel(t.Context())
	endless := func(io.Writer, []string, ...report.Section) error {
		giveUp()
		<-t.Context().Done()
		return nil
	}
	o := &output{patience: patience}
	if err := o.writeTo(&sink{flag: "--html", render: endless}, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func BenchmarkCheck(b *testing.B) {
	for i, h := range longHistories {
		for _, events := range []int{100_000, 1_000_000} {
			b.Run(fmt.Sprint(h.name, "/", events), func(b *testing.B) {
				path := writeLongHistory(b, i, events)
				b.ReportAllocs()
				for b.Loop() {
					checkLongHistory(b, i, path)
				}
			})
		}
	}
}
