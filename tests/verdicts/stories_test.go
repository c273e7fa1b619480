package verdicts_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/report/story"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability"
)

// However short a story is, it has every event that the checker cites.
func TestStoriesHaveCitedEvents(t *testing.T) {
	for _, e := range readEntries(t) {
		if e.grade == "ok" || e.grade == "unknown" {
			continue
		}
		t.Run(strings.TrimPrefix(e.file, "testdata/"), func(t *testing.T) {
			t.Parallel()
			r := checkedRun(t, e.file)
			for _, f := range findingsOf(t, r) {
				// A contradiction is shown at the client whose response has revealed it.
				then := f
				then.Symptom.Events = slices.DeleteFunc(f.Cited(), func(i int) bool { return r.History[i].Time() != f.Symptom.At })
				if s := f.Symptom; s.Kind == "lock-linearizability" && s.Note != "" && !slices.Contains(then.Clients(), s.Client) {
					t.Errorf("%s: the story concludes at c%d, which did nothing then", f.Title, s.Client)
				}
				var shown []int
				for _, l := range story.Of(f, 0).Lines {
					shown = append(shown, l.Cited...)
				}
				slices.Sort(shown)
				if len(shown) == 0 || !slices.Equal(shown, f.Cited()) {
					t.Errorf("%s: the story has the events %v, and the checker cites %v", f.Title, shown, f.Symptom.Events)
				}
			}
		})
	}
}

// Let each symptom of a probe come just before the probe's only fault. The finding must not blame that fault.
func TestTitlesNameNoLaterFault(t *testing.T) {
	late := fault.Fault{Effect: fault.Jitter, Amount: 1} // few histories have this fault, and the checker excuses little for it
	for _, e := range readEntries(t) {
		if e.grade == "ok" || e.grade == "unknown" {
			continue
		}
		t.Run(strings.TrimPrefix(e.file, "testdata/"), func(t *testing.T) {
			t.Parallel()
			r := checkedRun(t, e.file)
			hasIt := slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Fault != nil && e.Fault.Effect == late.Effect })
			if !r.Params.Kind.IsProbe() || hasIt {
				return
			}
			recorded := r.History
			for i, f := range findingsOf(t, r) {
				fires := history.Event{At: int64(f.Symptom.At + 1), Op: history.OpFault, Phase: history.Invoke, Fault: &late}
				r.History = historytest.Sort(append(slices.Clone(recorded), fires))
				r.Scenario.Probe = &script.Probe{Script: "A.acquire", Fault: late, Profile: *r.Params.Profile}
				if title := explore.Findings(r)[i].Title; strings.Contains(strings.ToLower(title), late.Effect.Noun()) {
					t.Errorf("%s: %s", title, f.Symptom.Detail)
				}
			}
		})
	}
}

// The story of a lock that makes no progress shows that a client was still asking for it.
func TestStoriesOfProgressShowTheWaiter(t *testing.T) {
	for _, e := range readEntries(t) {
		if !strings.Contains(e.rules, "violation:progress") {
			continue
		}
		r := checkedRun(t, e.file)
		f := findingsOf(t, r)[0]
		asks := func(l *story.Line) bool { return strings.Contains(l.Text+l.Note(), "acquire starts") }
		if f.Symptom.Kind == "progress" && !slices.ContainsFunc(story.Of(f, 14).Lines, asks) {
			t.Errorf("%s: nobody asks for the lock", e.file)
		}
	}
}

// forEachProbe calls test with each recorded probe that has a finding.
func forEachProbe(t *testing.T, test func(*testing.T, *executor.Result)) {
	for _, e := range readEntries(t) {
		if e.grade == "ok" || e.grade == "unknown" {
			continue
		}
		t.Run(strings.TrimPrefix(e.file, "testdata/"), func(t *testing.T) {
			t.Parallel()
			if r := checkedRun(t, e.file); r.Params.Kind.IsProbe() {
				test(t, r)
			}
		})
	}
}

// The words of a finding agree with its story: they deny no fault that it shows, and the first leader takes over from nobody.
func TestWordsAgreeWithStories(t *testing.T) {
	denial := regexp.MustCompile(`without any fault|with no fault\b|nothing was disturbed|undisturbed`)
	forEachProbe(t, func(t *testing.T, r *executor.Result) {
		findings := findingsOf(t, r)
		// A probe need not have a fault of its own: its script may kill a replica, or the harm may have been done before.
		r.Scenario.Probe = &script.Probe{Script: "A.acquire+A.crash", Profile: *r.Params.Profile}
		for _, f := range append(findings, explore.Findings(r)...) {
			s := f.Symptom
			words := strings.Join([]string{f.Title, f.Advice, s.Note, s.Detail}, "; ")
			if denial.MatchString(words) && slices.ContainsFunc(story.Of(f, 14).Lines, func(l *story.Line) bool { return l.Faulted }) {
				t.Errorf("the story shows a fault: %s", words)
			}
			first := slices.IndexFunc(r.History, func(e history.Event) bool { return e.Op == history.OpWork })
			if slices.Contains(s.Events, first) && strings.Contains(words, fmt.Sprintf("c%d has taken over", r.History[first].Client)) {
				t.Errorf("c%d led from the start: %s", r.History[first].Client, words)
			}
		}
	})
}

// The corpus has no texts of requests, so this test makes them up. They all differ, and so compete for the lines of a
// story. One of them gets an error after the first fault, as the handshake of a session that has expired does.
func TestStoriesHaveNewErrors(t *testing.T) {
	forEachProbe(t, func(t *testing.T, r *executor.Result) {
		for _, f := range findingsOf(t, r) {
			at, client := (r.FirstFault()+f.Symptom.At)/2, f.Symptom.Client
			if first, _ := f.Interval(); r.FirstFault() >= f.Symptom.At || at < first {
				continue
			}
			r.Requests = []wire.Request{{Client: client, Text: "connect", Reply: "error SessionExpired", Background: true, Sent: at, Delivered: at, Answered: at}}
			for i := range 20 {
				at += (f.Symptom.At - at) / 2
				r.Requests = append(r.Requests, wire.Request{Client: client, Text: strings.Repeat("a", i+1), Reply: "OK", Sent: at, Delivered: at, Answered: at})
			}
			if !slices.ContainsFunc(story.Of(f, 14).Lines, func(l *story.Line) bool { return l.Reply == "error SessionExpired" }) {
				t.Errorf("%s: the story lacks the error", f.Title)
			}
		}
	})
}

// checkedRuns has an executor.Result for each file that checkedRun has checked.
var checkedRuns sync.Map

// checkedRun returns the run in a file, with its verdict. The caller must not change what its fields point to.
func checkedRun(t *testing.T, file string) *executor.Result {
	t.Helper()
	if cached, ok := checkedRuns.Load(file); ok {
		return new(cached.(executor.Result))
	}
	r := &executor.Result{}
	if r.Params, r.History = readHistory(t, file); r.Params.Kind.IsProbe() {
		explore.Check(t.Context(), r)
	} else {
		r.Verdict = linearizability.Check(t.Context(), r.Params, r.History)
	}
	checkedRuns.Store(file, *r)
	return r
}

// findingsOf returns the findings of a result of checkedRun.
func findingsOf(t *testing.T, r *executor.Result) []finding.Finding {
	t.Helper()
	if r.Params.Kind.IsProbe() {
		return explore.Findings(r)
	}
	f, ok := finding.OfRun(r)
	if !ok {
		t.Fatal("no finding")
	}
	return []finding.Finding{f}
}
