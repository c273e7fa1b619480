package linearizability

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// randomHistory is like probeHistory, but returns the history of a simulated random run.
func randomHistory(text string) (history.Params, history.Events) {
	p, h := probeHistory(text)
	p.Kind = history.KindRandom
	p.Simulated = true
	return p, h
}

// outcome sums up the verdict of a random run: the failed properties, and in parentheses those with a limitation.
func outcome(v verdict.Verdict) string {
	var all []string
	for _, p := range v.Properties {
		switch {
		case p.Lacks != "":
			all = append(all, "("+p.Name+")")
		case p.Verdict == verdict.Violation && !p.Informational:
			all = append(all, p.Name)
		case p.Verdict == verdict.Unknown:
			all = append(all, p.Name+"?")
		}
	}
	return v.Malformed + strings.Join(all, " ")
}

const (
	overlaps = verdict.MutualExclusion
	excused  = "(" + verdict.MutualExclusion + ")"
)

func TestRandomRunHonorsTheContract(t *testing.T) {
	for _, c := range []struct{ history, want string }{
		{"fixed; acquire c0 0-1; acquire c1 2-899", overlaps},
		{"fixed; acquire c0 0-1; acquire c1 2-900", excused},
		{"fixed strict; acquire c0 0-1; acquire c1 2-900", overlaps},
		{"fixed deadline; acquire c0 0-1; acquire c1 2-2000", overlaps},
		{"fixed undeclared; acquire c0 0-1; acquire c1 2-2000", overlaps},
		{"fixed; acquire c0 0-1; renew c0 500-501; acquire c1 2-1399", overlaps},
		{"fixed; acquire c0 0-1; renew c0 500-501; acquire c1 2-1400", excused},
		{"fixed; acquire c0 0-1; renew c0 500-501 Background; acquire c1 2-1400", overlaps},
		{"fixed; acquire c0 0-1; ask c0 1000 TTL=1; acquire c1 2-950", overlaps},
		{"renewed; acquire c0 0-1; acquire c1 2-2000", overlaps},
		{"renewed; acquire c0 0-1; cut! c0 10-2000; acquire c1 2-1000", excused},
		{"renewed; acquire c0 0-1; cut! c1 10-900; acquire c1 2-1000", overlaps},
		{"renewed; acquire c0 0-1; cut! c0 10-300; acquire c1 2-1000", overlaps},
		{"renewed; acquire c0 0-1; store-clock! c0 10-300; acquire c1 2-200", excused},
		{"tied; acquire c0 0-1; cut! c0 10-2000; acquire c1 2-100", excused},
		{"tied; acquire c0 0-1; pause! c0 10-2000; acquire c1 2-1500", overlaps},
		{"permanent; acquire c0 0-1; cut! c0 10-2000; acquire c1 2-1500", overlaps},
		// A fault is no excuse if the holder has renewed since, or got the lock only long afterwards.
		{"renewed; acquire c0 0-1; cut! c0 10-600; renew c0 601-602 Background; acquire c1 2-1600", overlaps},
		{"renewed; acquire c2 1-2100; release c2 2101-2102; acquire c0 0-5000; cut! c0 10-2000; acquire c1 2-6000", overlaps},
		{"fixed; acquire c0 0-5000; cut! c0 10-2000; acquire c1 2-5001", overlaps},
		{"fixed; acquire c0 0-5000; skew! c0 10-; acquire c1 2-5001", overlaps},
		{"fixed; crash c0 1; acquire c0 2-1200; acquire c1 2-1201", overlaps},
		{"tied; acquire c0 0-5000; cut! c0 10-2000; acquire c1 2-5001", overlaps},
		// A fault makes a lease older only if the fault may have held up the grant.
		{"fixed; acquire c0 2000-5000; cut! c0 4100-4101; acquire c1 2002-5001", overlaps},
		{"fixed; acquire c0 2000-5000; cut! c0 4100-4900; acquire c1 2002-5001", excused},
		{"fixed; acquire c0 2000-5000; cut! c0 4100-4101; cut! c0 4500-4900; acquire c1 2002-5001", excused},
		{"fixed; acquire c0 0-5000 LeaseFrom=4800000000; cut! c0 10-4700; acquire c1 2-5001", overlaps},
		{"fixed; acquire c0 2000-5000 LeaseFrom=4100000000; cut! c0 4100-4101; acquire c1 2002-5001", excused},
		{"fixed; acquire c0 0-5000 LeaseFrom=4800000000; pause! c0 10-4799; acquire c1 2-5001", excused},
		// A server fault counts only once the lease has begun.
		{"renewed deadline; acquire c0 0-5000; lost-write! c0 10-11; acquire c1 2-5001", overlaps},
		{"renewed deadline; acquire c0 2000-5000; lost-write! c0 4990-4991; acquire c1 2002-5001", excused},
		// A fault from before the acquire excuses an overlap only if the lock has a session.
		{"renewed; cut! c0 10-600; acquire c0 2000-2001; acquire c1 2000-2002", overlaps + "?"},
		{"renewed session; cut! c0 10-600; acquire c0 2000-2001; acquire c1 2000-2002", excused},
		{"renewed strict; cut! c0 10-600; acquire c0 2000-2001; acquire c1 2000-2002", overlaps},
		// The excuse does not cover a loss signal that is late, if the profile has such a signal.
		{"renewed signal; acquire c0 0-1; cut! c0 10-3000; acquire c1 2-1000; lost c0 2000", excused},
		{"renewed signal; End=2001; acquire c0 0-1; cut! c0 10-3000; acquire c1 2-1000", excused + " loss-notification"},
		{"renewed; acquire c0 0-1; cut! c0 10-3000; acquire c1 2-1000; lost c0 2001", excused},
		{"renewed signal; acquire c0 0-1; pause! c0 10-3000; acquire c1 2-1000; lost c0 3500", excused},
		// A permanent lease stays behind only if a fault has hit its holder.
		{"permanent; LivenessTTLs=4 End=9000; acquire c0 0-1; crash c0 5; acquire c1 2-", "(progress)"},
		{"permanent strict; LivenessTTLs=4 End=9000; acquire c0 0-1; crash c0 5; acquire c1 2-", "progress"},
		{"permanent undeclared; LivenessTTLs=4 End=9000; acquire c0 0-1; crash c0 5; acquire c1 2-", "progress"},
		{"permanent; LivenessTTLs=4 End=9000; crash c2 2; acquire c0 3-4; release c0 5-6; acquire c1 7-", "progress"},
		{"permanent; acquire c0 0-1; crash c0 5; acquire c1 2-1000", "lease-retention"},
		// Tokens that are reported must rise, even if they are not promised.
		{"fixed; acquire c0 0-1 Token=3; acquire c1 2-900 Token=2", excused + " token-order"},
	} {
		p, h := randomHistory(c.history)
		if got := outcome(Check(t.Context(), p, h)); got != c.want {
			t.Errorf("%s\n\tgot %q, want %q", c.history, got, c.want)
		}
	}
}

func TestRandomRunReadsItsHeader(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name, history string
		change        func(*history.Params)
		want          string
	}{
		{"own ttl", "fixed; acquire c0 0-1; acquire c1 2-450", func(p *history.Params) { p.TTLs = []time.Duration{500 * ms} }, excused},
		{"other's ttl", "fixed; acquire c1 0-1; acquire c0 2-450", func(p *history.Params) { p.TTLs = []time.Duration{500 * ms} }, overlaps},
		{"no ttl", "fixed; acquire c0 0-1; acquire c1 2-2000", func(p *history.Params) { p.TTL = 0 }, overlaps},
		{"no profile", "fixed; acquire c0 0-1; acquire c1 2-2000", func(p *history.Params) { p.Profile = nil }, excused},
		{"an expiry shows a deadline", "fixed; acquire c0 0-1; acquire c1 2-2000; expire c0 2001",
			func(p *history.Params) { p.Profile = nil }, overlaps},
		{"an answer shows a deadline", "fixed; acquire c0 0-1; ask c0 2 TTL=900; acquire c1 2-2000",
			func(p *history.Params) { p.Profile = nil }, overlaps},
		{"a loss shows a signal", "renewed; acquire c0 0-1; cut! c0 10-3000; acquire c1 2-1000; lost c0 2001",
			func(p *history.Params) { p.Profile = nil }, excused + " loss-notification"},
		{"a failed renewal shows no signal", "fixed; acquire c0 0-1; acquire c1 2-1000; renew c0 3000-3001 fail; lost c0 3001",
			func(p *history.Params) { p.Profile = nil }, excused},
		{"paused", "renewed; acquire c0 0-1; acquire c1 2-1000",
			func(p *history.Params) { p.Paused = []history.Interval{{From: 10 * ms, To: 2000 * ms}} }, excused},
	} {
		p, h := randomHistory(c.history)
		c.change(&p)
		if got := outcome(Check(t.Context(), p, h)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// Rules 3 to 5 give a random run the verdict that they give a probe.
func TestRandomRunAppliesEveryRule(t *testing.T) {
	for text, want := range map[string]string{
		"renewed deadline; acquire c0 0-1; expire c0 1000":                        verdict.LeaseRetention,
		"fixed deadline; acquire c0 0-1; expire c0 1000":                          "",
		"renewed deadline; acquire c0 0-1; cut! c0 10-900; expire c0 1000":        "",
		"renewed deadline; acquire c0 0-1; cut! c1 10-900; expire c0 1000":        verdict.LeaseRetention,
		"renewed deadline; acquire c0 0-1; cut! c0 10-20; expire c0 1000":         "", // a warning
		"renewed deadline strict; acquire c0 0-1; cut! c0 10-20; expire c0 1000":  verdict.LeaseRetention,
		"fixed deadline; acquire c0 0-1500; expire c0 1500":                       verdict.LeaseRetention,
		"fixed; acquire c0 0-1; crash c0 5; acquire c1 2-400":                     verdict.LeaseRetention,
		"fixed; acquire c0 0-4500; cut! c1 4400-4401":                             verdict.Progress,
		"fixed; acquire c0 0-1; release c0 2-3; acquire c1 400-401 fail Try Held": verdict.Progress,
		"fixed; End=11000; acquire c0 0-1; release c0 2-":                         verdict.Termination,
		"fixed; acquire c0 0-1; release c0 2-3 info":                              verdict.Termination,
		"renewed; acquire c0 0-1; acquire c1 2-3 fail Held":                       verdict.Termination,
	} {
		p, h := probeHistory(text)
		if probe := Check(t.Context(), p, h); (probe.Verdict == verdict.Violation) != (want != "") {
			t.Errorf("%s\n\tthe probe has the verdict %v", text, probe.Verdict)
		}
		p, h = randomHistory(text)
		if got := outcome(Check(t.Context(), p, h)); got != want {
			t.Errorf("%s\n\tgot %q, want %q", text, got, want)
		}
	}
}

// What only a random run has excuses the symptoms that it can cause.
func TestRandomRunExcuses(t *testing.T) {
	const (
		ms      = time.Millisecond
		expires = "renewed deadline; acquire c0 0-1; expire c0 1000"
		refused = "acquire c0 2-3; release c0 4-5; acquire c1 400-401 fail Try Held"
		// A hand-off takes 10, and then c1 crashes while c2 waits.
		crashes = "tied; acquire c0 0-1; release c0 10-11; acquire c1 2-20; crash c1 100; "
	)
	outage := func(client int) func(*history.Params) {
		return func(p *history.Params) {
			p.Outages = []history.Interval{{Client: client, From: 300 * ms, To: 900 * ms}}
		}
	}
	for _, c := range []struct {
		name, history string
		change        func(*history.Params)
		want          string
	}{
		{"outage", expires, outage(0), ""},
		{"another's outage", expires, outage(1), verdict.LeaseRetention},
		{"slow link", expires, func(p *history.Params) { p.RoundTrips = []time.Duration{81 * ms} }, ""},
		{"fast link", expires, func(p *history.Params) { p.RoundTrips = []time.Duration{80 * ms} }, verdict.LeaseRetention},
		{"stall", expires + "; stall c-1 300-900", nil, ""},
		{"short stall", expires + "; stall c-1 300-310", nil, verdict.LeaseRetention},
		{"renewal turned off", expires, func(p *history.Params) { p.Promises.RenewalOff = true }, ""},
		{"faults not recorded", expires, func(p *history.Params) { p.Profile = nil }, ""},
		{"faults of its own", expires, func(p *history.Params) { p.UnrecordedFaults = true }, ""},
		{"own ttl", "fixed; acquire c0 0-1; crash c0 5; acquire c1 2-460", func(p *history.Params) { p.TTLs = []time.Duration{500 * ms} }, ""},
		{"restart", "fixed; acquire c0 0-1; crash c0 5; start! c0 300; acquire c1 2-400", nil, ""},
		{"short wait limit", "renewed; acquire c0 0-1; acquire c1 2-3 fail Held HasLimit", nil, ""},
		{"lost race", "fixed; acquire c0 0-3; acquire c1 1-4 fail Try", nil, ""},
		{"rejected in a race", "fixed; acquire c0 0-3; acquire c1 1-4 fail Try Detail=deadlock", nil, verdict.Termination},
		{"own thread", "fixed; " + refused + "; acquire c1 399-402", nil, ""},
		{"permit", "fixed; Holders=2; " + refused, nil, ""},
		{"ends with its connection", crashes + "acquire c2 30-620", nil, ""},
		{"outlasts its connection", crashes + "acquire c2 30-621", nil, "lease-retention?"},
		{"waiter cut off", crashes + "acquire c2 30-621; cut! c2 200-600", nil, ""},
	} {
		p, h := randomHistory(c.history)
		if c.change != nil {
			c.change(&p)
		}
		if got := outcome(Check(t.Context(), p, h)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// A stall, an outage or a fault excuses only what it can have caused.
func TestRandomRunOnARealServer(t *testing.T) {
	const (
		ms       = time.Millisecond
		expires  = "renewed deadline; acquire c0 0-1; renew c0 300-301 Background; expire c0 1300"
		twice    = expires + "; acquire c1 3000-3001; expire c1 4000"
		hangs    = "fixed; End=30000; acquire c0 0-1; release c0 2-"
		rejected = "fixed; acquire c0 9000-9002 info Detail=deadlock"
		short    = "fixed; acquire c0 9000-9001; renew c0 9003-9004 Background; crash c0 9005; acquire c1 9002-9400"
		waits    = "fixed; acquire c0 0-1; release c0 2-3; acquire c1 1000-6000"
		fails    = "fixed; acquire c0 0-1; release c0 2-3; acquire c0 100-101 info"
	)
	outage := func(client int, from, to time.Duration) func(*history.Params) {
		return func(p *history.Params) {
			p.Outages = []history.Interval{{Client: client, From: from * ms, To: to * ms}}
		}
	}
	bounded := func(change func(*history.Params)) func(*history.Params) {
		return func(p *history.Params) {
			p.LivenessTTLs = 4
			change(p)
		}
	}
	for _, c := range []struct {
		name, history string
		change        func(*history.Params)
		want          string
	}{
		{"one expiry", expires, nil, "lease-retention?"},
		{"two expiries", twice, nil, "lease-retention?"},
		{"three expiries", twice + "; acquire c2 6000-6001; expire c2 7000", nil, verdict.LeaseRetention},
		{"never renews", "renewed deadline; acquire c0 0-1; expire c0 1000", nil, verdict.LeaseRetention},
		{"renews another lease", "renewed deadline; acquire c0 0-1; expire c0 1000; acquire c1 2000-2001; release c1 4000-4001", nil, "lease-retention?"},
		{"expired grant", "fixed deadline; acquire c0 0-1500; expire c0 1500", nil, "lease-retention?"},
		{"one overlap", "renewed; acquire c0 0-1; acquire c1 2-2000", nil, overlaps},

		{"hang, short stall", hangs + "; stall c-1 15000-15090", nil, verdict.Termination},
		{"hang, long stall", hangs + "; stall c-1 1000-29000", nil, "termination?"},
		{"hang after a fault", hangs + "; cut! c0 1-200", outage(0, 1, 400), verdict.Termination},
		{"hang in an outage", hangs, outage(0, 1, 29000), ""},
		{"hang on a slow link", hangs, func(p *history.Params) { p.RoundTrips = []time.Duration{81 * ms} }, ""},
		{"stuck, short stall", waits + "; stall c-1 3000-3090", nil, verdict.Progress},
		{"stuck, slow server", waits, bounded(outage(history.AllClients, 1000, 6000)), "progress?"},
		{"stuck, one slow reply", waits, bounded(outage(history.AllClients, 1000, 1100)), verdict.Progress},

		{"error, old stall", rejected + "; stall c-1 100-190", nil, verdict.Termination},
		{"error, recent stall", rejected + "; stall c-1 8900-8990", nil, ""},
		{"one error", fails, nil, "termination?"},
		{"errors between grants", fails + "; acquire c1 4000-4001; release c1 4002-4003; acquire c1 4100-4101 info" +
			"; acquire c2 8000-8001; release c2 8002-8003; acquire c2 8100-8101 info", nil, verdict.Termination},

		{"short lease, old fault", short + "; cut! c3 10-20", nil, verdict.LeaseRetention},
		{"short lease, recent fault", short + "; cut! c0 8900-8990", nil, ""},
		{"short lease, old clock jump", short + "; jump! c1 10-11", nil, ""},
		{"short lease, wrong clock", short + "; skew! c1 10-9500", nil, ""},
	} {
		p, h := randomHistory(c.history)
		p.Simulated = false
		if c.change != nil {
			c.change(&p)
		}
		if got := outcome(Check(t.Context(), p, h)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestLatencyExcusesByItsAmount(t *testing.T) {
	for _, c := range []struct {
		until   int
		latency time.Duration
		want    string
	}{
		{2000, 20 * time.Millisecond, overlaps},
		{2000, 200 * time.Millisecond, excused},
		{20, 2 * time.Second, excused},
	} {
		p, h := randomHistory(fmt.Sprintf("renewed; acquire c0 0-1; delay! c0 10-%d; acquire c1 2-1000", c.until))
		for _, e := range h {
			if e.Fault != nil {
				*e.Fault = fault.Fault{Effect: fault.Latency, Amount: int64(c.latency)}
			}
		}
		if got := outcome(Check(t.Context(), p, h)); got != c.want {
			t.Errorf("%v until %d: got %q, want %q", c.latency, c.until, got, c.want)
		}
	}
}

func TestFaultExcusesByWhatItDid(t *testing.T) {
	const ms = time.Millisecond
	rare := fault.Fault{Effect: fault.LoseRequest, Chance: 1}
	clock := func(off time.Duration) fault.Fault {
		return fault.Fault{Effect: fault.StoreClock, Target: fault.Store, Amount: int64(off)}
	}
	for _, c := range []struct {
		lease string
		fault fault.Fault
		hits  []history.Interval
		want  string
	}{
		{"renewed", rare, nil, overlaps},
		{"renewed", rare, []history.Interval{{From: 300 * ms, To: 400 * ms}}, excused},
		{"renewed", rare, []history.Interval{{Client: 1, From: 300 * ms, To: 400 * ms}}, overlaps},
		{"renewed", rare, []history.Interval{{Client: history.AllClients, From: 300 * ms, To: 400 * ms}}, excused},
		{"tied", rare, nil, overlaps},
		{"tied", rare, []history.Interval{{From: 300 * ms, To: 400 * ms}}, excused},
		{"renewed", fault.Fault{Effect: fault.Latency, Amount: int64(ms)}, nil, overlaps},
		{"renewed deadline", clock(-ms), nil, overlaps},
		{"renewed deadline", clock(900 * ms), nil, excused},
	} {
		p, h := randomHistory(c.lease + "; acquire c0 0-1; cut! c0 10-3000; acquire c1 2-1000")
		p.Hits = c.hits
		p.RequestTimeout = 0
		for _, e := range h {
			if e.Fault != nil {
				*e.Fault = c.fault
			}
		}
		if got := outcome(Check(t.Context(), p, h)); got != c.want {
			t.Errorf("%s, %v, hits %v: got %q, want %q", c.lease, c.fault, c.hits, got, c.want)
		}
	}
}

func TestLostWriteHasOneGrade(t *testing.T) {
	const update = " Fenced Value="
	const repeated = "Tokens; acquire c0 0-1 Token=1; write c0 2" + update + "1; release c0 3-4; acquire c1 7-8 Token=1; write c1 9" + update + "1"
	for text, want := range map[string]string{
		"fixed; " + repeated:                                 "protected-effect-fenced",
		"fixed; " + repeated + "; lost-write! c0 5-6":        "(protected-effect-fenced)",
		"fixed strict; " + repeated + "; lost-write! c0 5-6": "protected-effect-fenced",
	} {
		p, h := randomHistory(text)
		if got := outcome(Check(t.Context(), p, h)); !slices.Contains(strings.Fields(got), want) {
			t.Errorf("%s\n\tgot %q, want %q in it", text, got, want)
		}
	}
}

func TestLostWriteExcusesOnlyWhatItCanCause(t *testing.T) {
	// In each of these parts of a history, two clients break a promise, at the given times.
	type part func(lock string, first, second int) string
	parts := map[string]part{
		verdict.ProtectedEffectFenced: func(lock string, first, second int) string {
			const turn = "; acquire c%[1]d %[2]d-%[2]d Token=1 Lock=%[3]s; write c%[1]d %[2]d Fenced Value=1; release c%[1]d %[2]d-%[2]d"
			return fmt.Sprintf(turn, 0, first, lock) + fmt.Sprintf(turn, 1, second, lock)
		},
		// The lease of c0 lasts until its renewal, but c1 holds the lock in between.
		verdict.LockLinearizability: func(lock string, first, second int) string {
			return fmt.Sprintf("; acquire c0 %[2]d-%[2]d Lock=%[1]s; acquire c1 %[3]d-%[3]d Lock=%[1]s; release c1 %[4]d-%[4]d; "+
				"renew c0 %[5]d-%[5]d; release c0 %[6]d-%[6]d", lock, first, second, second+1, second+2, second+3)
		},
	}
	for name, broken := range parts {
		for text, want := range map[string]string{
			broken("a", 4990, 5010):                           "(" + name + ")",
			broken("a", 9000, 9010):                           name,
			broken("a", 4990, 5010) + broken("a", 9000, 9010): name,
			broken("a", 4990, 5010) + broken("b", 9000, 9010): name,
		} {
			p, h := randomHistory("fixed; Tokens ShortestLease=900000000; lost-write! c0 5000-5001" + text)
			if got := outcome(Check(t.Context(), p, h)); !slices.Contains(strings.Fields(got), want) {
				t.Errorf("%s\n\tgot %q, want %q in it", text, got, want)
			}
		}
	}
	// The store had no recent write of this lock to lose.
	p, h := randomHistory("fixed; Tokens; lost-write! c0 5000-5001" + parts[verdict.ProtectedEffectFenced]("a", 10, 5010))
	if got := checked(t, verdict.ProtectedEffectFenced, p, h); got.Verdict != verdict.Violation {
		t.Errorf("a lock that was not in use: %s: %s", got.Verdict, got.Detail)
	}
}

func TestLostWriteMayShowLate(t *testing.T) {
	const (
		again   = "; acquire c0 9000-9001; release c0 9002-9003; acquire c1 9010-9011 fail Held Holder=0"
		refused = "acquire c0 5100-5101; renew c0 5300-5301 fail"
	)
	for text, want := range map[string]string{
		// The store has brought back a record of c0 only if c0 had just used the lock.
		"acquire c0 4990-4991; release c0 4992-4993" + again: "(lock-linearizability)",
		"acquire c2 4990-4991; release c2 4992-4993" + again: "lock-linearizability",
		// The header says that a further write was lost.
		refused + "; lost-writes c-1 5200000000": "(lock-linearizability)",
		refused:                                  "lock-linearizability",
	} {
		p, h := randomHistory("fixed; Release=held ShortestLease=900000000 ShortestHold=900000000; lost-write! c0 5000-5001; " + text)
		if got := outcome(Check(t.Context(), p, h)); !slices.Contains(strings.Fields(got), want) {
			t.Errorf("%s\n\tgot %q, want %q in it", text, got, want)
		}
	}
}

func TestPacketLossExcusesByWhatItDid(t *testing.T) {
	const renews = "; acquire c0 0-1; renew c0 333-334 Background"
	for text, want := range map[string]string{
		"renewed" + renews: overlaps,
		"tied" + renews:    overlaps,
		"renewed" + renews + "; renew c0 666-1500 Background":     excused,
		"renewed" + renews + "; renew c0 666- Background":         excused,
		"renewed" + renews + "; renew c0 666-667 Background info": excused,
		// The history does not show the requests that keep these leases alive.
		"renewed session" + renews: excused,
		"renewed; acquire c0 0-1":  excused,
	} {
		p, h := randomHistory(text + "; delay! c0 10-3000; acquire c1 2-1400")
		for _, e := range h {
			if e.Fault != nil {
				*e.Fault = fault.Fault{Effect: fault.PacketLoss, Amount: 10}
			}
		}
		if got := outcome(Check(t.Context(), p, h)); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestEachTTLIsPositive(t *testing.T) {
	p, h := randomHistory("fixed; acquire c0 0-1")
	p.TTLs = []time.Duration{0}
	if Validate(p, h) == nil {
		t.Error("a ttl of 0 is accepted, and would excuse every overlap")
	}
}

func TestRandomRunAdvisesToDeclare(t *testing.T) {
	for text, want := range map[string]string{
		"undeclared; acquire c0 0-1; acquire c1 2-2000":                  `declare its lease "fixed"`,
		"undeclared; acquire c0 0-1; cut! c0 10-2000; acquire c1 2-1000": `declare its lease "renewed"`,
		"undeclared; acquire c0 0-1; acquire c1 2-3":                     "overlap at that instant",
		"fixed; acquire c0 0-1; acquire c1 2-2000":                       "this lock lacks a deadline, and declares a fixed lease",
	} {
		p, h := randomHistory(text)
		if got := Check(t.Context(), p, h).Properties[0].Detail; !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want %q at its end", text, got, want)
		}
	}
}

// The same events get the same verdict on their overlaps, whether a probe or a random run recorded them.
func TestRandomRunAgreesWithProbe(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		script := genProbe(t)
		p, h := probeHistory(script)
		// Leave out what only a measurement can tell.
		p.Profile = &history.Profile{Deadline: p.Profile.Deadline, Renewed: p.Profile.Renewed, Session: true}
		probe := Check(t.Context(), p, h).Properties[0]
		p.Kind = history.KindRandom
		random := Check(t.Context(), p, h).Properties[0]
		if probe.Verdict != random.Verdict || probe.Informational != random.Informational || probe.Lacks != random.Lacks {
			t.Fatalf("%s\nprobe: %+v\nrandom run: %+v", script, probe, random)
		}
	})
}
