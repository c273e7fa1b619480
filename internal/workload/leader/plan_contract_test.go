package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

func TestOnlyTheUserDeclares(t *testing.T) {
	for _, kind := range []history.LeaseKind{"", history.Fixed, history.Renewed, history.Connection, history.Permanent} {
		saved := replica.WithoutSecrets(&subjects.Application{TTL: history.Duration(time.Second), Lease: kind})
		p := Params(scenario.Scenario{Application: saved, Probe: new(script.Probe)})
		if p.Declared() != (history.Contract{Lease: kind}) || p.Contract.Lease == "" {
			t.Errorf("with --lease %q, the contract is %+v, of which %+v is declared", kind, p.Contract, p.Declared())
		}
	}
}

func TestContradiction(t *testing.T) {
	killed := history.Events{{At: int64(100 * ms), Op: history.OpExit, Phase: history.Info}}
	atOnce := slices.Concat(asks(1, 3000*ms, 0), works(1, 3100*ms, 3100*ms))
	for name, c := range map[string]struct {
		declared history.LeaseKind
		profile  history.Profile
		standby  history.Events
		want     bool
	}{
		"fixed":                       {history.Fixed, history.Profile{}, atOnce, false},
		"fixed, but renewed":          {history.Fixed, history.Profile{Renewed: true}, atOnce, true},
		"connection, and a slow poll": {history.Connection, history.Profile{}, atOnce, false},
		"connection, but refused":     {history.Connection, history.Profile{}, slices.Concat(asks(1, 1000*ms, 0), atOnce), true},
		"permanent":                   {history.Permanent, history.Profile{Permanent: true}, nil, false},
		"permanent, but taken over":   {history.Permanent, history.Profile{}, atOnce, true},
	} {
		c.profile.Work.Every = history.Duration(100 * ms)
		if got := contradiction(c.declared, c.profile, guessedRun(killed, c.standby)); (got != "") != c.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestExtendsLease(t *testing.T) {
	m := history.Profile{Lease: history.Duration(2 * time.Second)}
	for name, c := range map[string]struct {
		requests, work history.Events
		want           bool
	}{
		"a standby within the lease":  {asks(1, 1000*ms, 0), nil, false},
		"a standby after it":          {asks(1, 3000*ms, 0), nil, true},
		"a standby that got the lock": {asks(1, 3000*ms, 0), works(1, 3100*ms, 3100*ms), false},
		"a new expiry":                {asks(0, 1000*ms, time.Second), nil, true},
	} {
		if got := extendsLease(m, c.work, c.requests, int64(100*ms), int64(5*time.Second)); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// With --only, no crash may have been measured. The first run is enough to see the renewals.
func TestFixedLeaseIsContradictedWithoutACrash(t *testing.T) {
	if contradiction(history.Fixed, history.Profile{Renewed: true}, nil) == "" || contradiction(history.Permanent, history.Profile{}, nil) != "" {
		t.Error("only the fixed lease should be contradicted")
	}
}
