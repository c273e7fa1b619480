package fault

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Chooser is a source of random choices. Choose returns a number in [0, n). Streams are independent
// of each other. A sim.Random is a Chooser.
type Chooser interface {
	Choose(stream string, n uint64) uint64
}

// GenerateConfig describes the plan to draw.
type GenerateConfig struct {
	// Effects are the effects allowed. Order and duplicates are ignored.
	Effects []Effect
	// Clients is the number of clients.
	Clients int
	// Until is the length of the safety phase; every fault ends by then.
	Until time.Duration
	// TTL is the length of the leases; times are scaled to it.
	TTL time.Duration
	// RequestTimeout is how long a client waits for a reply; latencies are scaled to it. The
	// default is TTL/6.
	RequestTimeout time.Duration
	// NoClasses makes every fault apply to all requests, for worlds that cannot tell reads from
	// writes.
	NoClasses bool
	// AtTimesOnly leaves out the faults at requests, for worlds that do not see them.
	AtTimesOnly bool
	// EveryEffect is for worlds that can afford few runs. No effect is omitted, and on average at least
	// one fault is drawn per two TTLs.
	EveryEffect bool
	// MaxClockDriftPPM is the drift that the lock tolerates, in parts per million. Clock rates are
	// drawn up to it in both directions.
	MaxClockDriftPPM int64
	// ClockRatePPM, if not 0, is the signed rate of every clock-rate fault, overriding
	// MaxClockDriftPPM. If rates last for the whole run and there are at least two clients, one is
	// spared, since clocks that all drift alike still agree.
	ClockRatePPM int64
}

// Validate returns an error if [Generate] cannot draw every effect in g.Effects.
func (g GenerateConfig) Validate() error {
	// The upper bounds prevent overflow.
	if g.Until <= 0 || int64(g.Until) > maxShift {
		return fmt.Errorf("Until is %s and must be more than 0 and at most %s", g.Until, time.Duration(maxShift))
	}
	if g.TTL <= 0 || int64(g.TTL) > maxShift {
		return fmt.Errorf("TTL is %s and must be more than 0 and at most %s", g.TTL, time.Duration(maxShift))
	}
	if g.RequestTimeout < 0 || int64(g.RequestTimeout) > maxShift {
		return fmt.Errorf("RequestTimeout is %s and must be from 0 to %s", g.RequestTimeout, time.Duration(maxShift))
	}
	if g.MaxClockDriftPPM < 0 || g.MaxClockDriftPPM >= million {
		return fmt.Errorf("MaxClockDriftPPM is %d and must be from 0 to %d", g.MaxClockDriftPPM, million-1)
	}
	if r := g.ClockRatePPM; r < minRate || r > maxRate {
		return fmt.Errorf("ClockRatePPM is %d and must be from %d to %d", r, minRate, maxRate)
	}
	for _, e := range g.Effects {
		if err := e.Validate(); err != nil {
			return err
		}
		if !e.Info().OnStore() && g.Clients <= 0 {
			return fmt.Errorf("Clients is %d and Effects has %s, which needs a client", g.Clients, e)
		}
		if e == ClockRate && g.MaxClockDriftPPM == 0 && g.ClockRatePPM == 0 {
			return errors.New("MaxClockDriftPPM and ClockRatePPM are 0 and Effects has clock-rate, which needs one of them")
		}
	}
	return nil
}

// planStream is the stream of choices about the plan as a whole, and the prefix of those of its candidates.
const planStream = "fault"

// Generate draws a plan from c. The plan is sorted, valid for g.Clients and g.Until, and non-empty
// if g is valid and has an effect. If g is invalid, the plan is empty.
//
// Generate uses swarm testing: each plan omits a random subset of the effects, because faults mask
// each other. If every effect would be omitted, the one that came closest is kept.
//
// Times are scaled to the TTL and biased toward boundaries at which locks break: around TTL/3, TTL,
// 2*TTL and the holder's local expiry. Latencies are scaled to the request timeout, so requests are
// slow in some plans and time out just before or after their reply in others. Faults are
// correlated: several effects may begin together, and one fault may hit several clients.
//
// Each effect draws from its own stream, so adding an effect to g.Effects does not change the faults of
// the others, unless the plan's only effect was kept as described above. With g.EveryEffect no effect is
// omitted, and the effects share the number of faults.
func Generate(c Chooser, g GenerateConfig) Plan {
	candidates := g.candidates(c)
	if len(candidates) == 0 {
		return nil
	}
	gen := newGenerator(c, g)
	if g.EveryEffect {
		gen.keepPercent = 100
		gen.minCount = min(1+int64(g.Until/g.TTL)/2/int64(len(candidates)), maxPerEffect)
		gen.maxCount = gen.minCount
	}
	var plan Plan
	for _, cand := range swarm(candidates, gen.keepPercent) {
		plan = append(plan, gen.faults(cand)...)
	}
	plan.sort()
	return plan
}

// maxPerEffect bounds the size of the plan of a very long run.
const maxPerEffect = 1000

// candidate is one of the Forms of an effect, with its stream. It is included if roll, in
// [0, 100), is below generator.keepPercent.
type candidate struct {
	info Info
	form Fault
	draw source
	roll int64
}

func (g GenerateConfig) candidates(c Chooser) (found []candidate) {
	if g.Validate() != nil {
		return nil
	}
	for _, effect := range Effects() {
		if !slices.Contains(g.Effects, effect) {
			continue
		}
		// Forms that differ only in their moment are one candidate.
		for _, form := range slices.CompactFunc(effect.Forms(), func(a, b Fault) bool { return a.Nth == b.Nth }) {
			draw := source{c, planStream + "/" + string(effect)}
			if form.Nth > 0 {
				draw.stream += "/nth"
			}
			if !g.AtTimesOnly || !form.AtRequest() {
				found = append(found, candidate{effect.Info(), form, draw, draw.below(100)})
			}
		}
	}
	return found
}

// swarm returns the candidates to include, at least one.
func swarm(candidates []candidate, keepPercent int64) []candidate {
	var kept []candidate
	for _, cand := range candidates {
		if cand.roll < keepPercent {
			kept = append(kept, cand)
		}
	}
	if len(kept) == 0 {
		nearest := slices.MinFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.roll, b.roll) })
		return []candidate{nearest}
	}
	return kept
}

// generator holds the state shared by all effects of one plan.
type generator struct {
	sizes
	// keepPercent is the probability that an effect is included.
	keepPercent int64
	// minCount and maxCount bound how often each effect is drawn.
	minCount, maxCount int64
	// hotspots are times near which faults of different effects tend to begin.
	hotspots []time.Duration
}

func newGenerator(c Chooser, g GenerateConfig) *generator {
	draw := source{c, planStream}
	gen := &generator{sizes: newSizes(g), minCount: 1}
	gen.keepPercent = [...]int64{20, 50, 80}[draw.below(3)]
	// Longer runs get more faults: in the busiest plans, up to one of each effect per two TTLs.
	leases := int64(g.Until / g.TTL)
	gen.maxCount = max(1, min(leases/2, [...]int64{1, 3, 8}[draw.below(3)]))
	for range draw.below(4) {
		gen.hotspots = append(gen.hotspots, gen.upTo(draw, g.Until))
	}
	return gen
}

// faults draws all faults of one candidate.
func (gen *generator) faults(cand candidate) Plan {
	if cand.form.Effect == ClockRate && !cand.draw.oneIn(3) {
		return gen.wholeRunRates(cand.draw)
	}
	var plan Plan
	for range gen.minCount + cand.draw.below(gen.maxCount-gen.minCount+1) {
		plan = gen.addFaults(plan, cand)
	}
	return plan
}

// addFaults adds a fault to the plan, sometimes with similar faults on other clients at about the
// same time. Overlapping faults are dropped.
func (gen *generator) addFaults(plan Plan, cand candidate) Plan {
	draw, first := cand.draw, cand.form
	if first.Target != Store {
		first.Target = int(draw.below(int64(gen.Clients)))
	}
	first.Duration = gen.duration(draw, first)
	first.Start = gen.start(draw, first.Duration)
	gen.resize(draw, &first)
	gen.pickRequests(cand, &first.Trigger)
	plan = addIfDisjoint(plan, first)
	if first.Target == Store || gen.Clients < 2 || !draw.oneIn(4) {
		return plan
	}
	for target := range gen.Clients {
		if target == first.Target || draw.oneIn(2) {
			continue
		}
		other := first
		other.Target = target
		gen.resize(draw, &other)
		other.Start = gen.near(draw, first.Start, first.Duration)
		plan = addIfDisjoint(plan, other)
	}
	return plan
}

// addIfDisjoint adds a fault unless it overlaps another of the same effect and target.
func addIfDisjoint(plan Plan, f Fault) Plan {
	if slices.ContainsFunc(plan, func(g Fault) bool { return overlaps(f, g) }) {
		return plan
	}
	return append(plan, f)
}

// pickRequests draws the requests that a fault applies to.
func (gen *generator) pickRequests(cand candidate, t *Trigger) {
	draw := cand.draw
	classes := [...]Class{
		AllRequests, AllRequests, AllRequests, AllRequests,
		Writes, Writes, Reads, Waits,
	}
	if t.Moment != "" {
		t.Moment = moments()[draw.below(int64(len(moments())))]
	}
	if t.Nth > 0 {
		t.Nth = 1 + int(draw.below([...]int64{1, 2, 4, 16}[draw.below(4)]))
		// Most lock bugs show around a write.
		classes = [...]Class{
			Writes, Writes, Writes, Writes,
			Reads, AllRequests, AllRequests, Waits,
		}
	}
	if !gen.NoClasses && (cand.info.byClass || cand.form.AtRequest()) {
		t.Class = classes[source{draw.chooser, draw.stream + "/ops"}.below(8)]
	}
}

// start draws the start of a fault of duration d: anywhere, or near a hotspot.
func (gen *generator) start(draw source, d time.Duration) time.Duration {
	if len(gen.hotspots) > 0 && draw.oneIn(3) {
		moment := gen.hotspots[draw.below(int64(len(gen.hotspots)))]
		return gen.near(draw, moment, d)
	}
	return gen.upTo(draw, gen.Until-d)
}

// near draws a start shortly after moment, early enough for the fault to end in time.
func (gen *generator) near(draw source, moment, d time.Duration) time.Duration {
	return min(moment+gen.upTo(draw, gen.TTL/10), gen.Until-d)
}

// wholeRunRates draws clock rates that last for the whole run. The worst case is two clocks at
// opposite extremes: a holder that is slow to stop and a contender that is quick to take over.
func (gen *generator) wholeRunRates(draw source) Plan {
	rate := func(target int64, ppm int64) Fault {
		return Fault{Effect: ClockRate, Target: int(target), Duration: gen.Until, Amount: ppm}
	}
	clients := int64(gen.Clients)
	first := draw.below(clients)
	if gen.ClockRatePPM == 0 && clients > 1 && draw.oneIn(2) {
		second := (first + 1 + draw.below(clients-1)) % clients
		worst := gen.maxRate()
		return Plan{rate(first, worst), rate(second, -worst)}
	}
	plan := Plan{rate(first, gen.rate(draw))}
	for other := int64(1); other < clients; other++ {
		spared := gen.ClockRatePPM != 0 && other == clients-1
		if !spared && draw.oneIn(2) {
			plan = append(plan, rate((first+other)%clients, gen.rate(draw)))
		}
	}
	return plan
}
