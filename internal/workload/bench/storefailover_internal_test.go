package bench

import (
	"strings"
	"testing"
	"time"
)

func TestAdviceTellsOfTheStoreFailover(t *testing.T) {
	for _, c := range []struct {
		losses           int
		survives         time.Duration
		headline, detail string
	}{
		{1, 3 * time.Second, "of 3s, but may lose its lease when the store fails over",
			"it lost leases 1 of 2 times. The store granted no lock for up to 6.5s. To allow for that, ask for --survive 7s. No"},
		{0, 3 * time.Second, "of 3s", "it survived 2 of 2 times. The store granted no lock for up to 6.5s. To allow"},
		{0, 9 * time.Second, "of 9s", "it survived 2 of 2 times. The store granted no lock for up to 6.5s. No"},
	} {
		s := &setting{ttl: 10 * time.Second, renews: true, failover: 11 * time.Second, survivableOutage: c.survives}
		s.outages[0].passes = []time.Duration{c.survives}
		s.store.losses, s.store.outages.samples = c.losses, []time.Duration{4 * time.Second, 6500 * time.Millisecond}
		headline, conditions, _ := strings.Cut(s.describe(""), ". ")
		if !strings.HasSuffix(headline, c.headline) || !strings.Contains(conditions, c.detail) {
			t.Errorf("%s\n%s\nwant %+v", headline, conditions, c)
		}
	}
}
