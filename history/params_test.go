package history_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/oracle"
)

const fullParams = `TTL=1 MaxClockDriftPPM=2 HealAt=3 End=4 LivenessTTLs=5 RoundTrip=6 PollEvery=7 NoticeSlack=8 Clients=9 Lateness=10
	StoreContractBroken Holders=1 ShortestLease=11 ShortestHold=12 Release=held NoRetake EndIsFinal LossNotice Tokens KeepsTrying
	GrantsFree CallLimit=13 RenewEvery=14 WaitGrants=15 FairAfter=16 StrictOrder Reserves RenewalOff FencedOnly
	Reconnect=5 HandOff=22 Exact Recovery=24; lost-writes c-1 13-13; lost-writes c-1 14-14;
	paused c1 1-2; paused c2 3-4; disturbed c3 5-6; disturbed c-1 7-8; stall c-1 9-10; stall c-1 11-12;
	MaxRoundTrip=25 MaxQuietRoundTrip=26 MaxOutage=27 WaitRoundTrips=28; round-trip c0 15; outage c-1 16-17;
	TryRoundTrips=29 HandOffRoundTrips=30 Withdraws=31 DeadWaiters=32 RevivesReaders RevivesWriters; denied c1 18-19`

func TestParamsJSON(t *testing.T) {
	want, _ := historytest.Parse(fullParams)
	var got history.Params
	if b, err := json.Marshal(want); err != nil || json.Unmarshal(b, &got) != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s became %+v, error %v", b, got, err)
	}
	var promises history.Promises
	if b, err := json.Marshal(want.Promises); err != nil || json.Unmarshal(b, &promises) != nil || promises != want.Promises {
		t.Errorf("%s became %+v, error %v", b, promises, err)
	}
	if b, _ := json.Marshal(history.Promises{}); string(b) != `{"release":"nothing"}` {
		t.Errorf("zero Promises encode as %s", b)
	}
	for text, into := range map[string]any{
		`{"ttl":"soon"}`: &got, `{"promises":{},"tokens":true}`: &got, `{"promises":{},"promises_notice":true}`: &got,
		`{"release":"all"}`: &promises, `{"holders":-1}`: &promises, `{"all":1}`: &promises,
	} {
		if json.Unmarshal([]byte(text), into) == nil {
			t.Errorf("accepted %s", text)
		}
	}
	if b, err := json.Marshal(history.ReleaseProof(3)); err == nil {
		t.Errorf("wrote %s", b)
	}
}

func TestSet(t *testing.T) {
	p := history.Params{Promises: history.LeasePromises(0, 0)}
	p.Promises.Tokens = true
	for _, s := range []string{
		"ttl=10s", "max_clock_drift_ppm=10000", "notice_slack=500ms", "clients=5",
		"promises.shortest_hold=9s", "promises.release=gone", "promises.no_retake=false",
	} {
		name, value, _ := strings.Cut(s, "=")
		if err := p.Set(name, value); err != nil {
			t.Fatal(err)
		}
	}
	want := history.Params{TTL: 10 * time.Second, MaxClockDriftPPM: 10_000, NoticeSlack: 500 * time.Millisecond, Clients: 5,
		Promises: history.LeasePromises(10*time.Second, 10_000)}
	want.Promises.ShortestHold, want.Promises.Release, want.Promises.NoRetake = 9*time.Second, history.ReleaseProvesGone, false
	want.Promises.Tokens = true
	if p.Promises != want.Promises || p.TTL != want.TTL || p.MaxClockDriftPPM != want.MaxClockDriftPPM || p.NoticeSlack != want.NoticeSlack || p.Clients != want.Clients {
		t.Errorf("got  %+v\nwant %+v", p, want)
	}
}

func TestSetKeepsOtherPromises(t *testing.T) {
	const others = " Holders=2 HandOff=7 Release=gone"
	for _, c := range []struct{ before, set, want string }{
		{"TTL=100 ShortestLease=100 ShortestHold=100", "ttl=50ns", "ShortestLease=50 ShortestHold=50"},
		{"TTL=100 ShortestLease=100", "max_clock_drift_ppm=100000", "ShortestLease=90"},
		{"TTL=100 ShortestLease=70 ShortestHold=60", "ttl=200ns", "ShortestLease=70 ShortestHold=60"},
		{"ShortestLease=forever ShortestHold=forever", "ttl=50ns", "ShortestLease=50 ShortestHold=50"},
		{"TTL=100 ShortestLease=forever", "heal_at=5ns", "ShortestLease=forever"},
		{"ShortestLease=forever", "ttl=0s", "ShortestLease=forever"},
		{"ShortestLease=forever", "max_clock_drift_ppm=100000", "ShortestLease=forever"},
	} {
		p, _ := historytest.Parse(c.before + others)
		want, _ := historytest.Parse(c.want + others)
		name, value, _ := strings.Cut(c.set, "=")
		if err := p.Set(name, value); err != nil || p.Promises != want.Promises {
			t.Errorf("%s, then %s: %v, error %v; want %v", c.before, c.set, p.Promises, err, want.Promises)
		}
	}
}

func TestSetErrors(t *testing.T) {
	for _, c := range []struct{ name, value, want string }{
		{"tt", "10s", `unknown field "tt"`},
		{"ttl", "10", "ttl=10"},
		{"ttl", "-1s", "out of range"},
		{"promises.magic", "true", `unknown field "promises.magic"`},
		{"promises.hand_off", "2s", "unknown field"},
		{"ttl", "null", "ttl=null"},
		{"promises", "all", "promises=all"},
		{"promises.tokens", "perhaps", "promises.tokens=perhaps"},
		{"promises.release", "sure", "must be one of nothing, gone, held"},
		{"clients", "-1", "out of range"},
		{"", "x", "unknown field"},
	} {
		p := history.Params{TTL: time.Second}
		if err := p.Set(c.name, c.value); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s=%s: error %v, want one with %q", c.name, c.value, err, c.want)
		}
		if p.TTL != time.Second || p.Promises != (history.Promises{}) {
			t.Errorf("%s=%s: rejected, but params are now %+v", c.name, c.value, p)
		}
	}
}

// checkRange checks that exactly the values from lo to hi are accepted.
func checkRange(t *testing.T, format string, lo, hi int64, check func(string) error) {
	t.Helper()
	for _, n := range []int64{lo - 1, lo, hi, hi + 1} {
		text := strings.ReplaceAll(format, "#", fmt.Sprint(n))
		if err := check(text); (err == nil) != (lo <= n && n <= hi) {
			t.Errorf("%s: error %v", text, err)
		}
	}
}

func TestValidateParams(t *testing.T) {
	check := func(text string) error {
		p, _ := historytest.Parse(text)
		_, err := oracle.Decode(p.Oracle)
		return errors.Join(p.Validate(), err)
	}
	for fields, hi := range map[string]int64{
		"TTL HealAt End RoundTrip PollEvery NoticeSlack Lateness ShortestLease ShortestHold CallLimit RenewEvery HandOff FairAfter Recovery": 1 << 60,
		"Clients Holders WaitGrants WaitRoundTrips TryRoundTrips HandOffRoundTrips":                                                          1 << 20,
		"Withdraws DeadWaiters": 1 << 60,
		"MaxClockDriftPPM":      999_999, "LivenessTTLs": 1_000_000, "Release": 2,
	} {
		for field := range strings.FieldsSeq(fields) {
			checkRange(t, field+"=#", 0, hi, check)
		}
	}
	checkRange(t, "LivenessTTLs=2 TTL=#", 0, 1<<59, check)
	checkRange(t, "FencedOnly ShortestLease=#", 1, 1<<60, check)
	checkRange(t, "StrictOrder WaitRoundTrips=1 FairAfter=#", 1, 1<<60, check)
	checkRange(t, "StrictOrder FairAfter=1 WaitRoundTrips=#", 1, 1<<20, check)
	for _, field := range []string{"MaxQuietRoundTrip", "MaxOutage"} {
		checkRange(t, field+"=1 MaxRoundTrip=#", 1, 1<<60, check)
		checkRange(t, "MaxRoundTrip=1 "+field+"=#", 0, 1<<60, check)
	}
	checkRange(t, "FencedOnly Tokens Holders=#", 0, 1, check)
	checkRange(t, "paused c0 0-0; paused c# 1-2", 0, 1<<20-1, check)
	checkRange(t, "disturbed c0 0-0; disturbed c# 1-2", -1, 1<<20-1, check)
	for _, kind := range []string{"paused", "disturbed", "outage", "denied", "stall"} {
		checkRange(t, kind+" c0 0-0;"+kind+" c0 5-#", 5, 1<<60, check)
	}
	for _, p := range []history.Params{{Paused: []history.Interval{{From: -1}}}, {Disturbed: []history.Interval{{From: -1}}}, {Stalls: []history.Stall{{From: -1}}},
		{LostWrites: []time.Duration{-1}}, {RoundTrips: []time.Duration{-1}}} {
		if p.Validate() == nil {
			t.Errorf("accepted %+v", p)
		}
	}
}

func TestPromisesString(t *testing.T) {
	const and = "mutual exclusion, "
	for fields, want := range map[string]string{
		"Holders=1": "mutual exclusion", "Holders=2": "at most 2 holders at once",
		"FencedOnly":                                 "no mutual exclusion for holders that learn of a loss late",
		"FencedOnly Tokens":                          "mutual exclusion at resources that check tokens, fencing tokens",
		"ShortestLease=1 ShortestHold=1":             and + "leases of at least 1ns, holds of at least 1ns",
		"ShortestLease=forever ShortestHold=forever": and + "grants that never expire",
		"Release=held":                               and + "a successful release proves that the lock was held",
		"Release=gone":                               and + "a successful release proves that the grant has ended",
		"NoRetake EndIsFinal":                        and + "no grant to a client that holds the lock, an ended lease stays ended",
		"LossNotice Tokens":                          and + "notice of every loss, fencing tokens",
		"RenewalOff Replicated":                      and + "leases without renewal, no grant before a replica has it",
	} {
		if p, _ := historytest.Parse(fields); p.Promises.String() != want {
			t.Errorf("%s:\n got %s\nwant %s", fields, p.Promises, want)
		}
	}
}

func TestSetKeepsOtherKeysOfOracle(t *testing.T) {
	p := history.Params{Oracle: json.RawMessage(`{"exact":true,"hand_off":"1s"}`)}
	err := errors.Join(p.Set("oracle.hand_off", "2s"), p.Set("oracle.wait_grants", "3"))
	if want := `{"exact":true,"hand_off":"2s","wait_grants":3}`; err != nil || string(p.Oracle) != want {
		t.Errorf("got %s, error %v; want %s", p.Oracle, err, want)
	}
}
