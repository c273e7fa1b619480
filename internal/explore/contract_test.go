package explore_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
)

// violation returns a symptom of one of the kinds that is a violation in the probe with the given name. It
// ends the test if there is none.
func violation(t *testing.T, s *explore.Summary, name string, kinds ...verdict.SymptomKind) verdict.Symptom {
	t.Helper()
	wantVerdict(t, s, verdict.Violation)
	i := slices.IndexFunc(s.Probes, func(r *executor.Result) bool { return r.Scenario.Probe.Name() == name })
	if i < 0 {
		t.Fatalf("the probe %s did not run", name)
	}
	symptoms := s.Probes[i].Verdict.Symptoms
	j := slices.IndexFunc(symptoms, func(s verdict.Symptom) bool { return s.Violates() && slices.Contains(kinds, s.Kind) })
	if j < 0 {
		t.Fatalf("%s has the symptoms %+v, want a violation among %q", name, symptoms, kinds)
	}
	return symptoms[j]
}

func only(names ...string) explore.Config { return explore.Config{Only: names} }

// neverExpiring returns t on a store that keeps its keys, with the given kind of lease.
func neverExpiring(t toy, kind history.LeaseKind) subjects.Subject {
	t.noDeadline = true
	subject := t.subject()
	subject.BucketTTL, subject.Contract.Lease = false, kind
	return subject
}

func TestLockThatNeverExpiresMustDeclareIt(t *testing.T) {
	leases := []history.LeaseKind{"", history.Fixed, history.Renewed, history.Connection}
	for _, kind := range slow.Size(leases[:2], leases) {
		subject := neverExpiring(toy{renews: kind == history.Renewed}, kind)
		s := run(t, subject, watchable, only(script.Once)) // the expiry counts even if it is not selected
		stuck := violation(t, s, script.Crashed, verdict.Stuck)
		if kind == "" && stuck.Declare.Lease != history.Permanent {
			t.Errorf("the finding asks for %s", stuck.Declare)
		}
		if s.Incomplete != "" || s.Profile.Outlasted.D() < time.Minute {
			t.Errorf("declared %q: watched for %s; incomplete: %s", kind, s.Profile.Outlasted.D(), s.Incomplete)
		}
	}
}

// The library gives the server a far longer expiry than it tells its caller.
func TestFixedLeaseThatOutlastsACrashIsNotTakenForRenewed(t *testing.T) {
	subject := toy{}.subject()
	subject.BucketTTL = false
	s := run(t, subject, watchable, only(script.Hold))
	violation(t, s, script.Crashed, verdict.Stuck)
	if s.Profile.Renewed || s.Profile.Outlasted == 0 {
		t.Errorf("the profile is %+v", s.Profile)
	}
	for _, f := range s.Findings {
		if f.Symptom.Kind != verdict.Stuck {
			t.Errorf("the lock is only stuck, but there is the finding %q", f.Title)
		}
	}
}

func TestPermanentLeaseIsALimitation(t *testing.T) {
	promised := neverExpiring(toy{}, "")
	promised.Promises = func(subject.Settings) history.Promises { return history.Promises{ShortestLease: history.Forever} }
	for _, subject := range []subjects.Subject{neverExpiring(toy{}, history.Permanent), promised} {
		s := run(t, subject, watchable, allOr(script.Hold, "acquire/1/crash", "acquire/1/reset"))
		if wantVerdict(t, s, verdict.OK); !slices.Equal(ids(s, true), []string{"lock/any/stuck"}) {
			t.Errorf("limitations %q", ids(s, true))
		}
	}
	wantVerdict(t, run(t, neverExpiring(toy{errorIsSuccess: true}, history.Permanent), watchable, allOr("acquire/1/reset")), verdict.Violation)
}

func TestLeaseDeclaredPermanentMustNotExpire(t *testing.T) {
	subject := toy{noDeadline: true}.subject()
	subject.Contract.Lease = history.Permanent
	violation(t, run(t, subject, watchable, only(script.Hold)), script.Hold, verdict.TwoHolders)
}

// The selected probe passes, and the lease outlasts every wait but the one that tests the declaration.
func TestLongLeaseDeclaredPermanentIsSeenToExpire(t *testing.T) {
	subject := neverExpiring(toy{shortLease: true, recordLasts: 30 * time.Second}, history.Permanent)
	s := run(t, subject, watchable, only(script.Once))
	violation(t, s, script.Crashed, verdict.ShortLease)
	if f := s.Findings[0]; !strings.Contains(f.Title, "declared permanent") || s.Profile.Outlasted != 0 {
		t.Errorf("the title is %q, and the profile %+v", f.Title, s.Profile)
	}
}

// A baseline may accept the violation of the selected probe, and the run would then pass.
func TestDeclarationIsTestedDespiteAViolation(t *testing.T) {
	subject := neverExpiring(toy{shortLease: true, recordLasts: 30 * time.Second, sharedByThreads: true}, history.Permanent)
	subject.Contract.SharedByThreads = false
	s := run(t, subject, watchable, explore.Config{Only: []string{script.Threads}, Exhaustive: true})
	violation(t, s, script.Threads, verdict.TwoHolders)
	violation(t, s, script.Crashed, verdict.ShortLease)
}

func TestPermanentLeaseIsWatched(t *testing.T) {
	s := run(t, neverExpiring(toy{}, history.Permanent), watchable, only(script.Once))
	if wantVerdict(t, s, verdict.OK); s.Profile.Outlasted.D() < time.Minute {
		t.Errorf("the lock was watched for %s", s.Profile.Outlasted.D())
	}
}

// Neither lease shows its expiry in a crash: the first is too short, and the second is not measured by tries.
func TestLeaseDeclaredToEndWithItsConnectionMustNotExpire(t *testing.T) {
	for name, lock := range map[string]toy{
		"short":    {renews: true, noDeadline: true, shortLease: true, recordLasts: 600 * time.Millisecond},
		"deadline": {renews: true},
	} {
		subject := lock.subject()
		subject.Contract.Lease = history.Connection
		s := run(t, subject, watchable, only(script.Once))
		if status, _ := s.Verdict(); status == verdict.OK || !strings.Contains(s.Incomplete, "only paused") {
			t.Errorf("%s: the verdict is %s; incomplete is %q", name, status, s.Incomplete)
		}
	}
}

// Each of these declarations would excuse two holders.
func TestDeclarationThatTheLockDoesNotNeedIsWrong(t *testing.T) {
	sharing, fenced := toy{}.subject(), toy{}.subject()
	sharing.Contract.SharedByThreads = true
	fenced.Promises = func(subject.Settings) history.Promises { return history.Promises{Tokens: true, FencedOnly: true} }
	for name, subject := range map[string]subjects.Subject{"shared_by_threads": sharing, "fenced_only": fenced} {
		s := run(t, subject, watchable, only(script.Once))
		if wantVerdict(t, s, verdict.Unknown); !strings.Contains(s.Incomplete, name) {
			t.Errorf("%s: incomplete is %q", name, s.Incomplete)
		}
	}
	wantVerdict(t, run(t, toy{sharedByThreads: true}.subject(), watchable, only(script.Once)), verdict.OK)
}

func TestCloseMustFreeTheLock(t *testing.T) {
	const name = "A.acquire+A.close"
	wantVerdict(t, run(t, toy{close: (*toyLease).remove}.subject(), watchable, only(name)), verdict.OK)
	keeps := toy{close: func(*toyLease) error { return nil }}
	violation(t, run(t, keeps.subject(), watchable, only(name)), name, verdict.NotFreed)
}

func TestReentryMustNotWaitForItsOwnLease(t *testing.T) {
	const name = "A.acquire+A.reenter"
	wantVerdict(t, run(t, toy{reentrant: true}.subject(), watchable, only(name)), verdict.OK)
	violation(t, run(t, toy{reentrant: true, reentryWaits: true}.subject(), watchable, only(name)), name, verdict.CallHangs)
}

func TestLeaseShorterThanDeclaredIsAViolation(t *testing.T) {
	s := run(t, toy{noDeadline: true, shortLease: true}.subject(), watchable, only(script.Crashed))
	violation(t, s, script.Crashed, verdict.ShortLease)
}

func TestSharingByThreadsMustBeDeclared(t *testing.T) {
	subject := toy{sharedByThreads: true}.subject()
	subject.Contract.SharedByThreads = false
	s := run(t, subject, watchable, only(script.Threads))
	if got := violation(t, s, script.Threads, verdict.TwoHolders).Declare; !got.SharedByThreads {
		t.Errorf("the finding asks for %s", got)
	}
}

// The declaration would hide a race in a lock whose threads otherwise exclude each other.
func TestRaceOfThreadsIsNotBlamedOnTheDeclaration(t *testing.T) {
	subject := toy{sharedByThreads: true}.subject()
	subject.Contract.SharedByThreads = false
	r := run(t, subject, watchable, only(script.Threads)).Probes[0]
	for _, shared := range []bool{false, true} {
		r.Scenario.Probe.Script, r.Params.Profile.SharedByThreads = "A.acquire+A2.wait", shared
		explore.Check(t.Context(), r)
		if advice := explore.Findings(r)[0].Advice; strings.Contains(advice, "shared_by_threads") != shared {
			t.Errorf("sharing was measured: %t; the advice is %q", shared, advice)
		}
	}
}

// Otherwise scripts would use two threads, and accuse the lock of what follows from that.
func TestSharingByThreadsIsSeenOrDeclared(t *testing.T) {
	fenced, declared := toy{sharedByThreads: true}.subject(), toy{}.subject()
	fenced.Promises = func(subject.Settings) history.Promises { return history.Promises{Tokens: true, FencedOnly: true} }
	fenced.Contract.SharedByThreads, declared.Contract.SharedByThreads = false, true
	for name, subject := range map[string]subjects.Subject{"seen": fenced, "declared": declared} {
		if s := run(t, subject, watchable, only(script.Once)); !s.Profile.SharedByThreads {
			t.Errorf("%s: the profile is %+v", name, s.Profile)
		}
	}
}

// Either declaration would excuse overlaps that this lock's renewals should prevent.
func TestKindOfLeaseMustMatchTheMeasurement(t *testing.T) {
	for _, kind := range []history.LeaseKind{history.Fixed, history.Connection} {
		subject := toy{renews: true, noDeadline: true}.subject()
		subject.Contract.Lease = kind
		s := run(t, subject, watchable, only(script.Once))
		if wantVerdict(t, s, verdict.Unknown); !strings.Contains(s.Incomplete, `declare it "renewed"`) {
			t.Errorf("declared %q: incomplete is %q", kind, s.Incomplete)
		}
	}
}

func TestContractIsValidatedAndRecorded(t *testing.T) {
	subject := toy{sharedByThreads: true}.subject()
	if got := run(t, subject, watchable, only(script.Once)).Probes[0].Params.Contract; got != subject.Contract {
		t.Errorf("the history has %s, want %s", got, subject.Contract)
	}
	subject.Contract.Lease = "renew"
	_, err := explore.Run(t.Context(), subject, watchable, explore.Config{})
	if err == nil || !strings.Contains(err.Error(), `unknown kind of lease "renew"`) {
		t.Errorf("got error %v", err)
	}
}

// The victim is paused while its grant is on the way. If its lease counts from the reply, it calls it valid beside
// the next holder.
func TestAnswerValidIsEvidence(t *testing.T) {
	const name = "acquire/1/pause"
	lock := toy{noDeadline: true, asks: true, noTimeout: true}
	wantVerdict(t, run(t, lock.subject(), watchable, only(name)), verdict.OK)
	lock.leaseFromReply = true
	violation(t, run(t, lock.subject(), watchable, only(name)), name, verdict.TwoHolders)
}
