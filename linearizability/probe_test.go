package linearizability

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// probeHistory parses a history in milliseconds. Before the first ";" are the words that describe its lock.
// The ttl and the takeover time are 1000, the timeout 160, and a hand-off takes 10. So these are the bounds:
// 900 for the shortest lease, 1520 for an expiry, 250 for a release, 333 for a brief fault, 270 for a wake-up, 3000
// for silence, and for the liveness timeout 4020, 5540 near a fault, and 14020 after one.
func probeHistory(text string) (history.Params, history.Events) {
	const ms = time.Millisecond
	traits, text, _ := strings.Cut(text, ";")
	p, h := historytest.Parse(text)
	for i := range h {
		h[i].At, h[i].NotBefore = h[i].At*int64(ms), h[i].NotBefore*int64(ms)
	}
	for i := range p.Stalls {
		p.Stalls[i].From, p.Stalls[i].To = p.Stalls[i].From*ms, p.Stalls[i].To*ms
	}
	for i := range p.Unanswered {
		p.Unanswered[i].From, p.Unanswered[i].To = p.Unanswered[i].From*ms, p.Unanswered[i].To*ms
	}
	p.InterruptedAt *= ms
	has := func(word string) bool { return strings.Contains(traits, word) }
	lease := history.Duration(1000 * ms)
	p.TTL, p.RequestTimeout, p.PollEvery, p.End, p.Strict = lease.D(), 160*ms, 100*ms, p.End*ms, has("strict")
	p.Profile = &history.Profile{
		Lease: lease, Takeover: lease, HandOff: history.Duration(10 * ms), Renewed: has("renewed"), Session: has("session"),
		Deadline: has("deadline"), LossSignal: has("signal"), Permanent: has("permanent"), Files: has("files"),
	}
	for word, kind := range map[string]history.LeaseKind{"tied": history.Connection, "permanent": history.Permanent} {
		if has(word) {
			p.Contract.Lease = kind
		}
	}
	p.Contract.Lease = cmp.Or(p.Contract.Lease, limits.MeasuredLeaseKind(*p.Profile, p.TTL))
	if has("undeclared") {
		p.Contract.Lease = ""
	}
	if has("short") {
		p.Profile.Lease, p.Profile.Takeover = lease/10, lease/10
	}
	if has("rounded") { // by its server, to between one and two seconds
		p.Profile.Lease, p.Profile.Takeover, p.Profile.HandOff = 2*lease, 2*lease, history.Duration(140*ms)
	}
	if has("sluggish") {
		p.Profile.HandOff = history.Duration(500 * ms)
	}
	if has("lazy") { // a brief fault then lasts up to 166
		p.Profile.RenewEvery = history.Duration(800 * ms)
	}
	if has("pausing") {
		p.Profile.RenewalPause = history.Duration(500 * ms)
	}
	if has("tied") {
		p.Profile.Lease, p.Profile.Takeover = 0, history.Duration(ms)
	}
	return p, h
}

// replaced begins a history in which c1 takes the lock while its holder c0 is cut off.
const replaced = "acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; "

// waited begins a history in which c0 waits long for the lock, and c1 is granted it just after c0.
const waited = "acquire c3 0-1; release c3 1998-1999; acquire c0 2-2000; acquire c1 2000-2001; "

// backingOff begins a history in which c0 has paused for 3000 between two requests before c1 releases the lock.
const backingOff = "acquire c1 0-1; request! c0 3; request! c0 1000; request! c0 4000; release c1 5000-5001; "

// probeCases has both sides of each bound and exemption. A limitation is in parentheses, a warning in
// brackets, and a symptom that is undecided ends with "?". A lone "?" is an unknown verdict without a symptom.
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
	{"fixed; acquire c0 0-1; acquire c0 2-3", "two-holders+threads"},
	{"fixed; SharedByThreads; acquire c0 0-1; acquire c0 2-3", "(shared-by-threads)"},
	{"fixed; SharedByThreads; acquire c0 0-1; acquire c0 2-3; release c0 4-5; acquire c1 6-7", "two-holders"},
	{"fixed; acquire c0 0-1; acquire c0 2-950", "(stale-holder)"},
	{"fixed; acquire c0 0-1; cut! c0 2-3; acquire c0 4-5", "two-holders+threads"},
	{"fixed; NoRetake; acquire c0 0-1; acquire c0 2-3", "two-holders"},
	{"fixed; FencedOnly Tokens; acquire c0 0-1; acquire c1 2-3", "(stale-holder)"},
	// A fixed lease counts from shortly before its last request, from a fault, or from a manual renewal.
	{"fixed; request! c0 1990; acquire c0 0-2000; acquire c1 2001-2789", "two-holders"},
	{"fixed; request! c0 1990; acquire c0 0-2000; acquire c1 2001-2790", "(stale-holder)"},
	{"fixed; request! c0 0; acquire c0 0-2000; acquire c1 2001-2299", "two-holders"},
	{"fixed; request! c0 0; acquire c0 0-2000; acquire c1 2001-2300", "(stale-holder)"},
	{"fixed; delay! c0 1-1500; acquire c1 2-1000 Token=2; acquire c0 0-1501 Token=1", "(stale-holder)"},
	{"fixed; late! c0 1-1500; request! c0 3; acquire c0 2-1499; acquire c1 1510-1511", "(stale-holder)"},
	{"fixed; late! c0 1-1500; request! c0 1200; request! c0 1498; acquire c0 2-1499; acquire c1 1510-1511", "two-holders"},
	{"fixed; delay! c0 1-1500; acquire c1 2-800; acquire c0 0-1501", "two-holders"},
	{"fixed; acquire c0 0-1; extend! c0 500-501; acquire c1 2-1399", "two-holders"},
	{"fixed; acquire c0 0-1; extend! c0 500-501; acquire c1 2-1400", "(stale-holder)"},
	{"fixed; acquire c0 0-1; extend! c0 500-501 info; acquire c1 2-1000", "(stale-holder)"},
	{"fixed; acquire c0 0-1; acquire c1 2-1000; extend! c0 1100-1101", "two-holders stale-renewal"},
	// A fault does not make the lease older if the client had recovered long before the grant.
	{"fixed; " + waited + "cut! c0 1100-1101; request! c0 1200; request! c0 1999", "two-holders"},
	{"fixed; " + waited + "cut! c0 1100-1101; request! c0 1050; request! c0 1999", "(stale-holder)"},
	{"fixed; " + waited + "cut! c2 800-801; request! c0 3", "two-holders"},
	{"fixed; " + waited + "skew! c2 10-1990; request! c0 3", "two-holders"},
	// A renewed lease ends only by a fault of its own client, and not long after that.
	{"renewed; acquire c0 0-1; acquire c1 2-1500", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c0 10-1600; acquire c1 2-899", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c0 10-1600; acquire c1 2-900", "(stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 2000-4000; acquire c1 2-2333", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c0 2000-4000; acquire c1 2-2334", "(stale-holder)"},
	{"renewed; acquire c0 0-1; acquire c1 2-1000; cut! c0 1001-1600", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c2 10-1600; acquire c1 2-1000", "two-holders"},
	{"renewed; acquire c0 0-1; skew! c0 10-1600; acquire c1 2-1000", "two-holders"},
	{"renewed; acquire c0 0-1; outage! c2 10-1600; acquire c1 2-1700", "(stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 10-420; acquire c1 2-3460", "(stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 10-420; acquire c1 2-3461", "two-holders"},
	{"renewed; cut! c0 1-420; acquire c0 0-421; acquire c1 5000-5001; release c1 5002-5003; cut! c0 6000-7010; " +
		"acquire c2 6001-7000; release c2 7005-7006; reenter! c0 7011-7012; ask c0 7021 NotBefore=7020 TTL=1", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c0 10-420; acquire c1 2-1000; release c1 1001-1002; acquire c2 5000-5001", "(stale-holder)"},
	{"renewed; cut! c0 0-300; acquire c0 301-302; acquire c1 303-1400", "two-holders"},
	// A waiter may have last renewed its lease an interval before the grant. A new or renewed lease has its full length.
	{"renewed lazy; acquire c0 0-2000; cut! c0 2001-2510; acquire c1 2002-2500", "(stale-holder)"},
	{"renewed lazy; acquire c0 1999-2000; cut! c0 2001-2510; acquire c1 2002-2500", "two-holders"},
	{"renewed lazy; acquire c0 0-1; renew! c0 1999-2000; cut! c0 2001-2510; acquire c1 2002-2500", "two-holders"},
	{"renewed session; cut! c0 0-400; acquire c0 1919-1920; acquire c1 1922-1930", "(stale-holder)"},
	{"renewed session; cut! c0 0-400; acquire c0 1920-1921; acquire c1 1923-1930", "two-holders"},
	{"renewed tied; acquire c0 0-1; cut! c0 10-20; acquire c1 2-11", "(stale-holder)"},
	{"renewed tied files; acquire c0 0-1; cut! c0 10-20; acquire c1 2-11", "two-holders"},
	{"renewed tied; acquire c0 0-1; delay! c0 10-20; acquire c1 2-11", "two-holders"},
	{"renewed; acquire c0 0-1; stall c-1 600-934; acquire c1 2-1500", "two-holders?"},
	{"renewed; acquire c0 0-1; stall c-1 600-933; acquire c1 2-1500", "two-holders"},
	{"renewed; acquire c0 0-1; stall c-1 0-500; acquire c1 2-3541", "two-holders"},
	{"renewed; acquire c0 0-1; stall! c0 600-800; acquire c1 2-1500", "two-holders?"},
	{"renewed; acquire c0 0-1; stall c-1 0-899; acquire c1 2-899", "two-holders"},
	{"renewed deadline; acquire c0 0-1; stall c-1 600-1400; acquire c1 2-1500", "two-holders"},
	{"deadline; acquire c0 0-1; store-clock! c0 2-9; acquire c1 3-4; skip! c0 5", "(two-holders) ?"},
	{"deadline; Replicated; lost-write! c0 2-9; acquire c1 3-4; lost-writes c-1 9-9", "unreplicated"},
	{"deadline; Replicated; lost-write! c0 2-9; acquire c1 3-9; lost-writes c-1 9-9", ""},
	{"deadline; Replicated; store-clock! c0 2-9; acquire c1 3-4", ""},
	{"deadline; lost-write! c0 2-9; acquire c1 3-4; lost-writes c-1 9-9", ""},
	// A cut or a delay that leaves time to renew excuses nothing.
	{"renewed; acquire c0 0-1; cut! c0 10-343; acquire c1 2-1000", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c0 10-344; acquire c1 2-1000", "(stale-holder)"},
	// The known pause of a client adds to a fault, unless the holder has stopped renewing.
	{"renewed; acquire c0 0-1; cut! c0 500-501; request! c0 1002; acquire c1 2-1100", "two-holders"},
	{"renewed pausing; acquire c0 0-1; cut! c0 500-501; request! c0 1002; acquire c1 2-1100", "(stale-holder)"},
	{"renewed pausing; acquire c0 0-1; cut! c0 500-501; request! c0 1501; acquire c1 2-1100", "(stale-holder)"},
	{"renewed pausing; acquire c0 0-1; cut! c0 500-501; request! c0 1502; acquire c1 2-1100", "two-holders"},
	{"renewed pausing; acquire c0 0-1; cut! c0 500-501; request! c0 600; acquire c1 2-1100", "two-holders"},
	{"renewed pausing; acquire c0 0-1; request! c0 1002; acquire c1 2-1100", "two-holders"},
	{"renewed; acquire c0 0-1; cut! c0 10-344; cut! c2 11-20; acquire c1 2-1000", "(stale-holder)"},
	{"renewed; acquire c0 0-1; delay! c0 10-343; acquire c1 2-1000", "two-holders"},
	{"renewed; acquire c0 0-1; delay! c0 10-344; acquire c1 2-1000", "(stale-holder)"},
	{"renewed lazy; acquire c0 0-1; cut! c0 10-176; acquire c1 2-1000", "two-holders"},
	{"renewed lazy; acquire c0 0-1; cut! c0 10-177; acquire c1 2-1000", "(stale-holder)"},
	{"renewed; acquire c0 0-1; pause! c0 10-20; acquire c1 2-1000", "two-holders"},
	{"renewed; acquire c0 0-1; pause! c0 10-344; acquire c1 2-1000", "(stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 10-200; pause! c0 500-700; acquire c1 2-1000", "(stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 10-200; pause! c0 1500-1700; acquire c1 2-2000", "two-holders"},
	{"renewed; acquire c0 0-1; outage! c0 10-20; acquire c1 2-1000", "(stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 10-20; cut! c0 30-900; acquire c1 2-1000", "(stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 10-21; cut! c0 20-900; acquire c1 2-1000", "(stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 10-20; stall c-1 600-934; acquire c1 2-1000", "two-holders?"},
	{"renewed session; cut! c0 0-333; acquire c0 335-336; acquire c1 337-1300", "two-holders"},
	{"renewed session; cut! c0 0-334; acquire c0 335-336; acquire c1 337-1300", "(stale-holder)"},
	// A stale holder has the lower token, whichever was told of its grant first.
	{"fixed; acquire c0 0-1 Token=3; acquire c1 2-900 Token=2", "stale-token (stale-holder)"},
	{"fixed; acquire c0 0-1 Token=2; acquire c1 2-900 Token=2", "stale-token (stale-holder)"},
	{"fixed; acquire c0 0-1 Token=3; acquire c1 2-900 Token=0", "(stale-holder)"},
	{"fixed; acquire c0 0-1 Token=3; acquire c1 2-899 Token=2", "two-holders"},
	{"fixed; delay! c0 1-1500; acquire c1 2-1000 Token=2; acquire c0 0-1501 Token=3", "stale-token (stale-holder)"},
	{"fixed; Holders=2; acquire c0 0-1 Token=3; acquire c1 2-800 Token=1; acquire c2 3-900 Token=2", "(stale-holder)"},
	{"fixed; delay! c0 1-1700; acquire c1 2-1000 Token=2; acquire c0 0-1799 Token=3", "stale-token (stale-holder)"},
	{"fixed; delay! c0 1-1700; acquire c1 2-1000 Token=2; acquire c0 0-1800 Token=3", "(stale-holder)"},
	// If a fault held up the later of two grants, either may be the stale one, and one of the holders must be told.
	{"renewed signal; End=9000; delay! c0 1-1040; acquire c1 2-1038 Token=2; acquire c0 0-1041 Token=1; lost c0 1400", "(stale-holder)"},
	{"renewed signal; End=3000; delay! c0 1-1040; acquire c1 2-1038 Token=2; acquire c0 0-1041 Token=1", "told-late (stale-holder)"},
	// Otherwise the first must be told, even if its successor leaves at once.
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000; release c1 1001-1002", "never-told told-late (stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-3; cut! c0 5-2000; cut! c1 4-500; acquire c1 2-1000; release c1 1001-1002",
		"never-told told-late (stale-holder)"},
	// A fixed lease that waited behind a stalled client counts from its request.
	{"fixed; cut! c0 1-1750; request! c1 4; acquire c1 3-1760; acquire c2 1790-1800", "(stale-holder)"},
	{"fixed; cut! c0 1-1750; request! c1 1600; request! c1 1755; acquire c1 3-1760; acquire c2 1790-1800", "two-holders"},
	// A reentry may take a lock that was lost and is free again. It is then held until its release.
	{"renewed; End=20000; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c1 1001-1002; reenter! c0 1011-1012; acquire c2 1013-", "(stale-holder)"},
	{"renewed; End=20000; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c1 1001-1002; reenter! c0 1011-1012 fail; acquire c2 1013-",
		"stuck (stale-holder)"},
	{"renewed; End=20000; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c1 1001-1002; reenter! c0 1011-1012; release c0 1100-1101; acquire c2 1013-",
		"stuck-waiter (stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c1 1001-1002; reenter! c0 1011-1012", "(stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; reenter! c0 1011-1012", "never-told told-late (stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c1 1001-1002; " +
		"lost c0 4000 NotBefore=1; reenter! c0 4001-4002; resume c0 4003", ""},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c1 1001-1002; " +
		"lost c0 4000 NotBefore=1; resume c0 4003; ask c0 4005 NotBefore=4004 TTL=1; acquire c2 4001-4002", "two-holders never-told told-late"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c1 1001-1002; " +
		"lost c0 1003 NotBefore=1; reenter! c0 1011-1012; resume c0 1013; pause! c0 1100-2200; acquire c2 1101-2100; release c2 2101-2102",
		"never-told told-late (stale-holder)"},
	// An answer after such a reentry is about the new lease, and an answer before it about the old one.
	{"renewed; " + replaced + "release c1 1005-1006; reenter! c0 1011-1012; ask c0 1021 NotBefore=1020 TTL=1", "(stale-holder)"},
	{"renewed; " + replaced + "release c1 1005-1006; reenter! c0 1011-1012 fail; ask c0 1021 NotBefore=1020 TTL=1", "two-holders"},
	{"renewed; " + replaced + "release c1 1015-1016; reenter! c0 1011-1012; ask c0 1021 NotBefore=1020 TTL=1", "two-holders"},
	{"renewed; " + replaced + "release c1 1005-1006; ask c0 1008 NotBefore=1007 TTL=1; reenter! c0 1011-1012; " +
		"ask c0 1021 NotBefore=1020 TTL=1", "two-holders"},
	{"renewed; " + replaced + "release c1 1005-1006; reenter! c0 1011-1012; acquire c2 1013-1014; ask c0 1021 NotBefore=1020 TTL=1", "two-holders"},
	{"renewed; " + replaced + "release c1 1005-1006; reenter! c0 1011-1012 shared; ask c0 1021 NotBefore=1020 TTL=1", "two-holders"},
	{"renewed; " + replaced + "release c1 1005-1006; reenter! c0 1011-1013; request! c0 1012; reenter! c0 1015-1016; " +
		"ask c0 1021 NotBefore=1020 TTL=1", "(stale-holder)"},
	{"renewed; acquire c0 0-1 shared; cut! c0 2-1010; acquire c1 3-1000; release c1 1005-1006; reenter! c0 1011-1012 shared; " +
		"ask c0 1021 NotBefore=1020 TTL=1", "(stale-holder)"},
	{"renewed deadline; " + replaced + "release c1 1005-1006; reenter! c0 1011-1012; ask c0 1021 NotBefore=1020 TTL=1", "two-holders"},
	{"renewed; " + replaced + "release c1 1005-1006; reenter! c0 1011-1012; ask c0 1021 NotBefore=1020 TTL=1; request! c0 0", "two-holders"},
	{"renewed; " + replaced + "release c1 1005-1006; reenter! c0 1011-1012; ask c0 1021 NotBefore=1020 TTL=1; " +
		"reenter! c0 1031-1032; ask c0 1041 NotBefore=1040 TTL=1", "(stale-holder)"},
	{"fixed; acquire c0 0-1 Token=2; acquire c1 3-1000 Token=2; release c1 1005-1006; reenter! c0 1011-1012; ask c0 1021 NotBefore=1020 TTL=1",
		"stale-token (stale-holder)"},
	// A holder that waits for its reentry cannot ask. That excuses no silence before or after.
	{"renewed signal; End=9000; acquire c0 0-1; cut! c0 3-1010; reenter! c0 2-3000 fail; acquire c1 4-1000; lost c0 4000", "(stale-holder)"},
	{"renewed signal; End=9000; acquire c0 0-1; cut! c0 3-1010; reenter! c0 2-3000 fail; acquire c1 4-1000; lost c0 4001", "told-late (stale-holder)"},
	{"renewed signal; End=9000; acquire c0 0-1; cut! c0 3-1010; reenter! c0 2500-3000 fail; acquire c1 4-1000; lost c0 3001", "told-late (stale-holder)"},
	// A rival that does not count excuses no silence about the next one.
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c1 1001-1002; reenter! c0 1011-1012; acquire c2 1013-1014",
		"never-told told-late (stale-holder)"},
	{"fixed signal; End=20000; delay! c0 1-1040; acquire c1 2-1038 Token=2; acquire c0 0-1041 Token=1; lost c0 1100; acquire c2 1101-2040",
		"never-told told-late (stale-holder)"},
	// A brief fault in the rival's acquire does not make it the stale one.
	{"fixed signal; End=20000; acquire c1 0-1010 Token=2; cut! c1 1-5; acquire c0 6-7 Token=1; release c1 1011-1012",
		"never-told told-late (stale-holder)"},
	// The lease that a reentry takes ends like any other.
	{"fixed deadline; End=20000; acquire c0 0-1; expire c0 990; reenter! c0 1500-1501; acquire c1 1502-", "stuck-waiter"},
	{"fixed deadline; End=20000; acquire c0 0-1; expire c0 990; reenter! c0 1500-1501; acquire c1 1502-2600", ""},
	{"renewed; End=30000; acquire c0 0-1; cut! c0 2-1010; lost c0 900; reenter! c0 1011-1012; " +
		"acquire c1 1013-1014; release c1 1015-1016; acquire c2 1017-", "stuck"},
	// Reentries
	{"deadline; acquire c0 0-1; expire c0 990; acquire c1 2-1000; reenter! c0 1100-1101", "two-holders"},
	{"deadline; acquire c0 0-1; expire c0 990; acquire c1 2-1000; reenter! c0 1100-1101 fail", ""},
	{"deadline; acquire c0 0-1; expire c0 990; acquire c1 2-1000; reenter! c0 1100-1101; release c1 1101-1102", ""},
	{"deadline; acquire c0 0-1; expire c0 990; acquire c1 2-1000 Lock=b; reenter! c0 1100-1101", ""},
	{"deadline; acquire c0 0-1; expire c0 990; acquire c1 2-1000 shared; reenter! c0 1100-1101", "two-holders"},
	{"deadline; acquire c0 0-1; expire c0 990; acquire c1 2-1000 shared; reenter! c0 1100-1101 shared", ""},
	{"deadline; acquire c0 0-1; expire c0 990; acquire c1 2-1000; reenter! c0 1100-1101 shared", "two-holders"},
	{"deadline; acquire c0 0-1 shared; expire c0 990; acquire c1 2-1000 shared; reenter! c0 1100-1101", ""},
	{"deadline; Holders=2; acquire c0 0-1; expire c0 990; acquire c1 2-1000; reenter! c0 1100-1101", ""},
	{"fixed; acquire c0 0-1; acquire c1 2-1000; lost c0 1100; reenter! c0 1100-1101", "two-holders"},
	{"fixed; acquire c0 0-1; acquire c1 2-1000; lost c0 1101; reenter! c0 1100-1101", "(stale-holder)"},
	{"fixed; acquire c0 0-1; lost c0 950; acquire c1 999-1000; reenter! c0 1897-1898", "two-holders"},
	{"fixed; acquire c0 0-1; lost c0 950; acquire c1 999-1000; reenter! c0 1898-1899", "(stale-holder)"},
	// Downgrades
	{"deadline; acquire c0 0-1; downgrade! c0 2-900; release c0 2-900; acquire c1 3-899", "two-holders"},
	{"deadline; acquire c0 0-1; downgrade! c0 2-1500; release c0 2-1500; acquire c1 3-900", ""},
	{"deadline; acquire c0 0-1; downgrade! c0 2-9; release c0 2-9; acquire c1 3-9", ""},
	{"deadline; acquire c0 0-1; downgrade! c0 2-9; release c0 2-9; acquire c1 3-4 shared", ""},
	{"deadline; acquire c0 0-1; downgrade! c0 2-9; release c0 2-9; outage! c0 3-4; acquire c1 5-6", "two-holders"},
	// Leases are kept
	{"renewed; acquire c0 0-1; lost c0 2000", "lease-lost"},
	{"renewed; acquire c0 0-1; expire c0 2000", "lease-lost"},
	{"renewed; acquire c0 0-1; release c0 2000-2001 fail", "lease-lost"},
	{"renewed; acquire c0 0-1; stall c-1 1500-1900; lost c0 2000", "lease-lost?"},
	{"fixed; acquire c0 0-1; expire c0 500", ""},
	{"fixed; acquire c0 0-1; lost c0 899", "lease-lost"},
	{"fixed; acquire c0 0-1; lost c0 900", ""},
	{"renewed; acquire c0 0-1; cut! c0 5-339; lost c0 2000", ""},
	{"renewed; acquire c0 0-1; cut! c1 5-6; lost c0 2000", "lease-lost"},
	{"renewed; acquire c0 0-1; lost c0 20; cut! c0 180-600; release c0 630-631", ""},
	{"renewed; acquire c0 0-1; lost c0 20; cut! c0 181-600; release c0 630-631", "lease-lost"},
	{"renewed; cut! c0 0-300; acquire c0 301-302; lost c0 1400", "lease-lost"},
	{"renewed session; cut! c0 0-400; acquire c0 401-402; lost c0 1400", ""},
	{"renewed session; cut! c0 0-10; acquire c0 1531-1532; lost c0 2600", "lease-lost"},
	{"renewed; outage! c0 0-10; acquire c1 10010-10011; lost c1 11000", ""},
	{"renewed; outage! c0 0-10; acquire c1 10011-10012; lost c1 11000", "lease-lost"},
	{"deadline; acquire c1 0-2000; expire c1 2000", "expired-grant"},
	{"fixed deadline; acquire c0 0-4; expire c0 4; skew! c0 7-2000", ""}, // a deadline by the wall clock has jumped back
	{"fixed deadline; acquire c0 0-4; expire c0 4; skew! c1 7-2000", "expired-grant"},
	{"deadline; request! c1 1; acquire c1 0-2000; expire c1 2000; stall c-1 1000-1400", "expired-grant?"},
	{"deadline; request! c1 1050; request! c1 1999; acquire c1 0-2000; expire c1 2000; stall c-1 1000-1400", "expired-grant?"},
	{"deadline; request! c1 1999; acquire c1 0-2000; expire c1 2000; stall c-1 1000-1400", "expired-grant"},
	{"deadline; request! c1 1; acquire c1 0-2000; expire c1 2000; delay! c0 0-1990", ""},
	{"deadline; request! c1 1749; request! c1 1995; acquire c1 0-2000; expire c1 2000; delay! c0 0-1990", ""},
	{"deadline; request! c1 1750; request! c1 1995; acquire c1 0-2000; expire c1 2000; delay! c0 0-1990", "expired-grant"},
	{"deadline; request! c1 1; acquire c1 0-2000; expire c1 2000; delay! c0 0-480", "expired-grant"},
	{"deadline; request! c1 1; acquire c1 0-2000; expire c1 2000; delay! c0 0-2081", "expired-grant"},
	{"deadline; acquire c1 1910-2000; expire c1 2000; delay! c0 0-1990", "expired-grant"},
	{"deadline; acquire c0 0-1; expire c0 990; lost c0 1100 NotBefore=1", ""},
	// A brief fault that costs the lease is a warning if the holder is told in time.
	{"renewed; acquire c0 0-1; cut! c0 5-338; lost c0 2000", "[lease-dropped]"},
	{"renewed; acquire c0 0-1; cut! c0 5-6; release c0 7-10 fail", "[lease-dropped]"},
	{"renewed; acquire c0 0-1; release c0 2-10 fail; cut! c0 5-6", ""}, // it was sent twice, and the first has freed the lock
	{"renewed strict; acquire c0 0-1; cut! c0 5-338; lost c0 2000", "lease-dropped"},
	{"renewed signal; acquire c0 0-1; cut! c0 5-6; lost c0 999; acquire c1 7-1000", "[lease-dropped]"},
	{"renewed signal; acquire c0 0-1; cut! c0 5-6; lost c0 1001; acquire c1 7-1000", "two-holders [lease-dropped]"},
	{"renewed deadline; acquire c0 0-1; cut! c0 5-6; expire c0 990; acquire c1 7-1000", "[lease-dropped]"},
	{"renewed session; cut! c0 0-10; acquire c0 11-12; lost c0 1100", "[lease-dropped]"},
	{"renewed; cut! c0 0-10; acquire c0 11-12; lost c0 1100", "lease-lost"},
	{"renewed; acquire c0 0-1; cut! c0 5-6; pause! c0 7-8; lost c0 2000", ""},
	{"renewed tied; acquire c0 0-1; cut! c0 5-6; lost c0 7", ""},
	{"fixed; acquire c0 0-1; cut! c0 5-6; lost c0 900", ""},
	{"renewed; acquire c0 0-1; cut! c0 5-6; lost c0 2000; stall c-1 1500-1833", "[lease-dropped]"},
	{"renewed; acquire c0 0-1; cut! c0 5-6; lost c0 2000; stall c-1 1500-1834", "lease-dropped?"},
	{"renewed strict; acquire c0 0-1; cut! c0 5-6; lost c0 2000; stall c-1 1500-1834", "lease-dropped?"},
	{"renewed; acquire c0 0-1; cut! c0 5-6; skip! c0 7; lost c0 2000", "[lease-dropped] ?"},
	// Loss signals
	{"renewed signal; End=16020; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000", "told-late (stale-holder)"},
	{"renewed signal; End=16021; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000", "never-told told-late (stale-holder)"},
	{"renewed signal; End=16021; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000; stall c-1 9000-9001", "told-late never-told? (stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000; lost c0 2000", "(stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000; lost c0 2001", "told-late (stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000; lost c0 2001; stall c-1 1500-1501", "told-late? (stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; pause! c0 5-2000; acquire c1 6-1000; lost c0 3000", "(stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; pause! c0 5-2000; acquire c1 6-1000; lost c0 3001", "told-late (stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 5-2000; pause! c2 5-2000; acquire c1 6-1000; lost c0 2001", "told-late (stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; cut! c0 5-; acquire c1 6-1000", "told-late (stale-holder)"},
	{"renewed signal; End=20000; acquire c0 0-1; pause! c0 5-; acquire c1 6-1000", "(stale-holder)"},
	{"renewed; End=20000; acquire c0 0-1; cut! c0 5-2000; acquire c1 6-1000", "(stale-holder)"},
	{"fixed signal; End=5020; acquire c0 0-1; acquire c1 6-1000", "told-late (stale-holder)"},
	{"fixed signal; End=5021; acquire c0 0-1; acquire c1 6-1000", "never-told told-late (stale-holder)"},
	{"fixed signal deadline; End=5020; acquire c0 0-1; expire c0 990; acquire c1 6-1000", ""},
	{"fixed signal deadline; End=5021; acquire c0 0-1; expire c0 990; acquire c1 6-1000", "never-told"},
	{"renewed signal deadline; End=16021; acquire c0 0-1; cut! c0 5-2000; expire c0 990; acquire c1 6-1000", "never-told"},
	{"renewed signal deadline; End=16021; acquire c0 0-1; cut! c0 5-2000; expire c0 990; acquire c1 6-1000; lost c0 2500", ""},
	{"fixed signal deadline; End=9000; acquire c0 0-1; expire c0 990; acquire c1 6-1000; lost c0 5020", ""},
	{"fixed signal deadline; End=9000; acquire c0 0-1; expire c0 990; acquire c1 6-1000; release c0 5020-5021", ""},
	{"fixed signal; End=9000 Holders=2; acquire c0 0-1; acquire c1 6-1000", ""},
	{"renewed signal; End=9000 Holders=2; cut! c0 0-1; acquire c0 2-3; acquire c1 999-1000", ""},
	{"renewed signal; End=9000 Holders=2; acquire c2 0-1; acquire c0 2-3; cut! c0 4-2000; acquire c1 6-1000", "told-late (stale-holder)"},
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
	{"renewed; End=9021; acquire c1 0-1; acquire c0 2-; release c1 5000-5001", "stuck-waiter"},
	{"renewed; End=5550; acquire c1 0-1; acquire c0 2-; crash c1 10", ""},
	{"renewed; End=5551; acquire c1 0-1; acquire c0 2-; crash c1 10", "stuck-waiter"},
	{"renewed permanent; End=9000; acquire c1 0-1; acquire c0 2-; crash c1 10; skip! c0 8999", "(stuck)"},
	{"renewed permanent; End=9000; acquire c0 2-", "stuck"},
	{"renewed permanent; End=9000; acquire c1 0-1; release c1 2-5 info; cut! c1 3-4; acquire c0 6-", "(stuck)"},
	{"renewed permanent; End=9000; acquire c1 0-1; release c1 2-5 info; cut! c1 3-4; acquire c0 6-; repeat! c1 7-8", "stuck"},
	{"renewed; End=20000; crash c1 10; acquire c1 30-", ""},
	{"renewed; End=14050; crash c1 10; start! c1 20; acquire c1 30-", ""},
	{"renewed; End=14051; crash c1 10; start! c1 20; acquire c1 30-", "stuck"},
	{"fixed; End=9000; acquire c0 0-; cut! c1 1-", ""},
	{"fixed; End=14430; acquire c0 0-; cut! c0 1-410", ""},
	{"fixed; End=14431; acquire c0 0-; cut! c0 1-410", "stuck"},
	{"fixed; End=15000; acquire c0 0-; cut! c0 1-10; acquire c1 11-12; release c1 13-14", "stuck-waiter"},
	{"fixed; End=6000; pause! c1 0-1; acquire c0 2-3000 fail; acquire c0 3349-5900 fail", "stuck"},
	{"fixed; End=6000; pause! c1 0-1; acquire c0 2-3000 fail; acquire c0 3350-5900 fail", ""},
	// A holder that was replaced keeps nobody waiting, even if it does not know.
	{"fixed; End=5120; acquire c0 0-1; acquire c1 2-1000; release c1 1100-1101; acquire c2 1002-", "(stale-holder)"},
	{"fixed; End=5121; acquire c0 0-1; acquire c1 2-1000; release c1 1100-1101; acquire c2 1002-", "stuck-waiter (stale-holder)"},
	{"fixed; End=9000; acquire c0 0-1 shared; acquire c1 2-3 shared; release c1 4-5; acquire c2 6-", ""},
	// A later grant does not make up for the time before it was asked for.
	{"renewed; End=5000; acquire c0 0-; acquire c1 4020-4030", ""},
	{"renewed; End=5000; acquire c0 0-; acquire c1 4021-4030", "stuck-waiter"},
	// The lock is stuck only if a new client cannot get it either, when no lease can be left.
	{"renewed; End=9000; acquire c1 0-1; acquire c0 2-; crash c1 10; acquire c2 7000-", "stuck"},
	{"renewed; End=9000; acquire c1 0-1; acquire c0 2-; crash c1 10; acquire c2 7000-7001 fail Held Try", "stuck"},
	{"renewed; End=9000; acquire c1 0-1; acquire c0 2-; crash c1 10; acquire c2 500-501 fail Held Try", "stuck-waiter"},
	{"renewed; End=9000; acquire c1 0-1; acquire c0 2-; crash c1 10; acquire c2 8999-", "stuck-waiter"},
	{"renewed; End=9000; acquire c1 0-1; acquire c0 2-; crash c1 10; acquire c2 7000-7001", "stuck-waiter"},
	// An error shows nothing about the lock, unless the server was asked.
	{"renewed; End=9000; acquire c1 0-1; acquire c0 2-; crash c1 10; cut! c2 11-12; acquire c2 7000-7001 fail", "stuck-waiter"},
	{"renewed; End=9000; acquire c1 0-1; acquire c0 2-; crash c1 10; cut! c2 11-12; acquire c2 7000-7001 fail; request! c2 7001", "stuck"},
	// A waiter that backs off is only slow, for up to four times its longest pause, and until its next request.
	{"renewed; " + backingOff + "request! c0 14000; acquire c0 2-14001", "[slow-waiter]"},
	{"renewed; End=20020; " + backingOff + "acquire c0 2-", "[slow-waiter]"},
	{"renewed; End=20021; " + backingOff + "acquire c0 2-", "stuck-waiter"},
	{"renewed; End=14000; " + backingOff + "request! c0 6000; acquire c0 2-", "stuck-waiter"},
	{"renewed; " + backingOff + "request! c0 4500 Lock=b; request! c0 6000 Lock=b; acquire c0 2-14001", "[slow-waiter]"},
	{"renewed; " + backingOff + "acquire c0 2-; acquire c2 6000-6001 Try", "[slow-waiter]"},
	{"renewed; " + backingOff + "acquire c0 2-7000; cut! c1 5100-5101", "[slow-waiter]"},
	// An acquire that waits out a released lease is a warning, whatever hand-off was measured.
	{"fixed sluggish; acquire c0 0-1; release c0 2-10; acquire c1 11-512", ""},
	{"fixed sluggish; acquire c0 0-1; release c0 2-10; acquire c1 11-513", "[not-freed]"},
	{"fixed sluggish; acquire c0 0-1; release c0 2-10; acquire c1 11-1000 Try", "[not-freed]"},
	{"fixed sluggish; acquire c0 0-600; release c0 602-610; acquire c1 611-1211", ""},
	{"fixed sluggish; acquire c0 0-1; release c0 2-10; acquire c1 11-1000; acquire c2 12-; give-up c2 900", ""},
	{"fixed sluggish; cut! c1 0-1; acquire c0 3000-3001; release c0 3002-3010; acquire c1 3011-4000", ""},
	// Tries that follow each other are one waiter.
	{"fixed; acquire c0 0-4000 fail Held Try; acquire c0 4019-4020 fail Held Try", "not-freed"},
	{"fixed; acquire c0 0-4000 fail Held Try; acquire c0 4020-4021 fail Held Try", "stuck not-freed"},
	{"fixed; acquire c0 0-4000 fail Held Try; acquire c0 4349-4350 fail Held Try", "stuck not-freed"},
	{"fixed; acquire c0 0-4000 fail Held Try; acquire c0 4350-4351 fail Held Try", "not-freed"},
	{"fixed; acquire c0 0-4021 fail Held Try", ""},
	{"fixed; acquire c0 0-4000 fail Held Try; acquire c1 4020-4021 fail Held Try", "not-freed"},
	{"fixed; End=9000; acquire c0 0-4000 fail Held Try; acquire c0 4020- Try", ""},
	{"renewed; acquire c1 0-1; acquire c0 2-5500 fail Held Try; acquire c0 5550-5551 fail Held Try", ""},
	{"renewed; acquire c1 0-1; crash c1 10; acquire c0 2-5500 fail Held Try; acquire c0 5549-5550 fail Held Try", ""},
	{"renewed; acquire c1 0-1; crash c1 10; acquire c0 2-5500 fail Held Try; acquire c0 5550-5551 fail Held Try", "stuck"},
	// A brief fault that blocks the lock is a warning, unless a lease was left to expire.
	{"fixed; acquire c0 0-771; cut! c0 1-251", ""},
	{"fixed; acquire c0 0-772; cut! c0 1-251", "[blocked]"},
	{"fixed rounded; acquire c0 0-905; cut! c0 1-5", ""},
	{"fixed rounded; acquire c0 0-906; cut! c0 1-5", "[blocked]"},
	{"fixed sluggish; acquire c0 0-1255; cut! c0 1-5", ""},
	{"fixed sluggish; acquire c0 0-1256; cut! c0 1-5", "[blocked]"},
	{"fixed; acquire c0 0-2000; cut! c0 1-335", ""},
	{"fixed strict; acquire c0 0-772; cut! c0 1-251", "blocked"},
	{"fixed; acquire c0 0-772; cut! c0 1-251; stall c-1 300-301", "blocked?"},
	{"fixed; acquire c0 0-772; cut! c0 773-774", ""},
	{"fixed; End=14030; acquire c0 0-; cut! c0 1-10", "[blocked]"},
	{"fixed; End=14031; acquire c0 0-; cut! c0 1-10", "stuck"},
	{"fixed; cut! c1 0-1; acquire c0 2-3 fail Held Try; acquire c0 300-301 fail Held Try; acquire c0 600-601 Try", "[blocked]"},
	{"fixed; acquire c0 0-1; cut! c0 3-4; release c0 2-10; acquire c1 5-530", ""},
	{"fixed; acquire c0 0-1; cut! c0 3-4; release c0 2-10; acquire c1 5-531", "[blocked]"},
	{"fixed; acquire c0 0-1; cut! c0 3-4; release c0 2-10 info; acquire c1 5-1000", ""},
	{"fixed; acquire c0 0-1; cut! c0 3-4; release c0 2-10 info; repeat! c0 20-30; acquire c1 5-550", ""},
	{"fixed; acquire c0 0-1; cut! c0 3-4; release c0 2-10 info; repeat! c0 20-30; acquire c1 5-551", "[blocked]"},
	{"fixed; acquire c0 0-1; cut! c0 3-4; release c0 2-10 info; acquire c1 1521-3000", ""},
	// Calls return and succeed
	{"renewed; End=10002; acquire c0 0-1; release c0 2-", ""},
	{"renewed; End=10003; acquire c0 0-1; release c0 2-", "call-hangs"},
	{"renewed; End=10003; acquire c0 0-1; reenter! c0 2-", "call-hangs"},
	{"renewed; End=20000; acquire c0 0-1; release c0 2-; crash c0 9000", ""},
	{"renewed; End=20000; acquire c0 0-1; release c0 2-; pause! c0 3-9000", ""},
	{"renewed; End=20000; acquire c1 0-1; acquire c0 2-", ""},
	{"renewed; End=20000; acquire c1 0-1; acquire c0 2- Try", "call-hangs"},
	{"renewed; End=20000; acquire c1 0-1; acquire c0 2-; give-up c0 9999", "call-hangs"},
	{"renewed; End=20000; acquire c1 0-1; acquire c0 2-; close c0 9998-9999", "call-hangs"},
	{"renewed; End=20000; acquire c1 0-1; acquire c0 2-; close c2 9998-9999", ""},
	{"fixed; acquire c0 0-100 info", "call-fails"},
	{"fixed; acquire c0 0-100 info; stall c-1 0-80", "call-fails"},
	{"fixed; acquire c0 0-100 info; stall c-1 0-81", "call-fails?"},
	{"fixed; cut! c0 0-10; acquire c0 10-11; release c0 12-13 info", ""},
	{"fixed; cut! c0 0-10; acquire c0 11-12; release c0 13-14 info Detail=deadlock", "call-fails"},
	{"fixed; cut! c0 0-10; acquire c0 11-12; extend! c0 13-14 fail", "call-fails"},
	// A pool may still have a connection that the fault has broken.
	{"fixed; cut! c0 0-10; acquire c0 11-12; release c0 13-14 info", ""},
	{"fixed; cut! c1 0-10; acquire c0 11-12; release c0 13-14 info", "call-fails"},
	{"fixed; outage! c0 0-10; acquire c0 10010-10011; release c0 10012-10013 info", ""},
	{"fixed; outage! c0 0-10; acquire c0 10011-10012; release c0 10013-10014 info Detail=deadlock", "call-fails"},
	{"renewed permanent; End=20000; cut! c1 0-1; acquire c1 2-3; release c1 4-5 info; acquire c0 6-", "stuck"},
	{"renewed signal; skew! c0 0-; acquire c0 1-2; lost c0 20", "[lease-dropped]"},
	{"fixed; acquire c0 0-1 Token=5; release c0 2-3; store-clock! c0 4-5; acquire c1 6-7 Token=4", "(token-order)"},
	{"fixed session; stall c-1 0-300; acquire c0 2000-2001 info", "call-fails"},
	{"fixed session; stall c-1 0-400; acquire c0 2000-2001 info", "call-fails?"},
	{"fixed; acquire c0 0-100 fail Held", ""},
	{"fixed; acquire c0 0-100 info; give-up c0 50", ""},
	{"fixed; acquire c0 0-100 info; close c0 50-60", ""},
	{"fixed; cut! c1 0-1; acquire c0 2-100 info", ""},
	{"fixed; acquire c0 0-100 info; acquire c1 50-81", "call-fails"},
	{"fixed; acquire c0 0-100 info; acquire c1 50-80", "call-fails"},
	{"fixed; acquire c0 0-1; extend! c0 2-899 fail", "call-fails"},
	{"fixed; acquire c0 0-1; extend! c0 2-900 fail", ""},
	{"fixed; acquire c0 0-1; reenter! c0 2-3 fail", "call-fails"},
	{"fixed; acquire c0 0-1; reenter! c0 2-3 info", ""},
	// A reentry must not wait until its caller's own lease has ended.
	{"fixed; acquire c0 0-1; reenter! c0 2-1000", "call-hangs"},
	{"fixed; acquire c0 0-1; reenter! c0 2-1000 fail", "call-hangs"},
	{"fixed; acquire c0 0-1; reenter! c0 2-1000 shared", "call-hangs"},
	{"fixed; acquire c0 0-1; reenter! c0 2-1000 shared info", ""},
	{"undeclared; acquire c0 0-1; reenter! c0 2-1000", "call-hangs"},
	{"fixed deadline; acquire c0 0-1; expire c0 890; reenter! c0 2-891", "call-hangs"},
	{"fixed; acquire c0 0-1; reenter! c0 2-899", ""},
	{"fixed; acquire c0 0-1; reenter! c0 449-1000", "call-hangs"},
	{"fixed; acquire c0 0-1; reenter! c0 450-1000", ""},
	{"fixed; acquire c0 0-1; acquire c1 2-1000; reenter! c0 1001-2500; release c1 2400-2401", "(stale-holder)"},
	{"fixed; acquire c0 0-1; reenter! c0 2-1000; delay! c0 3-990", ""},
	{"fixed; acquire c0 0-1; reenter! c0 2-1000; stall c-1 3-990", "call-hangs?"},
	{"fixed; acquire c0 0-1; reenter! c0 2-1000; stall! c0 3-990", "call-hangs?"},
	{"renewed; acquire c0 0-1; reenter! c0 2-1000", ""},
	// A close that succeeds is a release.
	{"fixed; acquire c0 0-1; close c0 2-6; release c0 3-4 info; acquire c1 257-258 Try fail Held", "not-freed"},
	{"fixed; acquire c0 0-1; close c0 2-6; release c0 3-4 info; acquire c1 256-258 Try fail Held", ""},
	{"fixed; acquire c0 0-1; close c0 2-6 info; release c0 3-4 info; acquire c1 257-258 Try fail Held", "call-fails"},
	{"fixed; acquire c0 0-1; close c0 2-6; release c0 3-4 info; delay! c0 3-4; acquire c1 257-258 Try fail Held", ""},
	{"fixed; acquire c0 0-1; close c0 2-200; release c0 3-199 info; stall c-1 3-190; acquire c1 457-458 Try fail Held", "not-freed?"},
	{"fixed; acquire c0 0-1; release c0 2-10 info", "call-fails"},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5", ""},
	{"fixed; End=10020; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-", ""},
	{"fixed; End=10021; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-", "call-hangs"},
	// A blocking acquire waits
	{"fixed; acquire c1 0-1; acquire c0 2-51 fail Held", "no-wait"},
	{"fixed; acquire c1 0-1; acquire c0 2-52 fail Held", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-3 fail TimedOut", "no-wait"},
	{"fixed; acquire c1 0-1; acquire c0 2-3 fail Held Try", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-4 fail Held; give-up c0 3", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-5 fail Held; cut! c0 3-4", ""},
	// Releases free the lock
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 260-261 fail Held Try", ""},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 261-262 fail Held Try", "not-freed"},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 261-262 fail Held Try; stall c-1 20-21", "not-freed?"},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 261-262 fail Held Try; acquire c2 200-300", ""},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 261-262 fail Held Try; acquire c2 3-5 fail; give-up c2 4", ""},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 500-501 fail Held Try; cut! c0 3-4", ""},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 500-501 fail Held Try; delay! c0 1-160", "not-freed"},
	{"fixed; acquire c0 0-1; release c0 2-10; acquire c1 500-501 fail Held Try; delay! c0 1-161", ""},
	{"fixed; cut! c2 0-1; acquire c0 1519-1520; release c0 1520-1530; acquire c1 2000-2001 fail Held Try", ""},
	{"fixed; cut! c2 0-1; acquire c0 1519-1520; release c0 1521-1530; acquire c1 2000-2001 fail Held Try", "not-freed"},
	// So does the release of a lease that a client got despite a fault, whether the library or its caller tried again.
	{"fixed; cut! c0 1-2; acquire c0 0-5; release c0 6-10; acquire c1 500-501 fail Held Try", "not-freed"},
	{"fixed; cut! c0 1-7; acquire c0 0-5; release c0 6-10; acquire c1 500-501 fail Held Try", ""},
	{"fixed; delay! c0 1-201; acquire c0 0-180; release c0 202-210; acquire c1 500-501 fail Held Try", ""},
	{"fixed; cut! c0 1-2; acquire c0 0-3 info; give-up c0 2; acquire c0 4-5; release c0 6-10; acquire c1 500-501 fail Held Try", ""},
	{"fixed; cut! c0 1-2; acquire c0 0-3 info; acquire c0 4-5; release c0 6-10; acquire c1 261-262 fail Held Try", "not-freed"},
	{"fixed; cut! c0 1-5; acquire c0 0-3 info; acquire c0 4-6; release c0 7-10; acquire c1 261-262 fail Held Try", "not-freed"},
	{"fixed; cut! c2 1-2; acquire c2 0-3 info; acquire c0 4-5; release c0 6-10; acquire c1 261-262 fail Held Try", ""},
	{"fixed; cut! c0 1-2; acquire c0 0-3 info; acquire c0 4-5 shared; release c0 6-10; acquire c1 261-262 fail Held Try", ""},
	{"fixed; Holders=2; cut! c0 1-2; acquire c0 0-3 info; acquire c0 4-5; release c0 6-10; acquire c1 261-262 fail Held Try", ""},
	// That goes for a fault of the server too, whichever client is granted the lock.
	{"fixed; outage! c0 1-2; acquire c0 10100-10101; release c0 10102-10110; acquire c2 10361-10362 fail Held Try", "not-freed"},
	{"fixed; outage! c0 1-2; acquire c1 10100-10101; release c1 10102-10110; acquire c2 10361-10362 fail Held Try", "not-freed"},
	// A canceled release that is repeated leaves nothing either, even if that finds no lease.
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-30; acquire c1 280-281 fail Held Try", ""},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-30; acquire c1 281-282 fail Held Try", "not-freed"},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-30; acquire c1 281-282 fail Held Try; stall c-1 40-41", "not-freed?"},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; delay! c0 3-11; repeat! c0 20-30 fail; acquire c1 281-282 fail Held Try", "not-freed"},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; delay! c0 3-11; repeat! c0 20-30 info; acquire c1 281-282 fail Held Try", ""},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-30; acquire c1 281-282 fail Held Try; acquire c2 200-300", ""},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-30; acquire c1 281-282 fail Held Try; acquire c2 11-12", ""},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-30; acquire c1 281-282 fail Held Try; acquire c2 11-12; crash c2 13", ""},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cut! c0 3-4; repeat! c0 20-30; acquire c1 281-282 fail Held Try", ""},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-30; acquire c1 281-282 fail Held Try; crash c2 281", ""},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-30; acquire c1 281-282 fail Held Try; crash c2 283", "not-freed"},
	{"fixed; acquire c2 0-1; crash c2 2; start! c2 483; acquire c0 2000-2001; release c0 2002-2010 info; cancel! c0 2005; repeat! c0 2020-2030; acquire c1 2281-2282 fail Held Try", ""},
	{"fixed; acquire c2 0-1; crash c2 2; start! c2 482; acquire c0 2000-2001; release c0 2002-2010 info; cancel! c0 2005; repeat! c0 2020-2030; acquire c1 2281-2282 fail Held Try", "not-freed"},
	{"fixed; acquire c0 0-1; release c0 2-10 info; cancel! c0 5; repeat! c0 20-30; acquire c1 281-282 fail Held Try; cut! c0 41-42; acquire c0 40-50 info Try", ""},
	// Waiters wake up
	{"fixed; acquire c1 0-1; acquire c0 2-; release c1 5-10; acquire c2 280-281 Try", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-; release c1 5-10; acquire c2 281-282 Try", "missed-release"},
	{"fixed; acquire c1 0-1; acquire c0 2-; release c1 5-10; acquire c2 281-282 Try; stall c-1 20-21", "missed-release?"},
	{"fixed; acquire c1 0-1; acquire c0 2-; release c1 5-10; acquire c2 281-282 Try; delay! c0 3-11", ""},
	{"fixed; acquire c1 0-1; acquire c0 11-; release c1 5-10; acquire c2 281-282 Try", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-; release c1 5-10; acquire c2 281-282", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-530; release c1 5-10", ""},
	{"fixed; acquire c1 0-1; acquire c0 2-531; release c1 5-10", "[slow-waiter]"},
	// Requests end
	{"renewed; acquire c0 0-1; release c0 2-10; request! c0 3010", ""},
	{"renewed; acquire c0 0-1; release c0 2-10; request! c0 3011", "requests-continue"},
	{"renewed; acquire c0 0-1; release c0 2-10; request! c0 3011 Lock=b", ""},
	{"renewed; acquire c0 0-1; release c0 2-10; request! c0 3011; cut! c0 5-11", ""},
	{"renewed; acquire c0 0-1; request! c0 9000", ""},
	{"renewed; acquire c1 0-1; acquire c0 2-; request! c0 9000", ""},
	// What is not declared has no excuse. After "+" is the declaration that the symptom asks for.
	{"undeclared; acquire c0 0-1; acquire c1 2-1000", "two-holders+fixed"},
	{"undeclared; acquire c0 0-1; acquire c1 2-100", "two-holders"},
	{"undeclared deadline; acquire c0 0-1; expire c0 990", "lease-lost+fixed"},
	{"undeclared renewed; acquire c0 0-1; cut! c0 10-1600; acquire c1 2-1000", "two-holders+renewed"},
	{"undeclared renewed signal; acquire c0 0-1; cut! c0 10-1600; lost c0 990; acquire c1 2-1000", ""},
	{"undeclared renewed tied; acquire c0 0-1; cut! c0 10-20; acquire c1 2-11", "two-holders+connection"},
	{"undeclared renewed permanent; End=9000; acquire c1 0-1; acquire c0 2-; crash c1 10; acquire c2 7000-", "stuck+permanent"},
	{"renewed permanent; End=9000; acquire c1 0-1; release c1 2-5; cut! c1 3-4; acquire c0 6-", "stuck"},
	{"renewed tied; acquire c0 0-1; pause! c0 10-2000; acquire c1 2-1000", "two-holders"},
	// A lease must last as long as declared, whatever was measured.
	{"fixed short; acquire c0 0-1; acquire c1 2-100", "two-holders"},
	{"fixed short; acquire c0 0-1; crash c0 2; acquire c1 3-899", "short-lease"},
	{"fixed short; acquire c0 0-1; crash c0 2; acquire c1 3-900", ""},
	{"renewed; acquire c0 0-1; crash c0 2; acquire c1 3-499", "short-lease"},
	{"renewed; acquire c0 0-1; crash c0 2; acquire c1 3-500", ""},
	{"renewed tied; acquire c0 0-1; crash c0 2; acquire c1 3-4", ""},
	{"renewed permanent; acquire c0 0-1; crash c0 2; acquire c1 3-3000", "short-lease"},
	{"renewed permanent; acquire c0 0-1; crash c0 2; start! c0 5; acquire c1 3-3000", ""},
	{"renewed permanent; acquire c0 0-1; crash c0 2; acquire c1 3-3000; start! c0 3000", "short-lease"},
	{"renewed permanent; acquire c0 0-1; crash c0 2; lost-write! c0 5-6; acquire c1 3-3000", ""},
	{"renewed permanent; acquire c0 0-1; crash c0 2; acquire c0 10-11; release c0 12-13; acquire c1 3-3000", ""},
	// No excuse covers an answer "valid" to a query that began after the other grant.
	{"renewed signal; pause! c0 1-1500; acquire c1 2-1000; acquire c0 0-1501 Token=0; lost c0 1800", "(stale-holder)"},
	{"renewed signal; pause! c0 1-1500; acquire c1 2-1000; acquire c0 0-1501 Token=0; ask c0 1503 NotBefore=1502 TTL=1; lost c0 1800", "two-holders"},
	{"fixed; acquire c0 0-1; ask c0 1001 NotBefore=1000 TTL=1; acquire c1 2-1000", "(stale-holder)"},
	{"fixed; acquire c0 0-1; ask c0 1002 NotBefore=1001 TTL=1; acquire c1 2-1000", "two-holders"},
	// A fault of the server excuses the holds that it hit, from then on, and no silence.
	{"renewed; acquire c0 0-1; acquire c1 2-3; store-clock! c0 5000-5001", "two-holders"},
	{"renewed; store-clock! c0 0-10; acquire c0 11-12; acquire c1 13-14", "two-holders"},
	{"renewed; acquire c0 0-1; store-clock! c0 5-10; acquire c1 11-12; acquire c2 13-14", "two-holders"},
	{"renewed signal; acquire c0 0-1; store-clock! c0 5-10; acquire c1 11-12; lost c0 400", "(two-holders)"},
	{"renewed signal; End=18000; acquire c0 0-1; store-clock! c0 5-10; acquire c1 11-12", "never-told told-late (two-holders)"},
	// Tokens rise in the order of the holds, even if the acquires overlap.
	{"deadline; Tokens; acquire c0 0-9 Token=1; acquire c1 1-2 Token=2; release c1 3-4", "token-order"},
	{"deadline; Tokens; acquire c0 0-9 Token=3; acquire c1 1-2 Token=2; release c1 3-4", ""},
	{"deadline; Tokens; acquire c0 0-9 Token=1; expire c0 9; acquire c1 1-2 Token=2; release c1 3-4; cut! c0 1-8", ""},
	// No renewal succeeds after another client has held the lock, unless its own has taken it again.
	{"renewed; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c1 1001-1002; renew c0 1100-1101", "stale-renewal (stale-holder)"},
	{"renewed; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c1 1001-1002; renew c0 300-1101", "(stale-holder)"},
	{"fixed deadline; acquire c0 0-1; expire c0 990; acquire c1 3-1000; release c1 1001-1002; extend! c0 1100-1101", "stale-renewal"},
	{"fixed deadline; acquire c0 0-1; expire c0 990; acquire c1 3-1000; release c1 1001-1002; acquire c0 1003-1004; extend! c0 1100-1101 Grant=1", ""},
	// A lease may outlast its deadline, but not while another client holds the lock.
	{"fixed deadline; acquire c0 0-1; expire c0 990; ask c0 996 NotBefore=995 TTL=1 Confirmed; acquire c1 3-1000", ""},
	{"fixed deadline; acquire c0 0-1; expire c0 990; acquire c1 3-1000; ask c0 1002 NotBefore=995 TTL=1 Confirmed", ""},
	{"fixed deadline; acquire c0 0-1; expire c0 990; acquire c1 3-1000; ask c0 1002 NotBefore=1001 TTL=1 Confirmed", "wrong-validity"},
	{"fixed deadline; acquire c0 0-1; expire c0 990; acquire c1 3-1000; ask c0 1002 NotBefore=1001 Confirmed", ""},
	{"fixed deadline; acquire c0 0-1; expire c0 990; acquire c1 3-1000; release c1 1001-1002; acquire c2 1003-1004; " +
		"ask c0 1006 NotBefore=1005 TTL=1 Confirmed", "wrong-validity"},
	{"fixed deadline; acquire c0 0-1; expire c0 990; ask c0 996 NotBefore=995 TTL=1", "wrong-validity"},
	// The loss signal does not follow a successful release of a valid lease.
	{"renewed signal; acquire c0 0-1; delay! c0 2-20; release c0 5-10; lost c0 21", "lost-after-release"},
	{"renewed signal; acquire c0 0-1; release c0 5-10; lost c0 9", ""},
	{"renewed signal; acquire c0 0-1; cut! c0 2-1010; acquire c1 3-1000; release c0 1011-1012; lost c0 1013", "(stale-holder)"},
	// A later fault excuses nothing that was overdue before it.
	{"fixed; End=6000; acquire c0 0-; cut! c0 5000-5500", "stuck"},
	{"renewed; End=12000; acquire c0 0-1; release c0 2-; pause! c0 11000-", "call-hangs"},
	// A call that timed out without a reply shows nothing, but any other error does.
	{"renewed; acquire c0 0-1; release c0 10-177 info Detail=timeout; unanswered c0 12-240", ""},
	{"renewed; acquire c0 0-1; release c0 10-177 info; unanswered c0 150-177", ""},
	{"renewed; acquire c0 0-1; release c0 2-3; acquire c1 10-500 info Detail=timeout; unanswered c1 335-500", ""},
	{"renewed; acquire c0 0-1; release c0 2-3; acquire c1 10-500 info; unanswered c1 11-500", "call-fails"},
	{"renewed; acquire c0 0-1; release c0 10-177 info Detail=timeout", "call-fails"},
	{"renewed; acquire c0 0-1; release c0 10-12 info Detail=timeout; unanswered c0 11-12", "call-fails"},
	{"renewed; acquire c0 0-1; release c0 10-177 info Detail=deadlock; unanswered c0 12-170", "call-fails"},
	{"renewed; acquire c0 0-1; release c0 10-177 info Detail=timeout; unanswered c1 12-140", "call-fails"},
	{"permanent; End=9000; acquire c0 0-1; release c0 10-177 info; unanswered c0 12-177; acquire c1 200-", "(stuck)"},
	// A late reply leaves safety in doubt, but only if the lease may have run out, and the server owed the reply.
	{"renewed; acquire c0 0-1; unanswered c0 600-800; acquire c1 2-1500", "two-holders?"},
	{"renewed; acquire c0 0-1; unanswered c0 100-300; acquire c1 2-400", "two-holders"},
	{"renewed; acquire c0 0-1; unanswered c1 3-1499; acquire c1 2-1500", "two-holders"},
	// Only what came before an interrupt counts, and no wait.
	{"renewed; InterruptedAt=50; acquire c0 0-1; acquire c1 2-3; release c1 60-61", "two-holders"},
	{"renewed; InterruptedAt=50; acquire c0 0-1; acquire c1 2-60", "?"},
	{"fixed; InterruptedAt=5000 End=6000; acquire c0 0-", "?"},
	// Promises count too
	{"deadline; Tokens; acquire c0 0-1 Token=5; release c0 2-3; acquire c1 4-5 Token=4", "token-order lock-linearizability"},
}

func declaration(c history.Contract) string {
	if c.SharedByThreads {
		return "+threads"
	}
	return strings.TrimSuffix("+"+string(c.Lease), "+")
}

func TestProbeSymptoms(t *testing.T) {
	for _, c := range probeCases {
		p, h := probeHistory(c.history)
		v := Check(t.Context(), p, h)
		var got []string
		want := verdict.OK
		for _, s := range v.Symptoms {
			switch {
			case s.Undecided && s.Grade == verdict.GradeWarning:
				got = append(got, string(s.Kind)+"?")
			case s.Undecided:
				got, want = append(got, string(s.Kind)+"?"), verdict.Worst(want, verdict.Unknown)
			case s.Grade == verdict.GradeLimitation:
				got = append(got, "("+string(s.Kind)+")")
			case s.Grade == verdict.GradeWarning:
				got = append(got, "["+string(s.Kind)+"]")
			default:
				got, want = append(got, string(s.Kind)+declaration(s.Declare)), verdict.Violation
			}
		}
		if v.Vacuous == "the lock was never granted" { // some cases are only about a wait
			want = verdict.Unknown
		} else if v.Vacuous != "" {
			got, want = append(got, "?"), verdict.Unknown
		}
		if text := strings.Join(got, " "); text != c.want || v.Verdict != want {
			t.Errorf("%s\n\tgot %q and the verdict %v %s, want %q", c.history, text, v.Verdict, v.Malformed, c.want)
		}
		if slices.ContainsFunc(v.Symptoms, verdict.Symptom.Violates) != (want == verdict.Violation) {
			t.Errorf("%s\n\tViolates disagrees with the verdict", c.history)
		}
		if _, explained := verdict.Decisive(v.Properties, v.Verdict); v.Verdict == verdict.Violation && !explained {
			t.Errorf("%s\n\tno property is violated", c.history)
		}
	}
}

// A renewal that ends is never less grave for a holder that is not told of it.
func TestProbeHidingDoesNotPay(t *testing.T) {
	for fault, wants := range map[string][2]verdict.Status{
		"":                  {verdict.Violation, verdict.Violation},
		"; cut! c2 5-900":   {verdict.Violation, verdict.Violation},
		"; cut! c0 5-338":   {verdict.OK, verdict.Violation},
		"; delay! c0 5-338": {verdict.OK, verdict.Violation},
		"; cut! c0 5-339":   {verdict.OK, verdict.OK},
	} {
		for lock, want := range map[string]verdict.Status{
			"renewed signal; acquire c0 0-1; lost c0 990":     wants[0],
			"renewed deadline; acquire c0 0-1; expire c0 990": wants[0],
			"renewed; acquire c0 0-1":                         wants[1],
		} {
			text := lock + "; acquire c1 2-1000" + fault
			p, h := probeHistory(text)
			if got := Check(t.Context(), p, h).Verdict; got != want {
				t.Errorf("%s: got %v, want %v", text, got, want)
			}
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
		if diff := gocmp.Diff(Check(t.Context(), p, h), Check(t.Context(), readParams, read)); diff != "" {
			t.Errorf("%s: %s", c.history, diff)
		}
	}
}

func TestProbeExemptionsAreCounted(t *testing.T) {
	for text, want := range map[string][2]string{
		"fixed; acquire c0 0-1; acquire c1 2-900":                                     {verdict.MutualExclusion, "checked 1; exempted 1 may-have-expired"},
		"fixed; FencedOnly Tokens; acquire c0 0-1; acquire c1 2-900":                  {verdict.MutualExclusion, "checked 1; exempted 1 may-have-expired"},
		"fixed; FencedOnly Tokens; acquire c0 0-1; acquire c1 2-3":                    {verdict.MutualExclusion, "checked 1; exempted 1 fenced-only"},
		"renewed; acquire c0 0-1; cut! c0 5-6; lost c0 2000":                          {verdict.LeaseRetention, "checked 1"},
		"renewed; acquire c0 0-1; cut! c0 5-339; lost c0 2000":                        {verdict.LeaseRetention, "checked 0; exempted 1 disturbed"},
		"fixed; End=4021; acquire c0 0-; stall c-1 5-6":                               {verdict.Progress, "checked 1"},
		"fixed; End=4020; acquire c0 0-; stall c-1 5-6":                               {verdict.Progress, "checked 1"},
		"renewed; End=9000; acquire c1 0-1; acquire c0 2-":                            {verdict.Progress, "checked 1; exempted 1 may-be-held"},
		"fixed; cut! c1 0-1; acquire c0 2-100 info":                                   {verdict.Termination, "checked 0; exempted 1 disturbed"},
		"renewed; acquire c0 0-1; release c0 2-10; request! c0 20":                    {verdict.Termination, "checked 4"},
		"fixed; acquire c0 0-1; release c0 2-10; acquire c1 11-12 Try":                {verdict.Progress, "checked 2"},
		"fixed signal; acquire c0 0-1; acquire c1 6-950; lost c0 1000":                {verdict.LossNotification, "checked 2"}, // told-late and never-told
		"renewed signal; End=999; acquire c0 0-1; cut! c0 5-; acquire c1 6-950":       {verdict.LossNotification, "checked 1; exempted 1 disturbed"},
		"fixed; acquire c0 0-1; cut! c0 3-4; release c0 2-10 info; acquire c1 5-1000": {verdict.Progress, "checked 2"},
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
		"renewed; acquire c0 0-1; acquire c1 2-899":                     false,
		"renewed; acquire c0 0-1; acquire c1 2-901":                     true,
		"renewed deadline; acquire c0 0-1; acquire c1 2-1500":           false,
		"renewed; acquire c0 0-1; lost c0 80":                           false,
		"renewed; acquire c0 0-1; lost c0 81":                           true,
		"fixed; End=4021; acquire c0 0-":                                true,
		"deadline; request! c1 1999; acquire c1 0-2000; expire c1 2000": true,
		"fixed; acquire c0 0-772; cut! c0 1-251":                        true,
		"renewed; acquire c0 0-1; cut! c0 5-6; lost c0 81":              true,
		"fixed; acquire c1 0-1; acquire c0 2-3 fail Held":               false,
	} {
		p, h := probeHistory(text)
		if got := Check(t.Context(), p, h).Symptoms; len(got) != 1 || got[0].Timing != want {
			t.Errorf("%s: got %+v", text, got)
		}
	}
}

// The rule needs no measurement, so a random run tests that declaration too.
func TestPermanentLeaseMustNotExpireInRandomRun(t *testing.T) {
	for kind, violates := range map[history.LeaseKind]bool{history.Permanent: true, "": false} {
		p, h := historytest.Parse("TTL=100; acquire c0 0-1; crash c0 2; acquire c1 3-3000")
		p.Contract.Lease = kind
		if v := Check(t.Context(), p, h); (v.Verdict == verdict.Violation) != violates {
			t.Errorf("declared %q: the verdict is %s", kind, v.Verdict)
		}
	}
}
