package linearizability

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

// probeHistory parses a history in milliseconds. Before the first ";" are the words that describe its lock.
// The ttl and the takeover time are 1000, the timeout 160, and a hand-off takes 10. So these are the bounds:
// 900 for the shortest lease, 1520 for an expiry, 250 for a release, 270 for a wake-up, 3000 for silence,
// and for patience 4020, 5540 near a fault, and 14020 after one.
func probeHistory(text string) (history.Params, history.Events) {
	const ms = time.Millisecond
	traits, text, _ := strings.Cut(text, ";")
	p, h := historytest.Parse(text)
	for i := range h {
		h[i].At, h[i].Since = h[i].At*int64(ms), h[i].Since*int64(ms)
	}
	for i := range p.Stalls {
		p.Stalls[i].From, p.Stalls[i].To = p.Stalls[i].From*ms, p.Stalls[i].To*ms
	}
	has := func(word string) bool { return strings.Contains(traits, word) }
	lease := history.Duration(1000 * ms)
	p.TTL, p.RequestTimeout, p.PollEvery, p.End, p.Strict = lease.D(), 160*ms, 100*ms, p.End*ms, has("strict")
	p.Profile = &history.Profile{
		Lease: lease, Takeover: lease, HandOff: history.Duration(10 * ms), Renewed: has("renewed"), Session: has("session"),
		Deadline: has("deadline"), LossSignal: has("signal"), Permanent: has("permanent"),
	}
	if has("tied") {
		p.Profile.Lease, p.Profile.Takeover = 0, history.Duration(ms)
	}
	return p, h
}

// probeCases has both sides of each bound and exemption. A limitation is in parentheses, and a symptom that
// is undecided ends with "?". A lone "?" is an unknown verdict without a symptom.
var probeCases = []struct{ history, want string }{
	// Exclusion
	{"fixed; acquire c0 0-1; release c0 5-6; acquire c1 2-7", ""},
	{"fixed; acquire c0 0-1; acquire c1 2-899", "two-holders"},
	{"fixed; acquire c0 0-1; acquire c1 2-900", "(stale-holder)"},
	{"fixed strict; acquire c0 0-1; acquire c1 2-900", "stale-holder"},
	{"fixed deadline; acquire c0 0-1; acquire c1 2-2000", "two-holders"},
	{"fixed; acquire c0 0-1 shared; acquire c1 2-3 shared", ""},
	{"fixed; acquire c0 0-1 shared; acquire c1 2-3", "two-holders"},
	{"fixed; acquire c0 0-1; acquire c1 2-3 Lock=b", ""},
	{"fixed; Holders=2; acquire c0 0-1; acquire c1 2-3", ""},
	{"fixed; Holders=2; acquire c0 0-1; acquire c1 2-3; acquire c2 4-5", "two-holders"},
	{"fixed; Holders=2; acquire c0 0-1 shared; acquire c1 2-3 shared; acquire c2 4-5", ""},
	{"fixed; acquire c0 0-1; acquire c0 2-3", "(shared-by-threads)"},
	{"fixed; acquire c0 0-1; acquire c0 2-950", ""},
	{"fixed; acquire c0 0-1; cut! c0 2-3; acquire c0 4-5", ""},
	{"fixed; NoRetake; acquire c0 0-1; acquire c0 2-3", "two-holders"},
	{"fixed; FencedOnly Tokens; acquire c0 0-1; acquire c1 2-3", ""},
	// A fixed lease counts from shortly before its last request, from a fault, or from a manual renewal.
	{"fixed; request! c0 1990; acquire c0 0-2000; acquire c1 2001-2789", "two-holders"},
	{"fixed; request! c0 1990; acquire c0 0-2000; acquire c1 2001-2790", "(stale-holder)"},
	{"fixed; request! c0 0; acquire c0 0-2000; acquire c1 2001-2299", "two-holders"},
	{"fixed; request! c0 0; acquire c0 0-2000; acquire c1 2001-2300", "(stale-holder)"},
	{"fixed; delay! c0 1-1500; acquire c1 2-1000; acquire c0 0-1501", "(stale-holder)"},
	{"fixed; delay! c0 1-1500; acquire c1 2-800; acquire c0 0-1501", "two-holders"},
	{"fixed; acquire c0 0-1; extend! c0 500-501; acquire c1 2-1399", "two-holders"},
	{"fixed; acquire c0 0-1; extend! c0 500-501; acquire c1 2-1400", "(stale-holder)"},
	{"fixed; acquire c0 0-1; extend! c0 500-501 info; acquire c1 2-1000", "(stale-holder)"},
	{"fixed; acquire c0 0-1; acquire c1 2-1000; extend! c0 1100-1101", "(stale-holder)"},
	// A renewed lease ends only by a fault of its own client, and not long after that.
	{"renewed; acquire c0 0-1; acquire c1 2-1500", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c0 10-1600; acquire c1 2-499", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c0 10-1600; acquire c1 2-500", "(stale-holder)"},
	{"renewed; acquire c0 0-1; acquire c1 2-1000; cut! c0 1001-1600", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c2 10-1600; acquire c1 2-1000", "two-holders"},
	{"renewed; acquire c0 0-1; skew! c0 10-1600; acquire c1 2-1000", "two-holders"},
	{"renewed; acquire c0 0-1; outage! c2 10-1600; acquire c1 2-1700", "(stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 10-20; acquire c1 2-3060", "(stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 10-20; acquire c1 2-3061", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c0 10-20; acquire c1 2-1000; release c1 1001-1002; acquire c2 5000-5001", "(stale-holder)"},
	{"renewed; cut! c0 0-10; acquire c0 11-12; acquire c1 13-1100", "two-holders"},
	{"renewed session; cut! c0 0-10; acquire c0 1529-1530; acquire c1 1531-1540", "(stale-holder)"},
	{"renewed session; cut! c0 0-10; acquire c0 1530-1531; acquire c1 1532-1540", "two-holders"},
	{"renewed tied; acquire c0 0-1; cut! c0 10-20; acquire c1 2-11", "(stale-holder)"},
	{"renewed tied; acquire c0 0-1; delay! c0 10-20; acquire c1 2-11", "two-holders"},
	{"renewed; acquire c0 0-1; stall c-1 600-934; acquire c1 2-1500", "two-holders?"},
	{"renewed; acquire c0 0-1; stall c-1 600-933; acquire c1 2-1500", "two-holders"},
	{"renewed; acquire c0 0-1; stall c-1 0-500; acquire c1 2-1500", "two-holders"},
	{"renewed; acquire c0 0-1; stall! c0 600-800; acquire c1 2-1500", "two-holders?"},
	{"renewed; acquire c0 0-1; stall c-1 0-900; acquire c1 2-900", "two-holders"},
	{"renewed deadline; acquire c0 0-1; stall c-1 600-1400; acquire c1 2-1500", "two-holders"},
	{"deadline; acquire c0 0-1; breach! c0 2-9; acquire c1 3-4; skip! c0 5", "(two-holders)"},
	// Downgrades
	{"deadline; acquire c0 0-1; downgrade! c0 2-900; release c0 2-900; acquire c1 3-899", "writer-in-downgrade"},
	{"deadline; acquire c0 0-1; downgrade! c0 2-1500; release c0 2-1500; acquire c1 3-900", ""},
	{"deadline; acquire c0 0-1; downgrade! c0 2-9; release c0 2-9; acquire c1 3-9", ""},
	{"deadline; acquire c0 0-1; downgrade! c0 2-9; release c0 2-9; acquire c1 3-4 shared", ""},
	{"deadline; acquire c0 0-1; downgrade! c0 2-9; release c0 2-9; outage! c0 3-4; acquire c1 5-6", ""},
	// Leases are kept
	{"renewed; acquire c0 0-1; lost c0 2000", "lease-lost"},
	{"renewed; acquire c0 0-1; expire c0 2000", "lease-lost"},
	{"renewed; acquire c0 0-1; release c0 2000-2001 fail", "lease-lost"},
	{"renewed; acquire c0 0-1; stall c-1 1500-1900; lost c0 2000", "lease-lost?"},
	{"fixed; acquire c0 0-1; expire c0 500", ""},
	{"fixed; acquire c0 0-1; lost c0 899", "lease-lost"},
	{"fixed; acquire c0 0-1; lost c0 900", ""},
	{"renewed; acquire c0 0-1; cut! c0 5-6; lost c0 2000", ""},
	{"renewed; acquire c0 0-1; cut! c1 5-6; lost c0 2000", "lease-lost"},
	{"renewed; acquire c0 0-1; lost c0 20; cut! c0 25-26; release c0 30-31", ""},
	{"renewed; acquire c0 0-1; lost c0 20; release c0 21-22; cut! c0 25-26", "lease-lost"},
	{"renewed; cut! c0 0-10; acquire c0 11-12; lost c0 1100", "lease-lost"},
	{"renewed session; cut! c0 0-10; acquire c0 11-12; lost c0 1100", ""},
	{"renewed session; cut! c0 0-10; acquire c0 1530-1531; lost c0 2600", "lease-lost"},
	{"renewed; outage! c0 0-10; acquire c1 10009-10010; lost c1 11000", ""},
	{"renewed; outage! c0 0-10; acquire c1 10010-10011; lost c1 11000", "lease-lost"},
	{"deadline; acquire c1 0-2000; expire c1 2000", "expired-grant"},
	{"deadline; request! c1 1; acquire c1 0-2000; expire c1 2000; stall c-1 1000-1400", "expired-grant?"},
	{"deadline; request! c1 1999; acquire c1 0-2000; expire c1 2000; stall c-1 1000-1400", "expired-grant"},
	{"deadline; request! c1 1; acquire c1 0-2000; expire c1 2000; delay! c0 0-1990", ""},
	{"deadline; request! c1 1749; request! c1 1995; acquire c1 0-2000; expire c1 2000; delay! c0 0-1990", ""},
	{"deadline; request! c1 1750; request! c1 1995; acquire c1 0-2000; expire c1 2000; delay! c0 0-1990", "expired-grant"},
	{"deadline; request! c1 1; acquire c1 0-2000; expire c1 2000; delay! c0 0-480", "expired-grant"},
	{"deadline; request! c1 1; acquire c1 0-2000; expire c1 2000; delay! c0 0-2081", "expired-grant"},
	{"deadline; acquire c1 1910-2000; expire c1 2000; delay! c0 0-1990", "expired-grant"},
	{"deadline; acquire c0 0-1; expire c0 990; lost c0 1100 Since=1", ""},
	// Loss signals
	{"renewed signal; End=16020; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000", "(stale-holder)"},
	{"renewed signal; End=16021; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000", "never-told (stale-holder)"},
	{"renewed signal; End=16021; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000; stall c-1 9000-9001", "never-told? (stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000; lost c0 2100", "(stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 5-; acquire c1 6-1000", "(stale-holder)"},
	{"renewed; End=20000; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000", "(stale-holder)"},
	{"fixed signal; End=5021; acquire c0 0-1; acquire c1 6-1000", "never-told (stale-holder)"},
	{"fixed signal; End=9000 Holders=2; acquire c0 0-1; acquire c1 6-1000", ""},
	{"renewed signal; End=9000 Holders=2; acquire c0 0-1; acquire c1 6-1000", ""},
	{"renewed signal; End=9000; acquire c0 0-1 shared; acquire c1 6-1000 shared", ""},
	// Progress
	{"fixed; End=4020; acquire c0 0-", ""},
	{"fixed; End=4021; acquire c0 0-", "stuck"},
	{"fixed; End=4021; acquire c0 0-; stall c-1 5-6; skip! c0 4020", "stuck?"},
	{"fixed; End=9000; acquire c0 0-; give-up c0 4020", ""},
	{"renewed; End=9000; acquire c1 0-1; acquire c0 2-; skip! c0 8999", "?"},
	{"renewed; End=9000 Holders=2; acquire c1 0-1; acquire c0 2-", "stuck"},
	{"renewed; End=9020; acquire c1 0-1; acquire c0 2-; release c1 5000-5001", ""},
	{"renewed; End=9021; acquire c1 0-1; acquire c0 2-; release c1 5000-5001", "stuck"},
	{"renewed; End=5550; acquire c1 0-1; acquire c0 2-; crash c1 10", ""},
	{"renewed; End=5551; acquire c1 0-1; acquire c0 2-; crash c1 10", "stuck"},
	{"renewed permanent; End=9000; acquire c1 0-1; acquire c0 2-; crash c1 10; skip! c0 8999", "(stuck)"},
	{"renewed permanent; End=9000; acquire c0 2-", "stuck"},
	{"fixed; End=9000; acquire c0 0-; cut! c1 1-", ""},
	{"fixed; End=14030; acquire c0 0-; cut! c0 1-10", ""},
	{"fixed; End=14031; acquire c0 0-; cut! c0 1-10", "stuck"},
	{"fixed; End=15000; acquire c0 0-; cut! c0 1-10; acquire c1 11-12; release c1 13-14", "no-recovery"},
	{"fixed; End=6000; cut! c1 0-1; acquire c0 2-3000 fail; acquire c0 3349-5900 fail", "stuck"},
	{"fixed; End=6000; cut! c1 0-1; acquire c0 2-3000 fail; acquire c0 3350-5900 fail", ""},
	// Calls return and succeed
	{"renewed; End=10002; acquire c0 0-1; release c0 2-", ""},
	{"renewed; End=10003; acquire c0 0-1; release c0 2-", "call-hangs"},
	{"renewed; End=10003; acquire c0 0-1; reenter! c0 2-", "call-hangs"},
	{"renewed; End=20000; acquire c0 0-1; release c0 2-; crash c0 9000", ""},
	{"renewed; End=20000; acquire c0 0-1; release c0 2-; pause! c0 3-9000", ""},
	{"renewed; End=20000; acquire c1 0-1; acquire c0 2-", ""},
	{"renewed; End=20000; acquire c1 0-1; acquire c0 2- Try", "call-hangs"},
	{"renewed; End=20000; acquire c1 0-1; acquire c0 2-; give-up c0 9999", "call-hangs"},
	{"fixed; acquire c0 0-100 info", "call-fails"},
	{"fixed; acquire c0 0-100 info; stall c-1 0-80", "call-fails"},
	{"fixed; acquire c0 0-100 info; stall c-1 0-81", "call-fails?"},
	{"fixed; acquire c0 0-100 fail Held", ""},
	{"fixed; acquire c0 0-100 info; give-up c0 50", ""},
	{"fixed; acquire c0 0-100 info; close c0 50-60", ""},
	{"fixed; cut! c1 0-1; acquire c0 2-100 info", ""},
	{"fixed; acquire c0 0-100 info; acquire c1 50-81", ""},
	{"fixed; acquire c0 0-100 info; acquire c1 50-80", "call-fails"},
	{"fixed; acquire c0 0-1; extend! c0 2-899 fail", "call-fails"},
	{"fixed; acquire c0 0-1; extend! c0 2-900 fail", ""},
	// Releases free the lock
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 260-261 fail Held Try", ""},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 261-262 fail Held Try", "not-freed"},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 261-262 fail Held Try; stall c-1 20-21", "not-freed?"},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 261-262 fail Held Try; acquire c2 200-300", ""},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 261-262 fail Held Try; acquire c2 3-5 fail; give-up c2 4", ""},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 500-501 fail Held Try; cut! c0 3-4", ""},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 500-501 fail Held Try; delay! c0 1-160", "not-freed"},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 500-501 fail Held Try; delay! c0 1-161", ""},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 500-501 fail Held Try; delay! c0 1-161; stall c-1 5-6", "not-freed?"},
	{"fixed; cut! c0 0-1; acquire c0 1520-1521; release c0 1521-1530; acquire c1 2000-2001 fail Held Try", ""},
	{"fixed; cut! c0 0-1; acquire c0 1520-1521; release c0 1522-1530; acquire c1 2000-2001 fail Held Try", "not-freed"},
	// Waiters wake up
	{"fixed; acquire c1 0-1; acquire c0 2-; release c1 5-10; acquire c2 280-281 Try", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-; release c1 5-10; acquire c2 281-282 Try", "missed-release"},
	{"fixed; acquire c1 0-1; acquire c0 2-; release c1 5-10; acquire c2 281-282 Try; stall c-1 20-21", "missed-release?"},
	{"fixed; acquire c1 0-1; acquire c0 2-; release c1 5-10; acquire c2 281-282 Try; delay! c0 3-11", ""},
	{"fixed; acquire c1 0-1; acquire c0 6-; release c1 5-10; acquire c2 281-282 Try", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-; release c1 5-10; acquire c2 281-282", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-1000; release c1 5-10", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-1000; release c1 5-10; stall c-1 20-500", "missed-release?"},
	// Requests end
	{"renewed; acquire c0 0-1; release c0 2-10; request! c0 3010", ""},
	{"renewed; acquire c0 0-1; release c0 2-10; request! c0 3011", "requests-continue"},
	{"renewed; acquire c0 0-1; release c0 2-10; request! c0 3011 Lock=b", ""},
	{"renewed; acquire c0 0-1; release c0 2-10; request! c0 3011; cut! c0 5-11", ""},
	{"renewed; acquire c0 0-1; request! c0 9000", ""},
	{"renewed; acquire c1 0-1; acquire c0 2-; request! c0 9000", ""},
	// Promises count too
	{"deadline; Tokens; acquire c0 0-1 Token=5; release c0 2-3; acquire c1 4-5 Token=4", "lock-linearizability token-order"},
}

func TestProbeSymptoms(t *testing.T) {
	for _, c := range probeCases {
		p, h := probeHistory(c.history)
		v := Check(t.Context(), p, h)
		var got []string
		want := OK
		for _, s := range v.Symptoms {
			switch {
			case s.Limitation:
				got = append(got, "("+string(s.Kind)+")")
			case s.Undecided:
				got, want = append(got, string(s.Kind)+"?"), Worst(want, Unknown)
			default:
				got, want = append(got, string(s.Kind)), Violation
			}
		}
		if v.Vacuous != "" {
			got, want = append(got, "?"), Unknown
		}
		if text := strings.Join(got, " "); text != c.want || v.Verdict != want {
			t.Errorf("%s\n\tgot %q and the verdict %v %s, want %q", c.history, text, v.Verdict, v.Malformed, c.want)
		}
		if _, explained := Decisive(v.Properties, v.Verdict); v.Verdict == Violation && !explained {
			t.Errorf("%s\n\tno property is violated", c.history)
		}
	}
}

func TestProbeVerdictFollowsFromItsFile(t *testing.T) {
	for _, c := range probeCases {
		p, h := probeHistory(c.history)
		var file bytes.Buffer
		if err := history.Write(&file, p, h); err != nil {
			t.Fatal(err)
		}
		readParams, read, err := history.Read(&file)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(Check(t.Context(), p, h), Check(t.Context(), readParams, read)); diff != "" {
			t.Errorf("%s: %s", c.history, diff)
		}
	}
}

func TestProbeExemptionsAreCounted(t *testing.T) {
	for text, want := range map[string][2]string{
		"fixed; acquire c0 0-1; acquire c1 2-900":                      {MutualExclusion, "checked 1; exempted 1 may-have-expired"},
		"renewed; acquire c0 0-1; cut! c0 5-6; lost c0 2000":           {LeaseKept, "checked 0; exempted 1 disturbed"},
		"fixed; End=4021; acquire c0 0-; stall c-1 5-6":                {Progress, "checked 0; exempted 1 stalled"},
		"renewed; End=9000; acquire c1 0-1; acquire c0 2-":             {Progress, "checked 1; exempted 1 may-be-held"},
		"fixed; cut! c1 0-1; acquire c0 2-100 info":                    {CallReturns, "checked 0; exempted 1 disturbed"},
		"renewed; acquire c0 0-1; release c0 2-10; request! c0 20":     {NoTaskLeak, "checked 1"},
		"fixed; acquire c0 0-1; release c0 2-10; acquire c1 11-12 Try": {NoSpuriousRefusal, "checked 1"},
		"fixed; acquire c1 0-1; acquire c0 2-1000; release c1 5-10":    {HandOff, "checked 0; exempted 1 may-be-held"},
		"fixed signal; acquire c0 0-1; acquire c1 6-950; lost c0 1000": {LossNotice, "checked 1"},
	} {
		p, h := probeHistory(text)
		v := Check(t.Context(), p, h)
		if got, _ := v.Property(want[0]); got.Counts() != want[1] {
			t.Errorf("%s: %s has %q, want %q", text, want[0], got.Counts(), want[1])
		}
	}
}

// Only a symptom that no stall can cause is final without a repetition.
func TestProbeSymptomsOfTiming(t *testing.T) {
	for text, want := range map[string]bool{
		"renewed; acquire c0 0-1; acquire c1 2-900":           false,
		"renewed; acquire c0 0-1; acquire c1 2-901":           true,
		"renewed deadline; acquire c0 0-1; acquire c1 2-1500": false,
		"renewed; acquire c0 0-1; lost c0 20":                 true,
		"fixed; End=4021; acquire c0 0-":                      true,
	} {
		p, h := probeHistory(text)
		if got := Check(t.Context(), p, h).Symptoms; len(got) != 1 || got[0].Timing != want {
			t.Errorf("%s: got %+v", text, got)
		}
	}
}
