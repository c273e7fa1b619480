package linearizability

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestKnownGoodHistoriesPass(t *testing.T) {
	for name, file := range testdataFiles(t, "good") {
		p, h := readTestdata(t, file)
		v := Check(context.Background(), p, h)
		for _, property := range v.Properties {
			// A good history need not end with a liveness phase.
			bad := property.Verdict == verdict.Violation && !property.Informational ||
				property.Verdict == verdict.Unknown && property.Name != verdict.Progress
			if bad {
				t.Errorf("%s: %s is %v: %s", name, property.Name, property.Verdict, property.Detail)
			}
		}
		if strings.HasPrefix(name, "good-progress") && (v.Verdict != verdict.OK && v.Vacuous == "") {
			t.Errorf("%s: verdict %v", name, v.Verdict)
		}
	}
}

// badHistories lists, for each known-bad history, exactly the violated properties and a substring
// of the first one's detail.
var badHistories = map[string]struct {
	violated []string
	says     string
}{
	"bad-jepsen-two-holders": {[]string{verdict.MutualExclusion, verdict.LockLinearizability}, "c1 acquired it at 4ms (grant 2): overlap 1ms"},
	"bad-jepsen-tokens-fall": {[]string{verdict.LockLinearizability, verdict.TokenOrder}, "token 6"},
	"bad-mutual-exclusion-by-one-nanosecond": {[]string{verdict.MutualExclusion},
		"c0 held a 1s-5s (grant 1); c1 acquired it at 5s (grant 2): overlap 1ns"},
	"bad-mutual-exclusion-three-holders-of-two": {[]string{verdict.MutualExclusion},
		"3 clients held a for 1s, limit 2: c0 from 1s (grant 1), c1 from 2s (grant 2), c2 from 5s (grant 3)"},
	"bad-progress-leaked-permit": {[]string{verdict.Progress},
		"requested and held by fewer than 2 for 8."},
	"bad-mutual-exclusion-holder-outlives-lease": {[]string{verdict.MutualExclusion},
		"c0 held a 100ms-20s (grant 1); c1 acquired it at 10.5s (grant 2): overlap 1.5s"},
	"bad-mutual-exclusion-reader-and-writer": {[]string{verdict.MutualExclusion},
		"c0 held a (shared) 1s-6s (grant 1); c1 acquired it at 4s (grant 2): overlap 1s"},
	"bad-lock-linearizability-lost-release": {[]string{verdict.LockLinearizability},
		"c1 was told between 2s and 2.1s that c0 holds a, but c0 cannot have held it then: it released grant 1 at 1s"},
	"bad-lock-linearizability-held-by-nobody": {[]string{verdict.LockLinearizability},
		"c0 was told between 1s and 1.1s that c2 holds a"},
	"bad-lock-linearizability-lease-cut-short": {[]string{verdict.LockLinearizability},
		"c1 acquired a at 5s (grant 2), but c0 still held it (grant 1): last renewed at 3s, it could not expire before 13s"},
	"bad-lock-linearizability-foreign-release": {[]string{verdict.LockLinearizability},
		"c0 still held it (grant 1): it was not released until 11s"},
	"bad-lock-linearizability-renewed-after-takeover": {[]string{verdict.LockLinearizability, verdict.LossNotification},
		"c0 still held it (grant 1): last renewed at 11s"},
	"bad-lock-linearizability-reports-client-that-never-held": {[]string{verdict.LockLinearizability},
		"c1 was told between 2s and 2.1s that c0 holds a"},
	"bad-lock-linearizability-reports-client-after-failed-release": {[]string{verdict.LockLinearizability},
		"c1 was told between 2s and 2.1s that c0 holds a, but c0 cannot have held it then: it released grant 1 at 1s"},
	"bad-lock-linearizability-renewed-and-taken": {[]string{verdict.LockLinearizability},
		"c0 still held it (grant 1): last renewed at 8s, it could not expire before 18s"},
	"bad-lock-linearizability-renewed-after-it-was-taken": {[]string{verdict.LockLinearizability, verdict.LossNotification},
		"c1 acquired a at 2.5s (grant 2), but c0 still held it (grant 1)"},
	"bad-lock-linearizability-lost-before-its-end": {[]string{verdict.LockLinearizability, verdict.LeaseRetention},
		"a renewal reported it lost at 2.1s, before it could have ended"},
	"bad-lock-linearizability-reports-client-before-its-acquire": {[]string{verdict.LockLinearizability},
		"c1 was told between 2s and 2.1s that c0 holds a, but c0 cannot have held it then"},
	"bad-lock-linearizability-indeterminate-acquire-seen-twice": {[]string{verdict.LockLinearizability},
		"c1 was told between 5s and 5.1s that c0 holds a, but c0 cannot have held it then"},
	"bad-token-order-shared-by-concurrent-grants": {[]string{verdict.LockLinearizability, verdict.TokenOrder},
		"c1 acquired a at 1.2s (grant 2) with token 7"},
	"bad-token-order-writer-within-a-downgrade": {[]string{verdict.TokenOrder},
		"c0 downgraded a from token 7 to 9 at 900ms (grant 3), but c1 held it in between, with token 8"},
	"bad-token-order-decreases": {[]string{verdict.LockLinearizability, verdict.TokenOrder},
		"c1 acquired a at 2.1s (grant 2) with token 6, and c0 with token 7 at 100ms (grant 1): no order allows both"},
	"bad-token-order-duplicate": {[]string{verdict.LockLinearizability, verdict.TokenOrder},
		"c1 acquired a at 2.1s (grant 2) with token 7, and c0 with token 7 at 100ms (grant 1): no order allows both"},
	"bad-token-order-reader-shares-with-writer": {[]string{verdict.LockLinearizability, verdict.TokenOrder},
		"c1 acquired a (shared) at 2.1s (grant 2) with token 7"},
	"bad-protected-effect-fenced-guard-on-writes-alone": {[]string{verdict.ProtectedEffectFenced},
		"1 lost update, 1 stale write, 0 stale reads"},
	"bad-protected-effect-fenced-stale-read": {[]string{verdict.ProtectedEffectFenced},
		"c0's read with grant 1 of a was accepted at 11.5s, after c1's access with grant 2 at 11s"},
	"bad-loss-notice-late": {[]string{verdict.LossNotification},
		"c0 held a (grant 1) and was told of its loss at 12s, 1.5s late: its lease ended at 10s by its own clock, notice was due by 10.5s"},
	"bad-loss-notice-closed-too-late": {[]string{verdict.LossNotification},
		"was never told of its loss: its lease ended at 9.9s by its own clock, notice was due by 10.4s"},
	"bad-loss-notice-never": {[]string{verdict.LossNotification},
		"was never told of its loss: its lease ended at 10s by its own clock, notice was due by 10.5s"},
	"bad-loss-notice-after-pause": {[]string{verdict.LossNotification},
		"was told of its loss at 11.6s, 100ms late"},
	"bad-progress-never-granted": {[]string{verdict.Progress},
		"c1 was not granted the lock within 40s, though nobody held it, limit 10s"},
	"bad-progress-refused-while-another-crashes": {[]string{verdict.Progress},
		"c1 was not granted the lock within 12.3s"},
	"bad-progress-every-try-refused": {[]string{verdict.Progress},
		"c1 was not granted the lock within 19.1s"},
	"bad-progress-short-host-stall": {[]string{verdict.Progress},
		"within 24s, though nobody held it, limit 10s"},
	"bad-progress-every-acquire-errors": {[]string{verdict.Progress},
		`it was never granted: 20 of 30 acquires ended with "denied"`},
	"bad-loss-notice-late-despite-host-stall": {[]string{verdict.LossNotification},
		"was told of its loss at 14s, 500ms late"},
	"bad-acquire-persists-failed": {[]string{oracle.AcquirePersists},
		"c1 waited for a from 1s and did not give up, but its acquire ended at 3s: the store said no"},
	"bad-acquire-persists-no-answer": {[]string{oracle.AcquirePersists}, "ended at 3s: timeout"},
	"bad-call-returns-acquire-after-give-up": {[]string{oracle.CallReturns},
		"c1's acquire of a at 1s, given up at 2s, returned at 20s, 13s late, limit 5s"},
	"bad-call-returns-close": {[]string{oracle.CallReturns}, "c0's close at 2s returned at 9s, 2s late"},
	"bad-call-returns-release-never": {[]string{oracle.CallReturns},
		"c0's release of a at 1s had not returned when the run ended at 60s, 54s late"},
	"bad-end-is-final-resumed-after-the-loss": {[]string{verdict.EndIsFinal}, "became valid again at 2s"},
	"bad-end-is-final-resumed": {[]string{verdict.EndIsFinal},
		"c0's lease of a (grant 1) ended at 9.9s by its own clock, but became valid again at 10.2s"},
	"bad-no-spurious-refusal-after-a-release": {[]string{oracle.NoSpuriousRefusal},
		"c1 was refused a between 2s and 2.1s as held, but no client can have held it: c0 released it at 1.1s (grant 1)"},
	"bad-no-spurious-refusal-after-a-takeover": {[]string{oracle.NoSpuriousRefusal}, "c1 released it at 11.1s (grant 2)"},
	"bad-no-spurious-refusal-reports-released-holder": {[]string{verdict.LockLinearizability, oracle.NoSpuriousRefusal},
		"c1 was told between 2s and 2.1s that c0 holds a"},
	"bad-no-spurious-refusal-never-held": {[]string{oracle.NoSpuriousRefusal}, "but nobody had acquired it yet"},
	"bad-lease-kept-one-nanosecond-early": {[]string{verdict.LeaseRetention},
		"was reported lost at 9.8s although nobody else had acquired the lock: extended at 0s, it was valid until at least 9.8s"},
	"bad-lease-kept-renewal-refused": {[]string{verdict.LockLinearizability, verdict.LeaseRetention}, "a renewal reported it lost at 3.1s"},
	"bad-lease-kept-told-lost":       {[]string{verdict.LeaseRetention}, "was reported lost at 5s"},
	"bad-lock-linearizability-inspect-reports-released-holder": {[]string{verdict.LockLinearizability},
		"c1 was told between 3s and 3.1s that c0 holds a"},
	"bad-lock-linearizability-own-lease-taken-again": {[]string{verdict.MutualExclusion, verdict.LockLinearizability},
		"c0 held a 100ms-7.2s (grant 1); c0 acquired it at 5.1s (grant 2)"},
	"bad-lock-linearizability-released-what-it-had-lost": {[]string{verdict.LockLinearizability},
		"but c0 still held it (grant 1): it was not released until 11s"},
	"bad-lock-linearizability-renewed-though-gone": {[]string{verdict.LockLinearizability},
		"it was released at 2.1s, but renewed at 2.5s"},
	"bad-lock-linearizability-retake-is-for-its-own-client": {[]string{verdict.MutualExclusion, verdict.LockLinearizability, verdict.LossNotification},
		"c0 held a 7.1s to the end of the run (grant 3); c1 acquired it at 7.4s (grant 4)"},
	"bad-lock-linearizability-taken-before-the-shortest-lease": {[]string{verdict.LockLinearizability},
		"last renewed at 900ms, it could not expire before 10.8s"},
	"bad-mutual-exclusion-resumed-hold": {[]string{verdict.MutualExclusion},
		"c1 held a 10.5s-13s (grant 2); c0 considered it valid again at 11s (grant 1): overlap 2s"},
	"bad-mutual-exclusion-in-the-first-of-two-holds": {[]string{verdict.MutualExclusion},
		"c0 held a 100ms-9.9s (grant 1); c1 acquired it at 9.8s (grant 2): overlap 100ms"},
	"bad-mutual-exclusion-tampered-before": {[]string{verdict.MutualExclusion}, "c1 acquired it at 3.1s (grant 2): overlap 900ms"},
	"bad-lease-renewed-every-renewal-fails": {[]string{oracle.LeaseRenewed},
		"c0 lost a (grant 1) at 9.9s although it was running, with a round trip of 1s and no outage"},
	"bad-renewal-interval-never": {[]string{oracle.RenewalInterval},
		"for 9.8s without a renewal, limit 3s: granted or renewed at 100ms, held until 9.9s"},
	"bad-renewal-interval-once-too-late": {[]string{oracle.RenewalInterval},
		"for 5.9s without a renewal, limit 3s: granted or renewed at 2.1s, next renewed at 8s"},
	"bad-starvation-four-times": {[]string{oracle.Starvation},
		"c1 waited for a from 11s to 20s while 4 grants went to others, limit 3"},
	"bad-starvation-never": {[]string{oracle.Starvation}, "from 10s to the end of the run while 5 grants went to others"},
	"bad-valid-answers-not-valid-while-held": {[]string{verdict.LossNotification},
		"c0's lease of a (grant 1) said at 2s that it is not valid, but its holder considered it valid until 8s"},
	"bad-valid-answers-valid-when-over": {[]string{verdict.LossNotification},
		"said at 10.2s that it is valid for 5s, but it ended at 9.9s (by its holder's clock)"},
	"bad-valid-answers-longer-than-the-lease": {[]string{oracle.RemainingTime},
		"said at 4s that it is valid for 9s, which should be at most"},
	"bad-holder-answers-stale-token": {[]string{oracle.HolderAnswers},
		"reported token 7, but c3 had acquired it with token 8 at 7.1s (grant 2)"},
	"bad-holder-answers-no-token": {[]string{oracle.HolderAnswers}, "reported that c0 holds it, but no token"},
	"bad-holder-answers-remaining-exceeds-ttl": {[]string{oracle.HolderAnswers},
		"told that the lock may be free in 300s, but no lease is longer than 10s"},
	"bad-holder-answers-definite-failure-with-write-in-doubt": {[]string{oracle.HolderAnswers}, "although one of its writes may still be applied: store unavailable"},
	"bad-holder-answers-limit-without-the-holder": {[]string{oracle.HolderAnswers},
		"reached its wait limit and did not report that c0 held the lock throughout (grant 1)"},
	"bad-holder-answers-free-while-held":              {[]string{oracle.HolderAnswers}, "reported it free, but c0 had held it since 1.1s (grant 1)"},
	"bad-holder-answers-inspect-fails":                {[]string{oracle.HolderAnswers}, "failed although it was undisturbed: no such key"},
	"bad-holder-answers-close-reported-as-wait-limit": {[]string{oracle.HolderAnswers}, "reported its wait limit before reaching it"},
	"bad-data-kept-not-released": {[]string{verdict.DataKept},
		"c1 found 0 in the data of a at 2.2s (grant 2), but it was 5 since c0 had the lock (grant 1)"},
	"bad-data-kept-confirmed-and-gone": {[]string{verdict.DataKept}, "c1 found 0 in the data of a at 15.2s (grant 2), but it was 5 since c0"},
	"bad-renewal-off-renewed":          {[]string{verdict.RenewalOff}, "c0 acquired a without renewal (grant 1), but the lock renewed it at 3s"},
	"bad-recovery-two-holders-remain":  {[]string{verdict.MutualExclusion, oracle.Recovery}, "overlap 25s"},
	"bad-hand-off-after-a-release": {[]string{oracle.HandOff},
		"c1 waited for a from 5.1s to 8.2s although nobody held it, limit 3s"},
	"bad-hand-off-an-abandoned-acquire-keeps-it": {[]string{oracle.HandOff},
		"c1 waited for a from 9.02s to 16.2s although nobody held it"},
	"bad-fairness-overtaken": {[]string{oracle.Fairness},
		"c1 waited for a from 2s to 13.2s, but c2, which asked for it at 12s, was granted it at 12.7s (grant 2)"},
	"bad-fairness-reader-joins-while-a-writer-waits": {[]string{oracle.Fairness},
		"c1 waited for a from 2s to 14.2s, but c2, which asked for it at 12s, was granted it at 12.1s (grant 2)"},
	"bad-valid-answers-valid-when-released": {[]string{verdict.LossNotification}, "but it ended at 1.1s (released)"},
}

func TestKnownBadHistoriesFail(t *testing.T) {
	files := testdataFiles(t, "bad")
	for name := range badHistories {
		if files[name] == "" {
			t.Errorf("%s: no such file", name)
		}
	}
	for name, file := range files {
		want, known := badHistories[name]
		if !known {
			t.Errorf("%s: missing from badHistories", name)
			continue
		}
		p, h := readTestdata(t, file)
		v := Check(context.Background(), p, h)
		if v.Verdict != verdict.Violation || v.Malformed != "" {
			t.Errorf("%s: verdict %v %s", name, v.Verdict, v.Malformed)
		}
		if got := violations(v); !slices.Equal(got, want.violated) {
			t.Errorf("%s: violated %v, want %v", name, got, want.violated)
		}
		property, _ := v.Property(want.violated[0])
		if !strings.Contains(property.Detail, want.says) {
			t.Errorf("%s says\n  %s\nwant\n  %s", name, property.Detail, want.says)
		}
		checkCounterexample(t, name, property, h)
	}
}

func TestUnfencedEffectIsInformational(t *testing.T) {
	for _, name := range []string{"info-protected-effect-unfenced-lost-update", "good-paused-holder-unfenced-loses"} {
		p, h := readTestdata(t, "testdata/"+name+".jsonl")
		v := Check(context.Background(), p, h)
		if got := violations(v); !slices.Equal(got, []string{verdict.ProtectedEffectUnfenced}) || v.Verdict == verdict.Violation {
			t.Errorf("%s: violated %v, verdict %v", name, got, v.Verdict)
		}
		property, _ := v.Property(verdict.ProtectedEffectUnfenced)
		if !property.Informational || property.Count != 2 {
			t.Errorf("%s: %+v", name, property)
		}
	}
}

func TestMalformedHistories(t *testing.T) {
	reasons := map[string]string{
		"malformed-time-runs-backwards":            "event 1 (4s c0 acquire ok): time goes backwards: the previous event is at 5s",
		"malformed-ok-without-invoke":              "process 0 has no open acquire",
		"malformed-two-open-acquires":              "process 0 already has an open acquire",
		"malformed-grant-made-twice":               "grant 1 already exists",
		"malformed-unknown-grant":                  "grant 2 is unknown",
		"malformed-grant-of-another-client":        "grant 1 belongs to c0",
		"malformed-grant-of-another-lock":          "grant 1 is of lock \"a\", not of \"b\"",
		"malformed-after-crash":                    "process 0 has crashed",
		"malformed-after-crash-of-another-process": "process 1 has crashed",
		"malformed-after-indefinite-acquire":       "process 0 ended with an info",
		"malformed-process-of-two-clients":         "process 0 belongs to c0",
		"malformed-release-while-acquiring":        "process 0 already has an open acquire",
		"malformed-released-twice":                 "grant 1 was already released",
		"malformed-too-many-clients":               "there are only 4 clients",
		"malformed-renew-without-invoke":           "has no open renew",
		"malformed-resume-without-an-end":          "grant 1 did not end by an expiry or a loss",
		"malformed-inspect-without-invoke":         "process 0 has no open inspect",
		"malformed-two-open-closes":                "process 0 already has an open close",
	}
	for name, file := range testdataFiles(t, "malformed") {
		p, h := readTestdata(t, file)
		v := Check(context.Background(), p, h)
		if reasons[name] == "" || !strings.Contains(v.Malformed, reasons[name]) {
			t.Errorf("%s: %q, want %q", name, v.Malformed, reasons[name])
		}
		if !allUnknown(v) {
			t.Errorf("%s: %+v", name, v)
		}
		if err := Validate(p, h); err == nil {
			t.Errorf("%s: Validate accepts it", name)
		}
	}
}

func allUnknown(v verdict.Verdict) bool {
	decided := func(p verdict.Property) bool { return p.Verdict != verdict.Unknown }
	return v.Verdict == verdict.Unknown && len(v.Properties) > 0 && !slices.ContainsFunc(v.Properties, decided)
}

func TestCheckCancelledIsUnknown(t *testing.T) {
	p, h := readTestdata(t, "testdata/bad-token-order-decreases.jsonl")
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	if v := Check(ended, p, h); !allUnknown(v) {
		t.Errorf("%+v", v)
	}
}

func TestCheckRejectsInvalidParams(t *testing.T) {
	if v := Check(t.Context(), history.Params{TTL: -1}, nil); !strings.HasPrefix(v.Malformed, "params: ttl") {
		t.Errorf("malformed: %q", v.Malformed)
	}
}

func TestValidateSequences(t *testing.T) {
	const later = "; acquire c2 20-21; release c2 22-23; acquire c2 24-25; release c2 26-27; inspect c2 28-29;"
	for _, c := range readCases(t, "malformed") {
		p, h := historytest.Parse(strings.ReplaceAll(c.script, "...", later))
		whole := Check(t.Context(), p, h)
		if c.want == "valid" && whole.Malformed != "" || c.want != "valid" && !strings.Contains(whole.Malformed, c.want) {
			t.Errorf("%s: %q, want %q", c.where, whole.Malformed, c.want)
		}
	}
}

func TestProgressUndecidedIsUnknown(t *testing.T) {
	for name, file := range testdataFiles(t, "unknown-progress") {
		p, h := readTestdata(t, file)
		v := Check(context.Background(), p, h)
		if property, _ := v.Property(verdict.Progress); property.Verdict != verdict.Unknown || v.Verdict != verdict.Unknown {
			t.Errorf("%s: %v, verdict %v: %s", name, property.Verdict, v.Verdict, property.Detail)
		}
	}
}

// A promise that is broken only by as much as the host stalled is neither kept nor broken.
func TestStalledPromiseIsUnknown(t *testing.T) {
	for name, file := range testdataFiles(t, "unknown-stalled") {
		p, h := readTestdata(t, file)
		v := Check(t.Context(), p, h)
		property, _ := v.Property(strings.TrimPrefix(name, "unknown-stalled-"))
		if property.Verdict != verdict.Unknown || v.Verdict != verdict.Unknown {
			t.Errorf("%s: %v, verdict %v: %s", name, property.Verdict, v.Verdict, property.Detail)
		}
	}
}
