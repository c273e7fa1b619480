package race

// A probe's time limits follow from the lock's measured profile. A race measures nothing, so this file makes the
// profile from what the file and the lock declare, and from what the run itself shows.

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/racefile"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects"
)

// assumedProfile returns what is known of the lock before the race.
func assumedProfile(race *racefile.Race, subject subjects.Subject, s scenario.Scenario) history.Profile {
	ttl := s.TTL.D()
	promises := s.Promises(subject)
	contract := subject.ContractFor(promises)
	// A waiter may poll rarely. Unless the file knows better, allow it so much time that only a waiter
	// that is stuck is blamed.
	handOff := history.Duration(cmp.Or(race.HandOff.In(ttl), ttl/2))
	return history.Profile{
		Takeover:        history.Duration(max(ttl, race.Takeover.In(ttl))),
		HandOff:         handOff,
		PollEvery:       handOff,
		Renewed:         contract.Lease != "" && contract.Lease != history.Fixed,
		Permanent:       contract.Lease == history.Permanent,
		SharedByThreads: contract.SharedByThreads,
		LossSignal:      subject.LossSignal || promises.LossNotice,
		Tokens:          promises.Tokens,
	}
}

// observedProfile returns p.profile with what the run r adds to it.
func (p *player) observedProfile(r *executor.Result) history.Profile {
	m := p.profile
	m.Files = p.TracesFiles()
	m.Renewed = m.Renewed || slices.ContainsFunc(r.History, func(e history.Event) bool { return e.Background })
	for _, a := range p.all {
		switch s := a.Status(); {
		case s.Granted == 0:
		case p.scenario.OtherSubject != "" && s.Client%2 == 1:
			m.OtherLacksDeadline = s.Validity == 0
		case s.Validity > 0:
			m.Deadline = true
			m.Lease = min(max(m.Lease, history.Duration(s.Validity)), m.Takeover)
		}
		if every := p.firstRenewal(a, r); m.Renewed && every > 0 {
			m.RenewEvery = max(m.RenewEvery, history.Duration(every))
		}
	}
	for _, q := range r.Requests {
		m.RenewalPause = max(m.RenewalPause, history.Duration(q.RenewalPause()))
	}
	// A holder that was not seen to renew its lock may keep a session alive instead. Assume that it does,
	// as the checker does for a random run, because a session gives the lock more excuses.
	m.Session = m.Renewed && m.RenewEvery == 0
	return m
}

// firstRenewal returns how long after its grant the holder a first sent a request that names its lock, or 0
// if it sent none. A request does not count once the client has made another call, or a fault has held it up.
func (p *player) firstRenewal(a *executor.Acquisition, r *executor.Result) time.Duration {
	s := a.Status()
	if s.Granted == 0 {
		return 0
	}
	granted := s.Granted - p.began
	until := r.Params.End
	for _, e := range r.History {
		interferes := e.Phase == history.Invoke && !e.Background && (e.Fault == nil || !e.Fault.AtRequest())
		if interferes && e.Client == s.Client && e.Time() > granted {
			until = min(until, e.Time())
		}
	}
	for _, q := range r.Requests {
		// The requests that follow a grant at once belong to the acquire, or to a query.
		later := q.Sent > granted+p.brief() && q.Sent < until
		if later && q.Client == s.Client && !q.Background && strings.Contains(q.Text, s.Lock) {
			return q.Sent - granted
		}
	}
	return 0
}
