package harness

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
)

func wantSetupError(t *testing.T, err error, cause string) {
	t.Helper()
	if !errors.Is(err, ErrSetup) || !strings.Contains(err.Error(), cause) {
		t.Errorf("error %v, want a set-up error with %q", err, cause)
	}
}

func TestSetupErrors(t *testing.T) {
	for cause, lock := range map[string]expiring{
		"no such table":           {failure: "no such table"},
		"does not follow the ttl": {lease: func(time.Duration) time.Duration { return 10 * time.Second }},
		"shortest_lease of 5s":    {promises: linearizability.Promises{ShortestLease: 5 * time.Second, NoRetake: true}},
	} {
		_, err := lock.sweep(t, "crash", 10)
		wantSetupError(t, err, cause)
	}
}

// These bugs have the symptoms of set-up errors.
func TestSetupCheckKeepsViolations(t *testing.T) {
	for name, c := range map[string]struct {
		lock   expiring
		broken string
	}{
		"lease of ten ttl": {expiring{lease: func(ttl time.Duration) time.Duration { return 10 * ttl }}, linearizability.Liveness},
		"no expiry":        {expiring{lease: func(time.Duration) time.Duration { return time.Hour }}, linearizability.Liveness},
		"no renewal":       {expiring{promises: linearizability.Promises{RenewEvery: 400 * time.Millisecond}}, linearizability.RenewalInterval},
	} {
		if s, err := c.lock.sweep(t, "crash", 10); err != nil || s.property(t, c.broken).Verdict != linearizability.Violation {
			t.Errorf("%s: error %v, want a violation of %s", name, err, c.broken)
		}
	}
}

type deafObserver struct{}

func (deafObserver) RenewInvoked(subjects.Lease)               {}
func (deafObserver) RenewReturned(subjects.Lease, error, bool) {}

func TestSetupUnreportedRenewals(t *testing.T) {
	subject := adapted(plain{}.subject(linearizability.Promises{RenewEvery: 4 * time.Second}), func(env *subjects.Env) { env.Observe = deafObserver{} })
	_, err := Run(t.Context(), subject, scenario(t, subject.Name, "none"))
	wantSetupError(t, err, "reported no renewal")
}

func TestSetupErrorsLive(t *testing.T) {
	for cause, adapt := range map[string]func(*subjects.Env){
		"cannot acquire the lock without faults": func(env *subjects.Env) { env.Store = subjects.Conditional(unknown{}) },
		"does not follow the ttl":                func(env *subjects.Env) { env.Settings.TTL = time.Second },
	} {
		_, err := sweepLive(t, adapted(plainLive(plain{}), adapt), "lose-request", 1)
		wantSetupError(t, err, cause)
	}
}
