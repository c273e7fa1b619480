package lockbench

import (
	"fmt"
	"time"

	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/workload/bench"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/lock/election"
)

// The default numbers of renewals in a ttl, of the lock and of an election.
const lockRenewal, leaderRenewal = 3, 6

// minLockrunTTL is the shortest ttl that lockrun accepts.
const minLockrunTTL = time.Second

// setUses makes the advice for one of our own locks say what it holds for, and how to configure that.
func setUses(c *bench.TuneConfig, subject string) {
	switch {
	case subject == reference.Name && len(c.Renewals) == 0:
		c.Renewals, c.Uses = []bench.Renewal{{Divisor: lockRenewal}}, defaultUses
	case subject == reference.Name:
		c.Uses = func(ttl, renew time.Duration) []bench.Use {
			return []bench.Use{{Name: "the lock alone (not an election or lockrun)", Settings: lockConfig(ttl, renew)}}
		}
	case subject == reference.Election().Name:
		if len(c.Renewals) == 0 {
			c.Renewals = []bench.Renewal{{Divisor: leaderRenewal}}
		}
		c.Uses = func(ttl, renew time.Duration) []bench.Use {
			return []bench.Use{{Name: "an election", Settings: electionConfig(ttl, renew)}}
		}
	}
}

// defaultUses returns the ways to run the reference lock for which only the ttl is set.
func defaultUses(ttl, renew time.Duration) []bench.Use {
	// lockrun's tests check that it gives up no sooner than a leader.
	leader := election.Config{Lock: lock.Config{TTL: ttl}}.WithDefaults()
	reserve := leader.Lock.RenewEvery + leader.Grace - renew
	uses := []bench.Use{
		{Name: "the lock", Settings: lockConfig(ttl, 0)},
		{Name: "an election", Settings: electionConfig(ttl, 0), Reserve: reserve},
	}
	if ttl >= minLockrunTTL {
		uses = append(uses, bench.Use{Name: "lockrun", Settings: "lockrun --ttl " + ttl.String(), Reserve: reserve})
	}
	return uses
}

// lockConfig returns a lock.Config as Go source. A renewal interval of 0 is left out.
func lockConfig(ttl, renew time.Duration) string {
	if renew == 0 {
		return "lock.Config{TTL: " + goDuration(ttl) + "}"
	}
	return "lock.Config{TTL: " + goDuration(ttl) + ", RenewEvery: " + goDuration(renew) + "}"
}

func electionConfig(ttl, renew time.Duration) string {
	return "election.Config{Lock: " + lockConfig(ttl, renew) + "}"
}

// goDuration returns d as Go source, without spaces at which a line could be wrapped.
func goDuration(d time.Duration) string {
	if d%time.Second == 0 {
		return fmt.Sprintf("%d*time.Second", d/time.Second)
	}
	return fmt.Sprintf("%d*time.Millisecond", d.Milliseconds())
}
