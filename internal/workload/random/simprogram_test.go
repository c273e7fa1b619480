package random_test

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/call"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/locktest/subject"
	"github.com/lockproof/lockproof/sim"
)

// expiring is a simulated program whose lock is one key that expires and is never renewed. It speaks
// the subject protocol, but needs no compiler. The zero value is correct.
type expiring struct {
	promises   history.Promises
	guarantees oracle.Guarantees
	// declares is the kind of lease that the lock declares. The default is a fixed lease.
	declares history.LeaseKind
	// lease returns the expiry of the key. nil: the ttl.
	lease func(ttl time.Duration) time.Duration
	// poll is the time between attempts. 0: that of the settings.
	poll time.Duration
	// monotonic: the holder times its lease by a clock that stops during suspend.
	monotonic bool
	// expiredOnly: the holder cannot tell how long its lease is valid, only whether it has expired.
	expiredOnly bool
	// endless: the holder never considers its lease over.
	endless bool
	// localMutex: a client cannot acquire again before it has released.
	localMutex bool
	// failure, if set, is the error of every attempt.
	failure string
	// releaseFailure, if set, is the error of every release.
	releaseFailure string
}

// expiringKey is the key of one world.
type expiringKey struct {
	world  *sim.World
	holder *expiringClient
	until  time.Duration
}

// campaign runs the lock with a ttl of 1s and the given faults.
func (e expiring) campaign(t *testing.T, faults string, seeds int) (*search.Summary, error) {
	t.Helper()
	return e.newCampaign(t, faults, seeds).Run(t.Context())
}

func (e expiring) newCampaign(t *testing.T, faults string, seeds int) search.Campaign {
	t.Helper()
	var key expiringKey
	subject := subjects.Subject{
		Name: "expiring", Contract: history.Contract{Lease: cmp.Or(e.declares, history.Fixed)},
		Promises: func(subject.Settings) history.Promises { return e.promises },
		New: func(env subject.Env) (subject.Locker, error) {
			n := env.Observe.(*call.Client).Node()
			if key.world != n.World() {
				key = expiringKey{world: n.World()}
			}
			env.Monotonic = n.Local
			return program.Start(env, &expiringClient{expiring: e, node: n, key: &key, settings: env.Settings}, nil).Locker(), nil
		}, Guarantees: func(subject.Settings) oracle.Guarantees { return e.guarantees }}
	// The harness must treat the lock as it does a program, whose requests it cannot see. A subject that
	// says so from the start is refused by the simulator, so this one says it as a feature of each run.
	external := subject
	external.RealServer = true
	subject.DrawFeatures = func(func(uint64) uint64) []string { return []string{"external"} }
	subject.WithFeatures = func([]string) (subjects.Subject, error) { return external, nil }
	base := scenario.Scenario{
		Subject: subject.Name, Kinds: fixture.Default(t, "", faults).Kinds, TTL: scenario.Duration(time.Second), Duration: scenario.Duration(12 * time.Second),
	}.WithDefaults()
	base.Workload.Parallel, base.Workload.Abandon = 0, 1000
	return search.Campaign{Subject: subject, Base: base, First: 1, Seeds: seeds}
}

// expiringClient is a program.Transport to one client, which has one lease at a time.
type expiringClient struct {
	expiring
	node     *sim.Node
	key      *expiringKey
	settings subject.Settings
	lines    [][]byte
	wake     context.CancelFunc // of a Receive that waits

	cancel     context.CancelFunc
	unreleased bool
	until      time.Duration // by now
	kept       int64         // when it last answered that the lease is valid
}

func (c *expiringClient) Close() {}

func (c *expiringClient) Receive() ([]byte, error) {
	for len(c.lines) == 0 {
		var asleep context.Context
		asleep, c.wake = context.WithCancel(context.Background())
		_ = c.node.Runtime().Sleep(asleep, time.Hour)
	}
	line := c.lines[0]
	c.lines = c.lines[1:]
	return line, nil
}

func (c *expiringClient) Send(line []byte) error {
	r, err := protocol.DecodeRequest(line)
	answer := func(a protocol.Response) {
		a.ID = r.ID
		line, _ := json.Marshal(a)
		c.lines = append(c.lines, line)
		if c.wake != nil {
			c.wake()
		}
	}
	switch r.Type {
	case protocol.Init:
		answer(protocol.Response{Type: protocol.OK, Protocol: protocol.Version})
	case protocol.Acquire:
		var ctx context.Context
		ctx, c.cancel = context.WithCancel(context.Background())
		c.node.Go(func() { answer(c.acquire(ctx, r.Try)) })
	case protocol.Cancel:
		c.cancel()
	case protocol.Check:
		a := c.state()
		a.Confirmed = c.expiredOnly && a.Type == protocol.OK
		answer(a)
	case protocol.Release:
		if c.releaseFailure != "" {
			answer(protocol.Response{Type: protocol.Error, Message: c.releaseFailure})
			break
		}
		if c.unreleased = false; c.key.holder == c {
			c.key.until = 0
		}
		answer(protocol.Response{Type: protocol.OK})
	}
	return err
}

func (c *expiringClient) now() time.Duration {
	if c.monotonic {
		return c.node.Monotonic()
	}
	return c.node.Local()
}

func (c *expiringClient) acquire(ctx context.Context, try bool) protocol.Response {
	w := c.node.World()
	for c.failure != "" || c.localMutex && c.unreleased || w.Now() < c.key.until {
		if !try && c.node.Runtime().Sleep(ctx, max(c.poll, c.settings.PollEvery)) == nil {
			continue
		}
		if c.failure != "" {
			return protocol.Response{Type: protocol.Error, Message: c.failure}
		}
		return protocol.Response{Type: protocol.Held}
	}
	lease := c.settings.TTL
	if c.lease != nil {
		lease = c.lease(lease)
	}
	c.key.holder, c.key.until = c, w.Now()+lease
	c.unreleased, c.until = true, c.now()+lease*98/100
	return c.state()
}

func (c *expiringClient) state() protocol.Response {
	a := protocol.Response{Type: protocol.OK, At: int64(c.node.Local())}
	switch left := int64(c.until - c.now()); {
	case c.endless:
	case !c.expiredOnly:
		a.Valid = &left
	case left > 0:
		c.kept = a.At
	default:
		a.Type, a.Since = protocol.Lost, c.kept
	}
	return a
}

func TestProgramVerdicts(t *testing.T) {
	slow.Simulation(t)
	type promises = history.Promises
	for name, c := range map[string]struct {
		lock   expiring
		faults string
		broken string // the property that must be violated, if any
	}{
		"correct":                {expiring{}, "suspend,pause,crash", ""},
		"never renews":           {expiring{endless: true, declares: history.Renewed}, "none", verdict.MutualExclusion},
		"expired on waking":      {expiring{expiredOnly: true}, "pause,clock-rate", ""},
		"killed before waking":   {expiring{expiredOnly: true}, "pause,crash", ""},
		"not expired on waking":  {expiring{expiredOnly: true, monotonic: true}, "suspend", verdict.MutualExclusion},
		"prompt hand-off":        {expiring{guarantees: oracle.Guarantees{HandOff: 110 * time.Millisecond}}, "pause,crash", ""},
		"slow hand-off":          {expiring{poll: 2 * time.Second, guarantees: oracle.Guarantees{HandOff: 110 * time.Millisecond}}, "none", oracle.HandOff},
		"unfair":                 {expiring{guarantees: oracle.Guarantees{FairAfter: 200 * time.Millisecond}}, "none", oracle.Fairness},
		"local mutex":            {expiring{localMutex: true, promises: promises{RenewalOff: true}}, "none", ""},
		"constant lease promise": {expiring{promises: promises{ShortestLease: 990 * time.Millisecond, NoRetake: true}}, "crash", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := c.lock.campaign(t, c.faults, slow.Size(12, 40))
			if err != nil {
				t.Fatal(err)
			}
			if c.broken == "" && s.Verdict != verdict.OK {
				t.Errorf("verdict %s %s: %+v", s.Verdict, s.Vacuous, s.Mechanisms)
			}
			if c.broken != "" && property(t, s, c.broken).Verdict != verdict.Violation {
				t.Errorf("%s is not violated", c.broken)
			}
		})
	}
}

// The workload holds a lock for longer than a fixed lease lasts. That is a limitation, as in a probe.
func TestFixedLeaseWithoutDeadline(t *testing.T) {
	for _, c := range []struct {
		name   string
		lock   expiring
		strict bool
		want   verdict.Status
	}{
		{"correct", expiring{endless: true}, false, verdict.OK},
		{"strict", expiring{endless: true}, true, verdict.Violation},
		{"short", expiring{endless: true, lease: func(ttl time.Duration) time.Duration { return ttl / 2 }}, false, verdict.Violation},
		{"wrong deadline", expiring{monotonic: true}, false, verdict.Violation},
	} {
		campaign := c.lock.newCampaign(t, "suspend,crash", 6)
		campaign.Base = campaign.Base.WithLongHolds()
		campaign.Base.Strict = c.strict
		if c.want == verdict.Violation {
			campaign.Seeds = 200
			campaign.StopAfter = 1
		}
		s, err := campaign.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if p := property(t, s, verdict.MutualExclusion); s.Verdict != c.want || (p.Lacks != "") != (c.want == verdict.OK) {
			t.Errorf("%s: %s %s: %+v", c.name, s.Verdict, s.Vacuous, s.Properties)
		}
	}
}

// Some seeds delay the watches, and so cannot check the order of waiters. Their results must still add up.
func TestSeedsThatDropTheOnlyGuarantee(t *testing.T) {
	s, err := expiring{guarantees: oracle.Guarantees{FairAfter: time.Hour}}.campaign(t, "none", 12)
	if err != nil || s.Failed > 0 || property(t, s, oracle.Fairness).Unpromised {
		t.Errorf("%+v, error %v", s, err)
	}
}

func TestProgramUncheckedPromises(t *testing.T) {
	s, err := expiring{guarantees: oracle.Guarantees{GrantsFree: true}}.campaign(t, "none", 1)
	if err != nil {
		t.Fatal(err)
	}
	if p := property(t, s, oracle.NoSpuriousRefusal); p.Verdict != verdict.NotApplicable || p.Unpromised {
		t.Errorf("%s is %s: %s", p.Name, p.Verdict, p.Detail)
	}
	err = subjects.Subject{}.ValidateContract(history.Promises{ShortestHold: time.Millisecond})
	if err == nil || !strings.Contains(err.Error(), "without a shortest_lease") {
		t.Errorf("a shortest_hold alone: error %v", err)
	}
}

func TestProgramPromisesWithoutEvidence(t *testing.T) {
	for name, promises := range map[string]history.Promises{
		verdict.RenewalOff:          {RenewalOff: true},
		verdict.LockLinearizability: {Release: history.ReleaseProvesGone},
	} {
		cp := expiring{promises: promises}.newCampaign(t, "none", 1)
		cp.Base.Workload.Abandon = 500
		if p := property(t, campaign(t, cp), name); p.Verdict != verdict.NotApplicable || p.Unpromised {
			t.Errorf("%s is %s: %s", name, p.Verdict, p.Detail)
		}
	}
}

// The holder sleeps past the end of validity that it last reported, but by its own clock time is left.
func TestProgramQueriedAfterSuspend(t *testing.T) {
	cp := expiring{monotonic: true}.newCampaign(t, "none", 5)
	cp.FixedPlan, cp.Base.Clients, cp.Base.Duration = true, 2, 3*cp.Base.TTL
	cp.Base.Workload.ThinkMax = scenario.Duration(time.Millisecond)
	cp.Base.Plan = fault.Plan{
		{Effect: fault.Pause, Target: 1, Duration: 500 * time.Millisecond}, // so that c0 is the holder
		{Effect: fault.Suspend, Start: 600 * time.Millisecond, Duration: 2 * time.Second},
	}
	s := campaign(t, cp)
	if s.Failed != s.Seeds || property(t, s, verdict.MutualExclusion).Size < int64(time.Millisecond) {
		t.Errorf("%d of %d seeds failed, want two holders in each, for more than an instant: %+v", s.Failed, s.Seeds, s.Mechanisms)
	}
}
