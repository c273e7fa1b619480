package bench

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/workload/bench/result"
)

// A synthetic host gives the rounds of two locks. Its fields are natural logarithms of factors, or their
// standard deviations.
type synthetic struct {
	// slower is the true change of the second lock's acquire.
	slower float64
	// luck is shared by all samples of one lock in one round, as that of a process is.
	luck float64
	// second is the cost of being the second in a round.
	second float64
	// stalls is the share of rounds in which one lock takes up to ten times as long.
	stalls float64
	// requests is the number of requests that the second lock adds to the first lock's two.
	requests   float64
	overloaded bool
}

// rating measures the locks until the gate is decided, if there is one.
func (h synthetic) rating(seed uint64, maxRegression float64) (r rating, rounds int) {
	random := rand.New(rand.NewPCG(seed, 1))
	cases := []Case{Uncontended, Release}
	var both []*contender
	for _, name := range []string{"old", "new"} {
		both = append(both, &contender{name: name, tracks: map[Case]*track{Uncontended: {}, Release: {}}})
	}
	r, _ = untilDecided(func(n int) (rating, error) {
		for ; rounds < n; rounds++ {
			drift := 0.3 * random.NormFloat64()
			for i, x := range both {
				for _, k := range cases {
					x.tracks[k].add(h.round(random, drift+h.second*float64((rounds+i)%2), float64(i), k))
				}
			}
		}
		return rate(both, cases, maxRegression), nil
	})
	return r, rounds
}

// round returns the tally of a lock in one round. isNew is 1 for the second lock, and 0 for the first.
func (h synthetic) round(random *rand.Rand, level, isNew float64, k Case) *tally {
	t := &tally{elapsed: time.Second}
	if h.overloaded {
		stalled(t)
	}
	level += h.luck * random.NormFloat64()
	if random.Float64() < h.stalls {
		level += random.Float64() * math.Ln10
	}
	if k == Uncontended {
		level += isNew * h.slower
		n := 2 + isNew*h.requests
		retries := float64(random.IntN(3)) / 40
		t.metrics = []result.Metric{{Name: result.RequestsName, Value: n}, {Name: result.RequestsPerGrantName, Value: n + 1 + retries}}
	}
	for range 5 {
		t.add(time.Duration(1e6 * math.Exp(level+0.02*random.NormFloat64())))
	}
	return t
}

func TestGateErrorRates(t *testing.T) {
	const seeds = 400
	type share struct{ least, most float64 }
	never, rarely, mostly, always, either := share{0, 0}, share{0, 0.025}, share{0.95, 1}, share{1, 1}, share{0, 1}
	for name, c := range map[string]struct {
		synthetic
		passes, fails share
	}{
		"same, quiet":                   {synthetic{luck: 0.03}, always, never},
		"same, unsteady processes":      {synthetic{luck: 0.07}, mostly, never},
		"same, order matters":           {synthetic{luck: 0.03, second: 0.05}, mostly, never},
		"same, order matters much":      {synthetic{luck: 0.03, second: 0.3}, either, never},
		"same, stalls":                  {synthetic{luck: 0.03, stalls: 0.1}, mostly, never},
		"same, very noisy":              {synthetic{luck: 0.5, stalls: 0.3}, rarely, rarely},
		"same, overloaded":              {synthetic{luck: 0.5, overloaded: true}, never, never},
		"at the limit":                  {synthetic{slower: math.Log(1.1), luck: 0.05}, rarely, rarely},
		"20% slower":                    {synthetic{slower: math.Log(1.2), luck: 0.05}, never, mostly},
		"20% slower, very noisy":        {synthetic{slower: math.Log(1.2), luck: 0.5, stalls: 0.3}, never, either},
		"50% slower, stalls":            {synthetic{slower: math.Log(1.5), luck: 0.07, stalls: 0.1}, never, always},
		"one more request, as fast":     {synthetic{requests: 1, luck: 0.03}, never, always},
		"one more request, overloaded":  {synthetic{requests: 1, luck: 0.5, stalls: 0.3, overloaded: true}, never, always},
		"one request fewer, and faster": {synthetic{requests: -1, slower: -0.3, luck: 0.03}, always, never},
	} {
		shares, rounds := map[string]float64{}, 0
		for seed := range uint64(seeds) {
			r, n := c.rating(seed, 0.1)
			shares[r.overall(anyFigure)]++
			rounds += n
		}
		t.Logf("%s: %v in %d rounds on average", name, shares, rounds/seeds)
		for verdict, want := range map[string]share{result.Within: c.passes, result.Worse: c.fails} {
			if got := shares[verdict] / seeds; got < want.least || got > want.most {
				t.Errorf("%s: %.3f of the runs are %q, want %v", name, got, verdict, want)
			}
		}
	}
}

func TestAnswerOfPeers(t *testing.T) {
	const worse = "more than 10% worse than old"
	for _, c := range []struct {
		synthetic
		limit  float64
		want   string
		failed bool
	}{
		{synthetic{slower: -0.5}, 0, "Against old, new is faster in uncontended.", false},
		{synthetic{slower: 0.5}, 0, "Against old, new is slower in uncontended.", false},
		{synthetic{slower: 0.05}, 0, "Against old, new is about the same.", false},
		{synthetic{second: 1}, 0, "Against old, new is too noisy to compare.", false},
		{synthetic{slower: 0.5, overloaded: true}, 0, "Against old, new is not compared.", false},
		{synthetic{}, 0.1, "new is not " + worse + " in uncontended and release.", false},
		{synthetic{requests: 0.2}, 0.1, "new is not " + worse, false},
		{synthetic{requests: 1}, 0.1, "new is " + worse + ": the requests of an acquire rose from 2 to 3.", true},
		{synthetic{slower: 0.5}, 0.1, "new is " + worse + ": the time of an acquire rose from ", true},
		{synthetic{second: 1}, 0.1, "The noise is too great to say whether new is " + worse + " in the time of an acquire.", false},
		{synthetic{overloaded: true}, 0.1, "The host is too busy to say whether new is " + worse + ".", false},
	} {
		r, _ := c.rating(1, c.limit)
		p := comparison{benchmark: newBenchmark(result.Peers, Target{}), contenders: []*contender{r.first, r.figures[0].of}}
		got := p.conclude(r)
		if !strings.HasPrefix(got, c.want) || p.Failed != c.failed || p.Incomplete != strings.HasPrefix(c.want, "The ") {
			t.Errorf("%q, failed %v, incomplete %v; want %q", got, p.Failed, p.Incomplete, c.want)
		}
	}
}

func TestGateDoesNotPassWhatItCouldNotMeasure(t *testing.T) {
	for name, spoil := range map[string]func(*track){
		"a call never ended":   func(s *track) { s.total.stuck++ },
		"requests were hidden": func(s *track) { s.unseen = true },
	} {
		r, _ := synthetic{}.rating(1, 0.1)
		peer := r.figures[0].of
		spoil(peer.tracks[Uncontended])
		if r = rate([]*contender{r.first, peer}, []Case{Uncontended}, 0.1); r.overall(anyFigure) != result.NotCompared || r.open() {
			t.Errorf("%s: %s", name, r.gateAnswer())
		}
	}
}

// Failovers that run side by side arrive with the shortest first.
func TestDealDoesNotKeepTheOrderOfArrival(t *testing.T) {
	var c result.Cell
	c.AddDistribution(result.NewDistribution(result.FailoverName, uniform(30, 1000, 2000).samples))
	medians := deal(c, firstRounds, rand.New(rand.NewPCG(1, 2))).values(result.MedianName)
	if len(medians) != firstRounds || slices.IsSorted(medians) {
		t.Error(medians)
	}
}

func TestGateQuotesTheTimesOfTheTable(t *testing.T) {
	r, _ := synthetic{slower: 0.5}.rating(1, 0.1)
	b := newBenchmark(result.Peers, Target{})
	for _, x := range []*contender{r.first, r.figures[0].of} {
		b.addCell(&x.tracks[Uncontended].total, result.AcquireName, false)
	}
	want := "from " + duration(b.Cells[0].Value(result.MedianName)) + " to " + duration(b.Cells[1].Value(result.MedianName)) + "."
	if got := r.gateAnswer(); !strings.HasSuffix(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestPeersThatAreCutShortAreNotRated(t *testing.T) {
	r, _ := synthetic{second: 1}.rating(1, 0)
	p := comparison{benchmark: newBenchmark(result.Peers, Target{}), contenders: []*contender{r.first, r.figures[0].of}, cutShort: true}
	if got := p.conclude(r); !strings.Contains(got, "no lock is rated") {
		t.Error(got)
	}
}
