package linearizability

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

// workHistory parses lines such as "0 work 1 2", in which client 0 works every 100 ms from 1 s to 2 s. The second
// number of a fault is its end, and that of a request or a claim is its lease. "0 write 1 2" is one unit of work
// that is sent at 1 s, and takes effect at 2 s.
func workHistory(t *testing.T, text string) (h history.Events, stalls []history.Stall) {
	t.Helper()
	for line := range strings.SplitSeq(text, ";") {
		var e history.Event
		var op string
		var a, b float64
		if n, _ := fmt.Sscan(line, &e.Client, &op, &a, &b); n < 3 {
			t.Fatalf("bad line %q", line)
		}
		from, to := time.Duration(a*1e9), time.Duration(b*1e9)
		add := func(op history.Op, phase history.Phase, at, value time.Duration) {
			e.Op, e.Phase, e.At, e.TTL = op, phase, int64(at), value
			h = append(h, e)
		}
		switch op {
		case "work":
			for at := from; at <= max(from, to); at += 100 * time.Millisecond {
				add(history.OpWork, history.Info, at, 0)
			}
		case "conditional":
			e.Conditional = true
			add(history.OpWork, history.Info, from, 0)
		case "write":
			e.Delay = to - from
			add(history.OpWork, history.Info, from, 0)
		case "cut", "pause", "delay", "lost-write", "half-open":
			e.Fault = historytest.Fault(op+"!", e.Client)
			add(history.OpFault, history.Invoke, from, 0)
			add(history.OpFault, history.OK, to, 0)
		case "store-clock": // for a second, and by the second number
			e.Fault = &fault.Fault{Effect: fault.StoreClock, Target: fault.Store, Amount: int64(to)}
			add(history.OpFault, history.Invoke, from, 0)
			add(history.OpFault, history.OK, from+time.Second, 0)
		case "latency": // until the second number, and far below any timeout
			e.Fault = &fault.Fault{Effect: fault.Latency, Target: e.Client, Amount: int64(time.Millisecond)}
			add(history.OpFault, history.Invoke, from, 0)
			add(history.OpFault, history.OK, to, 0)
		case "clock": // until the second number
			e.Fault = &fault.Fault{Effect: fault.ClockOffset, Target: e.Client, Amount: -int64(time.Minute)}
			add(history.OpFault, history.Invoke, from, 0)
			add(history.OpFault, history.OK, to, 0)
		case "crash":
			e.Fault = &fault.Fault{Effect: fault.Crash, Target: e.Client}
			add(history.OpFault, history.Invoke, from, 0)
			add(history.OpFault, history.OK, from, 0)
		case "duplicate", "duplicate-lock", "rejected": // exits with an error
			e.Held = op == "duplicate-lock"
			e.Refused = op == "rejected"
			if !e.Refused {
				e.Detail = "duplicate key"
			}
			add(history.OpExit, history.Fail, from, 0)
		case "start":
			add(history.OpStart, history.Info, from, 0)
		case "exit", "fails", "killed":
			add(history.OpExit, map[string]history.Phase{"exit": history.OK, "fails": history.Fail, "killed": history.Info}[op], from, 0)
		case "request":
			add(history.OpRequest, history.Info, from, to)
		case "refused":
			e.Refused = true
			add(history.OpRequest, history.Info, from, 0)
		case "read":
			e.NoRenewal = true
			add(history.OpRequest, history.Info, from, 0)
		case "claim", "maybe":
			add(history.OpClaim, map[string]history.Phase{"claim": history.OK, "maybe": history.Info}[op], from, to)
		case "stall":
			stalls = append(stalls, history.Stall{From: from, To: to})
		}
	}
	slices.SortStableFunc(h, func(a, b history.Event) int { return cmp.Compare(a.At, b.At) })
	return h, stalls
}

func TestWork(t *testing.T) {
	refuses := history.Work{FailsIfHeld: true}
	guessed := history.Work{GuessedRelease: true, GuessedExpiry: true}
	for _, c := range []struct {
		name, history, want string
		work                history.Work
		end                 time.Duration
		declared            bool
	}{
		{name: "a takeover", history: "0 work 1 3; 0 cut 2 9; 1 work 5 9"},
		{name: "a takeover and back", history: "0 work 1 3; 1 work 5 6; 0 work 9 10"},
		{name: "a quick takeover and back", history: "0 work 1 2; 1 work 2.2 2.8; 0 request 2.9; 0 work 3 5"},
		{name: "back without asking", history: "0 work 1 2; 0 request 2.1; 1 work 2.2 2.8; 0 work 3 5", want: "c0 late-work violation"},
		{name: "work between two usual units", history: "0 work 1 2; 1 work 2.02; 0 request 2.09; 0 work 2.1 5", want: "c0 late-work violation"},
		{name: "back too soon", history: "0 work 1 2; 0 delay 2 3; 1 work 2.2 5; 0 request 2.99; 0 work 3", want: "c0 late-work violation"},
		{name: "a hand-off that is read out of order", history: "0 work 1 3; 1 work 2.96 5"},
		{name: "no fault", history: "0 work 1 5; 1 work 2 5", want: "c0 late-work violation"},
		{name: "a late stop", history: "0 work 1 5.2; 0 cut 2 9; 1 work 5 9", want: "c0 late-work violation"},
		{name: "one unit after a partition", history: "0 work 1 2; 0 cut 2 7; 1 work 5 9; 0 work 7.05", want: "c0 late-work violation"},
		{name: "a stall explains it", history: "0 work 1 5.2; 0 cut 2 9; 1 work 5 9; 0 stall 5 5.2", want: "c0 late-work undecided"},
		{name: "a stall explains little of it", history: "0 work 1 9; 0 cut 2 9; 1 work 5 9; 0 stall 4 6", want: "c0 late-work violation"},
		{name: "a unit after a pause", history: "0 work 1 2; 0 pause 2 7; 1 work 5 12; 0 work 7.05", want: "c0 stale-holder limitation"},
		{name: "a lease after a pause", history: "0 work 1 2; 0 pause 2 7; 1 work 5 12; 0 work 7.05 10.2", want: "c0 late-work violation"},
		{name: "it has not asked", history: "0 work 1 2; 0 pause 2 7; 1 work 5 12; 0 work 7.05 9", want: "c0 stale-holder limitation"},
		{name: "it has asked", history: "0 work 1 2; 0 pause 2 7; 1 work 5 12; 0 work 7.05 9; 0 request 7.1", want: "c0 late-work violation"},
		{name: "the pause of an earlier process", history: "0 pause 1 2; 0 start 2.5; 0 work 3 4.5; 1 work 4 6", want: "c0 late-work violation"},
		{name: "the pause of a standby", history: "1 work 1 9; 0 pause 2 5; 0 work 5.1 9", want: "c0 late-work violation"},
		{name: "a unit under way in a delay", history: "0 work 1 2; 0 delay 2 7; 1 work 5 9; 0 work 6", want: "c0 stale-holder limitation"},
		{name: "a write arrives after the takeover", history: "0 work 1 2; 0 delay 2 7; 0 write 2.1 7; 1 work 5 9", want: "c0 stale-holder limitation"},
		{name: "a write arrives before the takeover", history: "0 work 1 2; 0 delay 2 4; 0 write 2.1 4; 1 work 5 9"},
		{name: "late writes keep their order", history: "0 work 1 2; 0 delay 2 7; 0 write 2.1 7; 1 write 5 7.5; 1 work 7.6 9"},
		{name: "two units after a delay", history: "0 work 1 2; 0 delay 2 7; 1 work 5 9; 0 work 6 6.15", want: "c0 late-work violation"},
		{name: "two units far apart in a delay", history: "0 work 1 2; 0 delay 2 12; 1 work 5 14; 0 work 6; 0 work 10", want: "c0 late-work violation"},
		{name: "past its lease", history: "0 request 1 3; 0 work 1 4.5; 0 cut 2 9; 1 work 6 9", want: "c0 late-work violation"},
		{name: "past a guessed lease", work: guessed, history: "0 request 1 3; 0 work 1 4.5; 0 cut 2 9; 1 work 6 9"},
		{name: "past a guessed renewal", work: guessed, declared: true, history: "0 request 1; 0 work 1 4.5; 0 cut 2 9"},
		{name: "after a guessed release", work: guessed, history: "0 request 1 3; 0 work 1 2.5; 0 request 2; 0 claim 2"},
		{name: "a rival proves the guess", work: guessed, history: "0 request 1 3; 0 work 1 4.5; 0 cut 2 9; 2 work 4.1 9", want: "c0 late-work violation"},
		{name: "after the release of an advisory lock", work: history.Work{GuessedExpiry: true}, history: "0 work 1 2.5; 0 claim 2", want: "c0 late-work violation"},
		{name: "a fenced write past a known lease", history: "0 request 1 3; 0 work 1 3.9; 0 conditional 4.5; 1 work 5 9"},
		{name: "the fence lets it through", history: "0 request 1 3; 0 work 1 3.9; 0 conditional 5.3; 1 work 5 9", want: "c0 late-work violation"},
		{name: "within its lease", history: "0 request 1 3; 0 work 1 4; 0 cut 2 9; 1 work 6 9"},
		{name: "perhaps renewed", history: "0 request 1 3; 0 request 2; 0 work 1 4.5"},
		{name: "past its declared lease", declared: true, history: "0 request 1; 0 work 1 4.5; 0 cut 2 9", want: "c0 late-work violation"},
		{name: "within its declared lease", declared: true, history: "0 request 1; 0 work 1 4; 0 cut 2 9"},
		{name: "past its declared lease in a pause", declared: true, history: "0 request 1; 0 work 1 2; 0 pause 2 7; 0 work 7.05", want: "c0 stale-holder limitation"},
		{
			name: "a pause when little of the lease is left", declared: true, want: "c0 stale-holder limitation",
			history: "0 request 1 3; 0 request 3.4 0.6; 0 work 1 3.5; 0 pause 3.5 9; 0 work 9.05",
		},
		{
			name: "a takeover before that little has passed", declared: true, want: "c0 late-work violation",
			history: "0 request 1 3; 0 request 3.4 0.6; 0 work 1 3.5; 0 pause 3.5 9; 1 work 3.8 12; 0 request 9; 0 work 9.05",
		},
		{name: "a read renews nothing", declared: true, history: "0 request 1 3; 0 read 3.9; 0 work 1 6.5", want: "c0 late-work violation"},
		{name: "a read within the lease", declared: true, history: "0 request 1 3; 0 read 2; 0 work 1 3.9"},
		{name: "a write after a read", declared: true, history: "0 request 1 3; 0 read 3.8; 0 request 3.9 3; 0 work 1 6.5"},
		{name: "nothing but reads", declared: true, history: "0 read 1; 0 read 3.9; 0 work 1 6.5", want: "c0 late-work violation"},
		{name: "a read after a release", declared: true, history: "0 request 1 3; 0 claim 2; 0 read 2.01; 0 work 1 1.9; 0 work 2.5", want: "c0 late-work violation"},
		{
			name: "a pause after a read", declared: true, want: "c0 stale-holder limitation",
			history: "0 request 1 3; 0 read 3.4; 0 work 1 3.5; 0 pause 3.5 9; 1 work 4.05 12; 0 read 9; 0 work 9.05",
		},
		{
			name: "a takeover before the lease of a paused reader has ended", declared: true, want: "c0 late-work violation, c0 stale-holder limitation",
			history: "0 request 1 3; 0 read 3.4; 0 work 1 3.5; 0 pause 3.5 9; 1 work 3.6 12; 0 read 9; 0 work 9.05",
		},
		{name: "no lease is declared", history: "0 request 1; 0 work 1 4.5; 0 cut 2 9"},
		{name: "after its release", history: "0 request 1 3; 0 work 1 2.5; 0 request 2; 0 claim 2", want: "c0 late-work violation"},
		{name: "released and acquired again", history: "0 request 1 3; 0 work 1 2; 0 claim 2; 0 request 2.01 3; 0 work 2.1 3"},
		{name: "a takeover in a brief pause", declared: true, history: "0 request 1 3; 0 work 1 2.9; 0 pause 2 2.001; 1 work 2.1 5", want: "c0 late-work violation"},
		{name: "a takeover early in a pause", declared: true, history: "0 request 1 3; 0 work 1 2; 0 pause 2 7; 1 work 2.5 9; 0 request 7; 0 work 7.05", want: "c0 late-work violation"},
		{name: "a takeover late in a pause", declared: true, history: "0 request 1 3; 0 work 1 2; 0 pause 2 7; 1 work 4 9; 0 request 7; 0 work 7.05", want: "c0 stale-holder limitation"},
		{
			name: "a takeover just after a renewal", declared: true, want: "c0 late-work violation",
			history: "0 request 1; 0 request 3; 0 request 5; 0 work 1 6; 0 pause 5.1 5.101; 1 work 5.2 9",
		},
		{name: "a clock that is slightly wrong", declared: true, history: "0 work 1 4; 0 store-clock 2 0.001; 1 work 2.5 9", want: "c0 late-work violation"},
		{name: "a clock that is very wrong", declared: true, history: "0 work 1 4; 0 store-clock 2 6; 1 work 2.5 9", want: "c0 late-work limitation"},
		{name: "an early takeover", declared: true, history: "0 request 1; 0 work 1 1.2; 0 killed 1.25; 1 work 1.5 3", want: "c1 short-lease violation"},
		{name: "a stated lease that is shorter than declared", declared: true, history: "0 request 1 0.4; 0 work 1 1.2; 0 killed 1.25; 1 work 1.5 3", want: "c1 short-lease violation"},
		{name: "a takeover after a late renewal", declared: true, history: "0 request 1; 0 request 2.9; 0 work 1 2.9; 0 killed 2.95; 1 work 4 5"},
		{name: "a takeover after a release", declared: true, history: "0 request 1; 0 work 1 1.2; 0 claim 1.21; 0 killed 1.25; 1 work 1.5 3"},
		{name: "a takeover after a lost write", declared: true, history: "0 request 1; 0 work 1 1.2; 0 lost-write 1.1 1.2; 0 killed 1.25; 1 work 1.5 3"},
		{name: "an advisory lock", declared: true, work: history.Work{EndsWithProcess: true}, history: "0 request 1; 0 work 1 1.2; 0 killed 1.25; 1 work 1.5 3"},
		{name: "a failure without a fault", history: "0 work 1 3; 1 fails 2", want: "c1 replica-fails violation"},
		{name: "a failure after a fault", history: "0 work 1 3; 1 cut 1.5 1.6; 1 fails 2"},
		{name: "a leader gives up on a slow network", history: "0 work 1 3; 0 latency 2 9; 0 fails 3"},
		{name: "a failure after a crash that met an exit", history: "0 work 1 3; 0 crash 3; 0 exit 3; 1 fails 4"},
		{name: "a failure before a fault", history: "0 work 1 3; 1 fails 2; 1 cut 2.5 2.6", want: "c1 replica-fails violation"},
		{name: "a standby that fails if the lock is held", work: refuses, history: "0 work 1 3; 1 fails 2"},
		{name: "such a service fails at work", work: refuses, history: "0 work 1 3; 0 fails 3", want: "c0 replica-fails violation"},
		{name: "such a service loses a race", work: refuses, history: "0 work 1 3; 1 duplicate 0.5", want: "c1 replica-fails violation"},
		{name: "such a service hides the cause", work: refuses, history: "0 work 1 3; 1 rejected 2", want: "c1 replica-fails violation"},
		{name: "the lock of such a service is a row", work: refuses, history: "0 work 1 3; 1 duplicate-lock 2"},
		{name: "a refused release", history: "0 work 1 2; 0 refused 2.1; 1 request 2.2; 1 work 5 6", want: "c1 not-freed warning"},
		{name: "a release that only looks refused", history: "0 work 1 2; 0 refused 2.1; 1 request 4.9; 1 work 5 6"},
		{name: "a release after the takeover", history: "0 work 1 2; 1 work 4 4.5; 0 refused 4.6; 2 request 4.7; 2 work 8 9"},
		{name: "a wait without a release", history: "0 work 1 2; 0 request 2; 1 request 2.2; 1 work 5 6"},
		{name: "an overwritten lease", history: "1 claim 1 3; 1 work 1 3; 0 claim 2", want: "c0 overwrite violation"},
		{name: "an early takeover from a leader at work", history: "1 claim 1 3; 1 work 1 3.5; 1 cut 1.5 5; 0 claim 3 3", want: "c0 overwrite violation"},
		{name: "from one that has stopped", history: "1 claim 1 3; 1 work 1 2; 1 cut 1.5 5; 0 claim 3 3", want: "c0 early-takeover warning"},
		{name: "from one that is dead", history: "1 claim 1 3; 1 work 1 2; 1 killed 2; 0 claim 3 3", want: "c0 early-takeover warning"},
		{name: "from one that is only idle", history: "1 claim 1 3; 1 work 1 2; 0 claim 3 3", want: "c0 overwrite violation"},
		{name: "from one with a wrong clock", history: "1 claim 1 3; 1 work 1 2; 1 clock 1.5 5; 0 claim 3 3", want: "c0 overwrite violation"},
		{name: "the release of another's lease", history: "1 claim 1 3; 1 work 1 2; 1 cut 1.5 5; 0 claim 3", want: "c0 overwrite violation"},
		{name: "a lease that the server forgot", history: "1 claim 1 3; 1 work 1 3; 0 lost-write 1.2 1.3; 0 claim 2"},
		{name: "an expired lease", history: "1 claim 1 3; 1 work 1 3; 0 claim 4 3"},
		{name: "a released lease", history: "1 claim 1 3; 1 work 1 2; 1 claim 2; 0 claim 2.1 3"},
		{name: "perhaps released", history: "1 claim 1 3; 1 work 1 2; 1 maybe 2; 0 claim 2.1 3"},
		{name: "nobody works", history: "0 work 1 2; 0 killed 2", end: 30 * time.Second, want: "c1 stuck violation"},
		{name: "nobody works during a fault", history: "0 work 1 2; 0 cut 2 29", end: 30 * time.Second},
		{name: "a former leader leads again", history: "0 start 0; 1 start 1; 0 work 1 2; 0 cut 2 6; 1 work 5 9; 1 killed 9; 0 work 12 30"},
		{
			name: "a former leader never leads again", end: 40 * time.Second, want: "c0 stuck violation",
			history: "0 start 0; 1 start 1; 0 work 1 2; 0 cut 2 6; 1 work 5 9; 1 killed 9",
		},
		{
			name: "a standby waits on a half-open connection", end: 40 * time.Second, want: "c0 stuck warning",
			history: "0 start 0; 1 start 0; 1 work 1 9; 0 half-open 2 2; 1 killed 9",
		},
		{
			name: "a standby was restarted after a half-open connection", end: 40 * time.Second, want: "c0 stuck violation",
			history: "0 start 0; 1 start 0; 1 work 1 9; 0 half-open 2 2; 0 fails 3; 0 start 4; 1 killed 9",
		},
		{name: "work resumes too late", history: "0 work 1 2; 1 work 30 31", want: "c1 stuck violation"},
	} {
		h, stalls := workHistory(t, c.history)
		c.work.Every = history.Duration(100 * time.Millisecond)
		lease := history.Duration(3 * time.Second)
		p := history.Params{TTL: lease.D(), End: c.end, Stalls: stalls, Profile: &history.Profile{Lease: lease, Takeover: lease, Renewed: true, Work: c.work}}
		if c.declared {
			p.Contract.Lease, p.Profile.RenewEvery = history.Renewed, lease/3
		}
		v := Check(t.Context(), p, h)
		var got []string
		for _, s := range v.Symptoms {
			grade := s.Grade.String()
			if s.Undecided {
				grade = "undecided"
			}
			got = append(got, fmt.Sprintf("c%d %s %s", s.Client, s.Kind, grade))
		}
		if strings.Join(got, ", ") != c.want || v.Malformed != "" {
			t.Errorf("%s: got %q, want %q %s", c.name, got, c.want, v.Malformed)
		}
	}
}

// The story of late work must show the request from which the lease is counted.
func TestLateWorkCitesLastRenewal(t *testing.T) {
	h, _ := workHistory(t, "0 request 1 3; 0 read 3.9; 0 work 1.1 6.5")
	lease := history.Duration(3 * time.Second)
	work := history.Work{Every: history.Duration(100 * time.Millisecond)}
	v := Check(t.Context(), history.Params{TTL: lease.D(), Profile: &history.Profile{Lease: lease, Work: work}}, h)
	if len(v.Symptoms) != 1 || !slices.Contains(v.Symptoms[0].Events, 0) {
		t.Errorf("got %+v, want one symptom that cites the first event", v.Symptoms)
	}
}

func TestDeclaredLeaseOfApplication(t *testing.T) {
	const crash = "0 work 1 2; 0 crash 2; 0 killed 2"
	for _, c := range []struct {
		name, history, want string
		lease               history.LeaseKind
		end                 time.Duration
	}{
		{name: "a service soon stops", lease: history.Fixed, history: "0 request 1 3; 0 work 1.1 5; 1 work 4.2 9", want: "stale-holder limitation"},
		{name: "a service never stops", lease: history.Fixed, history: "0 request 1 3; 0 work 1.1 9; 1 work 4.2 9", want: "late-work violation"},
		{name: "a broken connection", lease: history.Connection, history: "0 work 1 3; 0 cut 2 2.1; 1 work 2.2 9", want: "stale-holder limitation"},
		{name: "it is never noticed", lease: history.Connection, history: "0 work 1 8; 0 cut 2 2.1; 1 work 2.2 9", want: "late-work violation"},
		{name: "a sound connection", lease: history.Connection, history: "0 work 1 3; 1 work 2.2 9", want: "late-work violation"},
		{name: "a permanent lease is left", lease: history.Permanent, history: crash, end: time.Minute, want: "stuck limitation"},
		{name: "an undeclared one", history: crash, end: time.Minute, want: "stuck violation"},
		{name: "nobody works without a fault", lease: history.Permanent, history: "0 work 1 2", end: time.Minute, want: "stuck violation"},
	} {
		h, _ := workHistory(t, c.history)
		lease := history.Duration(3 * time.Second)
		work := history.Work{Every: history.Duration(100 * time.Millisecond), GuessedExpiry: true}
		p := history.Params{TTL: lease.D(), End: c.end, Profile: &history.Profile{Lease: lease, Takeover: lease, Work: work}}
		if p.Contract.Lease = c.lease; c.lease == "" {
			p.Contract.Lease, p.Assumed.Lease = history.Renewed, history.Renewed
		}
		var got []string
		for _, s := range Check(t.Context(), p, h).Symptoms {
			got = append(got, fmt.Sprintf("%s %s", s.Kind, s.Grade))
			if s.Declare.Lease != "" {
				got = append(got, "unless "+string(s.Declare.Lease))
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
