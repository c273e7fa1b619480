package explore_test

import (
	"slices"
	"strings"
	"testing"
)

// natslock reads and then writes, which a delay, a burst and a takeover all show.
func TestRaceOfTwoAcquiresIsOneFinding(t *testing.T) {
	s := run(t, builtIn(t, "natslock"), watchable, only("acquire/2/delay-request", "burst", "takeover-burst"))
	if f := s.Findings[0]; f.Run.Scenario.Probe.Name() != "acquire/2/delay-request" || len(f.Probes) < 3 {
		t.Errorf("the story is of %s, and %d probes belong to it", f.Run.Scenario.Probe.Name(), len(f.Probes))
	}
}

// The holder is cut off too, but has done nothing wrong.
func TestEarlyTakeoverIsNotBlamedOnTheHolder(t *testing.T) {
	f := run(t, builtIn(t, "early-takeover"), watchable, only("hold/0/partition")).Findings[0]
	if !strings.HasSuffix(f.Title, "the lock is taken while its lease is running") || f.Advice != "" {
		t.Errorf("%s. %s", f.Title, f.Advice)
	}
}

func TestTitlesSayWhatTheRequestsShow(t *testing.T) {
	for _, c := range []struct {
		toy          toy
		probe, title string
	}{
		{toy{readThenRemove: true}, "release/2/delay-request", "A late release removes the next holder's lock"},
		{toy{ownerIsClient: true}, "A.acquire+pass+A2.acquire", "A late release removes the same client's next lock"},
		{toy{reentrant: true, innerReleaseFrees: true}, "A.acquire+A.reenter", "An inner release removes the holder's own lock"},
		{toy{storesNothing: true}, "A.acquire", "An acquire removes the holder's own lock"},
		{toy{leaseFromReply: true}, "acquire/1/pause", "An acquire trusts a late reply, although the lock has moved on"},
		{toy{}, "acquire/1/reset-reply", "A failed acquire does not undo its write, and blocks the lock for a lease"},
		{toy{renews: true, renewsAfterRelease: true}, "release/1/delay-request", "A release that fails does not stop the renewals"},
		{toy{releaseNothing: true}, "A.acquire", "A released lock stays held, without any fault: the release sends no write"},
		{toy{renews: true, noDeadline: true, renewsOnce: true}, "A.acquire", "Two holders, without any fault: the holder sends no renewal"},
		{toy{manual: true, renewalOnlyReads: true}, "A.acquire+A.renew+pass", "A manual renewal gives two holders: no renewal takes effect"},
		{
			toy{adopts: true, adoptionOnlyReads: true}, "acquire/1/lose-reply/retries",
			"A lost reply in the acquire gives two holders: an acquire succeeds although it has written nothing",
		},
		{
			toy{renews: true, noDeadline: true, signals: true, renewalRecreates: true}, "hold/1/delay-request/leaves/pass",
			"A renewal takes back a lock that another client has held, and leaves the lock stuck",
		},
	} {
		t.Run(c.title, func(t *testing.T) {
			t.Parallel()
			var titles []string
			for _, f := range run(t, c.toy.subject(), watchable, only(c.probe)).Findings {
				titles = append(titles, f.Title)
			}
			if !slices.Contains(titles, c.title) {
				t.Errorf("%s: got %q", c.probe, titles)
			}
		})
	}
}
