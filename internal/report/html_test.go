package report

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func htmlOf(t *testing.T, r *executor.Result) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := HTML(&b, Section{Result: r, Folder: written("runs/42", ".")}); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestHTMLViolation(t *testing.T)  { golden(t, "violation.html", htmlOf(t, violating())) }
func TestHTMLPassingRun(t *testing.T) { golden(t, "ok.html", htmlOf(t, passing())) }

func TestHTMLLoadsNothing(t *testing.T) {
	for _, r := range []*executor.Result{violating(), passing(), {}} {
		got := string(htmlOf(t, r))
		for _, bad := range []string{"http://", "https://", "src=", "@import", "url(", "<iframe", "<object", "fetch(", "XMLHttp"} {
			if strings.Contains(got, bad) {
				t.Errorf("the page has %q", bad)
			}
		}
	}
}

func TestHTMLEscapesEverything(t *testing.T) {
	const hostile = `"><script>alert(1)</script><img onerror=x '` + "`" + `</title></svg></style>`
	r := violating()
	r.Server = hostile
	r.Scenario.Subject, r.Scenario.Backend = hostile, hostile
	r.Verdict.Malformed = hostile
	for i := range r.Verdict.Properties {
		p := &r.Verdict.Properties[i]
		p.Name, p.Detail, p.Lock = hostile, hostile, hostile
	}
	for i := range r.History {
		r.History[i].Lock, r.History[i].Detail = hostile, hostile
	}
	var b bytes.Buffer
	if err := HTML(&b, Section{Result: r, Folder: written(hostile, ".")}); err != nil {
		t.Fatal(err)
	}
	got := b.String()
	if n := strings.Count(got, "<script"); n != 1 {
		t.Errorf("%d scripts, want 1", n)
	}
	for _, bad := range []string{"<img", "alert(1)</script>", `href="javascript:`} {
		if strings.Contains(got, bad) {
			t.Errorf("the page has %q", bad)
		}
	}
	if n := strings.Count(got, "</title>"); n != 1+strings.Count(got, "<title>")-1 {
		t.Errorf("unbalanced title tags: %d closing", n)
	}
}

func TestHTMLMalformedHistory(t *testing.T) {
	wild := []history.Event{
		{At: 5, Op: history.OpRelease, Phase: history.OK, Grant: 9, Lock: "a"},
		{At: 3, Client: 1 << 19, Op: history.OpAcquire, Phase: history.OK, Grant: 9, Lock: "b"},
		{At: 1 << 60, Client: 3, Op: history.OpAcquire, Phase: history.Invoke, Lock: "a"},
		{At: -4, Op: history.OpLost, Phase: history.Info, Grant: 9, Lock: "b"},
		{Op: 77, Phase: 88},
	}
	r := &executor.Result{History: wild}
	r.Verdict.Verdict = verdict.Violation
	r.Verdict.Properties = []verdict.Property{
		{Name: verdict.MutualExclusion, Verdict: verdict.Violation, Lock: "a", At: 1 << 60, Size: 1 << 60, Events: []int{-1, 0, 99, 2}},
		{Name: verdict.Progress, Verdict: verdict.Violation, Lock: "nowhere", At: -7},
		{Name: verdict.TokenOrder, Verdict: verdict.Violation, Events: []int{1}},
	}
	htmlOf(t, r)
	htmlOf(t, &executor.Result{})
}

// informational returns a run whose only violation is informational.
func informational() *executor.Result {
	r := passing()
	for i := range r.Verdict.Properties {
		if p := &r.Verdict.Properties[i]; p.Name == verdict.ProtectedEffectUnfenced {
			p.Verdict, p.Lock, p.At, p.Size, p.Events, p.Informational = verdict.Violation, "orders", 2e9, 5e8, []int{1, 7}, true
		}
	}
	var other historyBuilder // a second lock, so that there are two timelines
	other.acquire(50, 0)
	other.grant(60, 0, 1000, 1)
	for i := range other.h {
		other.h[i].Lock = "parcels"
	}
	r.History = append(other.h, r.History...)
	return r
}

func TestInformationalViolationIsNotRed(t *testing.T) {
	got := htmlOf(t, informational())
	_, body, _ := bytes.Cut(got, []byte("</style>"))
	body, _, _ = bytes.Cut(body, []byte("<script>"))
	for _, red := range []string{"status violation", "hold cited", `class="region"`} {
		if bytes.Contains(body, []byte(red)) || !bytes.Contains(htmlOf(t, violating()), []byte(red)) {
			t.Errorf("want %s on the page of a violation, and only there", red)
		}
	}
	colored := render(t, func(b *bytes.Buffer) error {
		return Terminal(b, TerminalOptions{Color: true}, Section{Result: informational()})
	})
	if bytes.Contains(colored, []byte("\x1b[1;31m")) {
		t.Errorf("red on the terminal:\n%s", colored)
	}
}

// longRun returns a history of n events in which the clients hold the lock in turn.
func longRun(n, clients int) *executor.Result {
	r := passing()
	var s historyBuilder
	for i := int64(0); len(s.h) < n; i++ {
		c, at := int(i)%clients, i*1300
		s.acquire(at, c)
		s.grant(at+11, c, i+1, uint64(i+1))
		s.release(at+1200, c, i+1, uint64(i+1))
	}
	r.History, r.Scenario.Clients, r.Scenario.Plan = s.h, clients, nil
	r.Params.End = 0
	return r
}

func TestHTMLTruncatesLongHistory(t *testing.T) {
	r := longRun(100_000, 40)
	at := len(r.History) / 2
	r.Verdict.Verdict = verdict.Violation
	r.Verdict.Properties[0] = verdict.Property{Name: verdict.MutualExclusion, Verdict: verdict.Violation, Lock: "orders",
		At: r.History[at].At, Size: 1e6, Events: []int{at, at + 1}, Detail: "overlap 1ms"}
	got := htmlOf(t, r)
	if len(got) > 4<<20 {
		t.Errorf("the page has %d bytes", len(got))
	}
	for _, want := range []string{"is drawn; history.jsonl has all", "30 of 40 clients are shown"} {
		if !bytes.Contains(got, []byte(want)) {
			t.Errorf("the page does not say %q", want)
		}
	}
}

func BenchmarkHTMLLongHistory(b *testing.B) {
	r := longRun(100_000, 5)
	for b.Loop() {
		if err := HTML(io.Discard, Section{Result: r}); err != nil {
			b.Fatal(err)
		}
	}
}

func TestHTMLInterruptedRun(t *testing.T) {
	r := passing()
	r.Interrupted, r.Verdict.Verdict = true, verdict.Unknown
	got := string(htmlOf(t, r))
	for _, want := range []string{`class="verdict unknown"`, "interrupted after 24s of"} {
		if !bytes.Contains([]byte(got), []byte(want)) {
			t.Errorf("the page does not say %q", want)
		}
	}
}
