package linearizability

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// certainty describes the symptoms of v that are not limitations. A symptom ends with "?" if a recorded stall may
// explain it, with "~" if only an unrecorded stall could, and with "!" if no stall could.
func certainty(v verdict.Verdict) string {
	var all []string
	for _, s := range v.Symptoms {
		switch {
		case s.Grade == verdict.GradeLimitation:
		case s.Undecided:
			all = append(all, string(s.Kind)+"?")
		case s.Timing:
			all = append(all, string(s.Kind)+"~")
		default:
			all = append(all, string(s.Kind)+"!")
		}
	}
	return strings.Join(all, " ") + v.Malformed
}

func TestWhatStallsExplainForLibraries(t *testing.T) {
	const doubtful = "renewed; acquire c0 0-1; acquire c1 2-950; release c0 960-961; release c1 962-963; "
	const again = "acquire c0 3000-3001; acquire c1 3002-3950; release c0 3960-3961; release c1 3962-3963; "
	const herd = "acquire c2 0-1; request! c0 11; request! c1 13; acquire c0 10-3000; acquire c1 12-3001; release c2 2998-2999; "
	for text, want := range map[string]string{
		// Overlaps
		"renewed session; acquire c0 5000-5001; acquire c1 5000-5002":                                 "two-holders!",
		"renewed session; acquire c0 5000-5001; acquire c1 5000-5500":                                 "two-holders~",
		"renewed session; stall c-1 4000-4900; acquire c0 5000-5001; acquire c1 5000-5002":            "two-holders?",
		"renewed; stall c-1 4000-4900; acquire c0 5000-5001; acquire c1 5000-5002":                    "two-holders!",
		"renewed; request! c0 2999; acquire c0 0-3000; request! c1 3000; acquire c1 0-3001":           "two-holders!",
		"renewed; stall c-1 800-999; acquire c0 1000-1001; stall c-1 1100-1300; acquire c1 1002-2000": "two-holders~",
		"renewed; acquire c0 0-1; stall c-1 600-1000; renew c0 1200-1201; acquire c1 2-1500":          "two-holders!",
		// The reply that grants the lock waits for the end of the stall.
		"renewed; request! c0 1; acquire c0 0-2010; stall c-1 2-2009; acquire c1 2010-2020": "two-holders?",
		"fixed; request! c0 1; acquire c0 0-2010; stall c-1 2-2009; acquire c1 2010-2020":   "two-holders?",
		// Two waiters are granted the lock when it is released.
		"fixed; " + herd + "stall c-1 2100-2600":   "two-holders~",
		"renewed; " + herd + "stall c-1 2100-2600": "two-holders~",
		"renewed; " + herd + "stall c-1 1000-2990": "two-holders?",
		// Several overlaps
		doubtful + again + "acquire c0 6000-6001":                                        "two-holders~",
		doubtful + "acquire c0 3000-3001; acquire c1 3002-3003":                          "two-holders!",
		doubtful + "stall c-1 100-900; acquire c0 3000-3001; acquire c1 3002-3003":       "two-holders!",
		doubtful + again + "acquire c0 6000-6001; acquire c1 6002-6950":                  "two-holders!",
		"renewed; stall c-1 1000-1500; acquire c0 1600-1601; lost c0 1620":               "lease-lost!",
		"renewed session; stall c-1 1000-1500; acquire c0 1600-1601; lost c0 1620":       "lease-lost?",
		"renewed; stall c-1 0-900; acquire c0 950-951; crash c0 952; acquire c1 953-960": "short-lease!",
		// Errors
		"renewed; acquire c0 0-2100 info Detail=already_exists; stall c-1 5-2050":                    "call-fails?",
		"renewed; acquire c0 0-2100 info Detail=already_exists; stall c-1 5-500":                     "call-fails!",
		"renewed; acquire c0 0-1; stall c-1 10-1000; release c0 1100-1101 info Detail=duplicate_key": "call-fails?",
		"fixed; acquire c0 0-500 info; stall c-1 0-400":                                              "call-fails?",
		"fixed; acquire c0 0-500 info":                                                               "call-fails~",
		"fixed; acquire c0 0-500 info Detail=deadlock_detected; stall c-1 0-400":                     "call-fails!",
		"fixed; acquire c0 0-500 info Detail=duplicate_key":                                          "call-fails!",
		"fixed; acquire c0 0-500 info Detail=deadlock_or_timeout; stall c-1 0-400":                   "call-fails?",
		"fixed; acquire c0 0-500 fail Refused; stall c-1 0-400":                                      "call-fails!",
		"fixed; stall c-1 0-400; acquire c0 2000-2001 info":                                          "call-fails!",
		"fixed; stall c-1 0-400; acquire c0 2000-2001 info Detail=session_expired":                   "call-fails?",
		"renewed session; stall c-1 0-400; acquire c0 2000-2001 info":                                "call-fails?",
		"renewed; acquire c0 0-1; stall c-1 10-1000; release c0 1100-1101 info":                      "call-fails?",
		"renewed; acquire c0 0-1; stall c-1 10-500; release c0 600-601 info":                         "call-fails!",
		"renewed; stall c-1 10-1000; acquire c0 1001-1002; release c0 1100-1101 info":                "call-fails!",
	} {
		p, h := probeHistory(text)
		for i := range h {
			h[i].Detail = strings.ReplaceAll(h[i].Detail, "_", " ")
		}
		if got := certainty(Check(t.Context(), p, h)); got != want {
			t.Errorf("%s\n\tgot %q, want %q", text, got, want)
		}
	}
}

// leaderHistory parses the history of an application with a ttl of 3s, in the syntax of workHistory.
func leaderHistory(t *testing.T, text string, job, leased bool) (history.Params, history.Events) {
	const lease = history.Duration(3 * time.Second)
	h, stalls := workHistory(t, text)
	m := &history.Profile{Lease: lease, Takeover: lease, Renewed: true}
	m.Work = history.Work{Job: job, Every: history.Duration(100 * time.Millisecond)}
	p := history.Params{Kind: history.KindLeader, TTL: lease.D(), Stalls: stalls, Profile: m}
	if leased {
		p.Contract.Lease = history.Renewed
	}
	return p, h
}

func TestWhatStallsExplainForLeaders(t *testing.T) {
	const started = "0 start 0; 1 start 0; "
	for _, c := range []struct {
		name, history, want string
		job                 bool
	}{
		{name: "an earlier stall", history: "0 stall 7 8.5; 0 work 10 10.5; 1 work 10.001 10.5", want: "late-work!"},
		{name: "work without a gap", history: "0 work 1 5.5; 0 cut 2 9; 1 work 5 9", want: "late-work!"},
		{name: "work without a gap in a stall", history: "0 work 1 6; 0 stall 3.5 5; 1 work 5.1 9", want: "late-work!"},
		{name: "work throughout a long stall", history: "0 stall 0 20; 0 work 1 9; 1 work 1.5 9", want: "late-work!"},
		{name: "a line may have been read late", history: "0 work 1 5; 1 work 4.9 9", want: "late-work~"},
		{name: "work after a release", history: "0 request 1 3; 0 work 1 2.5; 0 request 2; 0 claim 2", want: "late-work!"},
		{name: "work after the lease", history: "0 request 1 3; 0 work 1 4.5; 0 cut 2 9", want: "late-work!"},
		{name: "two jobs at once", job: true, history: "0 work 10; 1 work 10.01; 0 work 12; 1 work 12.01", want: "ran-twice!"},
		{
			name: "a stall within the lease", job: true, want: "ran-twice!",
			history: "0 request 10 3; 0 work 10; 0 stall 10.2 11.4; 1 request 11.5 3; 1 work 11.5; 0 work 12.3; 1 work 13",
		},
		{
			name: "a stall beyond the lease", job: true, want: "ran-twice?",
			history: "0 request 10 3; 0 work 10; 0 stall 10.2 16; 1 request 16.1 3; 1 work 16.1; 0 work 16.5; 1 work 17",
		},
		{
			name: "a lease that was renewed after the stall", job: true, want: "ran-twice!",
			history: "0 request 10 3; 0 work 10; 0 stall 10.2 12; 0 request 12.1 3; 1 work 12.8; 0 work 13.05; 1 work 14",
		},
		{name: "all are stopped", history: "0 request 1 3; 0 work 1 2; 0 stall 2 8; 0 work 8 8.5; 1 work 8.1 10", want: "late-work?"},
		{name: "a stall before the first unit", history: "0 request 1 3; 0 stall 1.01 7; 0 work 7 7.5; 1 work 7.1 10", want: "late-work?"},
		{name: "an unrecorded stall", history: "0 request 1 3; 0 work 1 2; 1 work 4.5 9; 0 work 5 5.3", want: "late-work~"},
		{name: "a hiccup before the last unit", history: "0 request 2.3 3; 0 work 2.31 5.22; 0 cut 2.4 9; 0 work 5.6; 1 work 5.36 8", want: "late-work~"},
		{name: "work goes on after a hiccup", history: "0 request 2.3 3; 0 work 2.31 5.22; 0 cut 2.4 9; 0 work 5.6 6; 1 work 5.36 8", want: "late-work!"},
		{name: "it leads again after a stall", history: "0 request 1 3; 0 work 1 2; 0 stall 2 8; 0 work 8.2; 0 request 8.21 3; 0 work 8.3 11", want: "late-work?"},
		{name: "it leads again after a pause", history: "0 request 1 3; 0 work 1 2; 0 pause 2 8; 0 work 8.2; 0 request 8.21 3; 0 work 8.3 11"},
		{name: "it outlasts its next lease", history: "0 request 1 3; 0 work 1 2; 0 pause 2 8; 0 work 8.2; 0 request 8.21 3; 0 work 8.3 12", want: "late-work~"},
		{name: "it has asked since", history: "0 work 1 2; 0 stall 2 8; 0 request 8.01; 0 work 8 10; 1 request 8.05; 1 work 8.1 10", want: "late-work~"},
	} {
		p, h := leaderHistory(t, started+c.history, c.job, true)
		if got := certainty(Check(t.Context(), p, h)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestWhichExitsStallsExplain(t *testing.T) {
	const works, waits = "0 start 1; 0 work 1.1; 0 stall 1.2 5; 0 fails 5.1", "1 work 1 6; 0 start 1; 0 stall 1.2 5; 0 fails 5.1"
	const both = "1 start 1; 1 request 1 3; 1 work 1.1; 1 exit 4.75; 0 start 4.72; 0 request 4.73 3; 0 work 4.8; 0 fails 4.9; "
	for _, c := range []struct {
		history, says, want         string
		leased, unanswered, service bool
	}{
		{history: works, says: "wrong checksum", want: "!"},
		{history: works, says: "wrong checksum", unanswered: true, want: "?"},
		{history: works, says: "i/o timeout", want: "?"},
		{history: works, leased: true, want: "?"},
		{history: works, says: "ERROR: deadlock detected", unanswered: true, want: "!"},
		{history: works, says: "ERROR: deadlock detected", service: true, want: "!"},
		{history: works, says: "no longer the leader", service: true, want: "?"},
		{history: both + "0 stall 1.2 4.7", says: "relation already exists", leased: true, want: "?"},
		{history: both + "0 stall 1.2 4.7", says: "relation already exists", want: "!"},
		{history: "1 start 0; 1 work 0.1; 1 exit 0.2; 0 start 1; 0 stall 1.2 5; 0 fails 5.1", says: "deadlock", leased: true, want: "!"},
		{history: "0 start 1; 0 request 1 3; 0 work 1.1; 0 stall 1.2 2.5; 0 fails 2.6", says: "deadlock", leased: true, want: "!"},
		{history: "0 start 0; 0 stall 0.1 4; 0 request 5; 0 work 5.1; 0 fails 5.2", leased: true, service: true, want: "!"},
		{history: waits, says: "giving up", want: "?"},
		{history: waits, says: "Lock wait timeout exceeded", want: "?"},
		{history: waits, says: "duplicate key value violates unique constraint", want: "!"},
		{history: "0 stall 0 5; 0 start 6; 0 work 6.1; 0 fails 6.2", says: "i/o timeout", leased: true, want: "!"},
		{history: "0 start 1; 0 work 1.1; 0 stall 1.2 2.5; 0 fails 2.6", leased: true, want: "?"},
		{history: "0 start 1; 0 work 1.1; 0 fails 5.1", says: "i/o timeout", want: "~"},
	} {
		p, h := leaderHistory(t, c.history, !c.service, c.leased)
		exit := &h[slices.IndexFunc(h, func(e history.Event) bool { return e.Op == history.OpExit && e.Phase == history.Fail })]
		exit.Detail = c.says
		exit.TimedOut = c.unanswered
		if got := certainty(Check(t.Context(), p, h)); got != "replica-fails"+c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// A lock with a session is left out, because a session is older than the acquire, and a stall can end it.
func TestEarlierStallExplainsNothingForLibraries(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		script := strings.Replace(genProbe(t), " session", "", 1)
		p, h := probeHistory(script)
		const begins = 10 * time.Second
		for i := range h {
			h[i].At += int64(begins)
		}
		if p.End > 0 {
			p.End += begins
		}
		want := certainty(Check(context.Background(), p, h))
		p.Stalls = []history.Stall{genStallBefore(t, begins)}
		if got := certainty(Check(context.Background(), p, h)); got != want {
			t.Fatalf("%s\nis %q, but %q after the stall %v", script, want, got, p.Stalls)
		}
	})
}

// A stall that is over before the acquire cannot have delayed the report of a renewal, however soon that follows.
func TestEarlierStallDelaysNoRenewal(t *testing.T) {
	p, h := probeHistory("fixed; store-clock! c0 100-101; acquire c0 100-101; renew c0 102-103; acquire c1 101-401")
	p.Stalls = []history.Stall{{From: 49 * time.Millisecond, To: 99 * time.Millisecond}}
	if got := certainty(Check(t.Context(), p, h)); got != "two-holders!" {
		t.Errorf("got %q", got)
	}
}

// The replicas already run during the stall. They ask for the lock, and work, from 10s on.
func TestEarlierStallExplainsNothingForLeaders(outer *testing.T) {
	rapid.Check(outer, func(t *rapid.T) {
		script := "0 start 0; 1 start 0"
		now := 10.0
		step := func() float64 { return rapid.SampledFrom([]float64{0.001, 0.1, 0.5, 1.2, 2.8, 4}).Draw(t, "step") }
		for range rapid.IntRange(1, 4).Draw(t, "holds") {
			client := oneOf(t, "; 0 ", "; 1 ")
			script += client + oneOf(t, "request", "claim") + fmt.Sprintf(" %g ", now) + oneOf(t, "3", "3", "0")
			script += client + fmt.Sprintf("work %g %g", now+0.01, now+step())
			if rapid.IntRange(0, 3).Draw(t, "fault") == 0 {
				script += client + oneOf(t, "cut", "pause", "delay") + fmt.Sprintf(" %g %g", now+0.02, now+0.02+step())
			}
			now += step()
		}
		job := rapid.Bool().Draw(t, "job")
		if job { // its rules read only the request that comes with every claim
			script = strings.ReplaceAll(script, "claim", "request")
		}
		p, h := leaderHistory(outer, script, job, rapid.Bool().Draw(t, "leased"))
		p.Profile.Work.Startup = history.Duration(rapid.SampledFrom([]time.Duration{0, 2 * time.Second, 9 * time.Second}).Draw(t, "startup"))
		want := certainty(Check(context.Background(), p, h))
		// Leave the time by which the first unit of work may have been recorded late.
		p.Stalls = []history.Stall{genStallBefore(t, 9700*time.Millisecond)}
		if got := certainty(Check(context.Background(), p, h)); got != want {
			t.Fatalf("%s\nis %q, but %q after the stall %v", script, want, got, p.Stalls)
		}
	})
}

func genStallBefore(t *rapid.T, end time.Duration) history.Stall {
	to := end - time.Duration(rapid.SampledFrom([]int{1, 100, 2000}).Draw(t, "ago"))*time.Millisecond
	return history.Stall{From: to - time.Duration(rapid.SampledFrom([]int{50, 400, 1500, 7000}).Draw(t, "length"))*time.Millisecond, To: to}
}

func TestServerFaultDuringWork(t *testing.T) {
	for text, want := range map[string]string{
		"0 work 1 6; 0 lost-write 3 4; 1 work 4.5 9":                            "",
		"0 work 1 12; 0 lost-write 3 4; 1 work 4.5 12":                          "late-work!",
		"0 work 1 6; 1 work 2 6; 0 lost-write 3 4":                              "late-work!",
		"0 start 0; 1 start 0; 0 lost-write 1 2; 0 work 10 15; 1 work 12 15":    "late-work!",
		"0 request 1 3; 0 work 1 4; 0 lost-write 1.5 2; 0 request 3; 0 claim 3": "late-work!",
	} {
		p, h := leaderHistory(t, text, false, true)
		if got := certainty(Check(t.Context(), p, h)); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestServerFaultWithoutKnownLease(t *testing.T) {
	for _, c := range []struct {
		history, want string
		renewEvery    time.Duration
	}{
		{history: "1 start 1; 1 work 4.5 40; 0 work 0.3 40"},
		{history: "1 start 1; 1 work 30 40; 0 work 0.3 40", want: "late-work!"},
		{history: "1 start 0; 1 work 30 40; 0 work 0.3 40", want: "late-work!"},
		{history: "1 start 29; 1 work 30 40; 0 work 0.3 40"},
		{history: "1 start 1; 1 work 4.5 14; 0 work 0.3 8.9", renewEvery: 5 * time.Second},
		{history: "1 start 1; 1 work 4.5 14; 0 work 0.3 14", renewEvery: 5 * time.Second, want: "late-work!"},
	} {
		p, h := leaderHistory(t, "0 start 0; 0 lost-write 3 4; "+c.history, false, false)
		p.Profile.RenewEvery = history.Duration(c.renewEvery)
		if got := certainty(Check(t.Context(), p, h)); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestEventsOfOverlapAreSorted(t *testing.T) {
	p, h := historytest.Parse("TTL=1000; acquire c0 0-1; acquire c1 2-3; ask c0 4 TTL=100; release c0 5-6; release c1 7-8")
	v := Check(t.Context(), p, h)
	checkCounterexample(t, "overlap", *find(&v, verdict.MutualExclusion), h)
}

func TestBrokenPromiseThatNoStallExplains(t *testing.T) {
	p, h := probeHistory("fixed deadline; EndIsFinal; acquire c0 0-1; expire c0 900; resume c0 950")
	if got := certainty(Check(t.Context(), p, h)); got != "end-is-final!" {
		t.Errorf("got %q", got)
	}
}
