package fault

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Chooser is a source of random choices. Choose returns a number in [0, n). Streams are independent
// of each other.
type Chooser interface {
	Choose(stream string, n uint64) uint64
}

// GenerateConfig describes the plan to draw.
type GenerateConfig struct {
	// Kinds are the kinds allowed. Order and duplicates are ignored.
	Kinds []Kind
	// Clients is the number of clients.
	Clients int
	// Until is the length of the safety phase; every fault ends by then.
	Until time.Duration
	// TTL is the length of the leases; times are scaled to it.
	TTL time.Duration
	// RequestTimeout is how long a client waits for a reply; latencies are scaled to it. The
	// default is TTL/6.
	RequestTimeout time.Duration
	// AllOpsOnly makes every fault apply to all requests, for worlds that cannot tell reads from
	// writes.
	AllOpsOnly bool
	// EveryKind is for worlds that can afford few runs. No kind is omitted, and on average at least
	// one fault is drawn per two TTLs.
	EveryKind bool
	// MaxClockDriftPPM is the drift that the lock tolerates, in parts per million. Clock rates are
	// drawn up to it in both directions.
	MaxClockDriftPPM int64
	// ClockRatePPM, if not 0, is the signed rate of every clock-rate fault, overriding
	// MaxClockDriftPPM. If rates last for the whole run and there are at least two clients, one is
	// spared, since clocks that all drift alike still agree.
	ClockRatePPM int64
}

// Validate returns an error if [Generate] cannot draw every kind in g.Kinds.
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
	for _, k := range g.Kinds {
		info := Describe(k)
		if info.Kind == "" {
			return unknownKind(k)
		}
		if err := g.supports(&info); err != nil {
			return err
		}
	}
	return nil
}

// supports returns an error if g lacks something that the kind needs.
func (g *GenerateConfig) supports(info *Info) error {
	if !info.OnStore && g.Clients <= 0 {
		return fmt.Errorf("Clients is %d and Kinds has %s, which needs a client", g.Clients, info.Kind)
	}
	if info.Kind == ClockRate && g.MaxClockDriftPPM == 0 && g.ClockRatePPM == 0 {
		return errors.New("MaxClockDriftPPM and ClockRatePPM are 0 and Kinds has clock-rate, which needs one of them")
	}
	return nil
}

// Choice streams. The plan as a whole has one, and each kind has one ("fault/latency") plus another
// for its request class ("fault/latency/ops").
const (
	planStream   = "fault"
	streamPrefix = "fault/"
	streamOps    = "/ops"
)

// kindStream returns the name of a kind's stream. Targeted kinds use the prefix "aimed-": a stream's
// name seeds its generator, so renaming it would change the plan of every seed.
func kindStream(k Kind) string {
	if rest, ok := strings.CutPrefix(string(k), "targeted-"); ok {
		return streamPrefix + "aimed-" + rest
	}
	return streamPrefix + string(k)
}

// Generate draws a plan from c. The plan is sorted, valid for g.Clients and g.Until, and non-empty
// if g is valid and has a kind. Kinds that g does not support are omitted; see
// [GenerateConfig.Validate].
//
// Generate uses swarm testing: each plan omits a random subset of the kinds, because faults mask
// each other. If every kind would be omitted, the one that came closest is kept.
//
// Times are scaled to the TTL and biased toward boundaries at which locks break: around TTL/3, TTL,
// 2*TTL and the holder's local expiry. Latencies are scaled to the request timeout, so requests are
// slow in some plans and time out just before or after their reply in others. Faults are
// correlated: several kinds may begin together, and one fault may hit several clients.
//
// Each kind draws from its own stream, so adding a kind to g.Kinds does not change the faults of
// the others, unless the plan's only kind was kept as described above. With g.EveryKind no kind is
// omitted, and the kinds share the number of faults.
func Generate(c Chooser, g GenerateConfig) Plan {
	candidates := g.candidates(c)
	if len(candidates) == 0 {
		return nil
	}
	gen := newGenerator(c, g)
	if g.EveryKind {
		gen.keepPercent = 100
		gen.minCount = min(1+int64(g.Until/g.TTL)/2/int64(len(candidates)), maxPerKind)
		gen.maxCount = gen.minCount
	}
	var plan Plan
	for _, cand := range swarm(candidates, gen.keepPercent) {
		plan = append(plan, gen.kind(cand)...)
	}
	Sort(plan)
	return plan
}

// maxPerKind bounds the size of the plan of a very long run.
const maxPerKind = 1000

// candidate is a kind that may be included in the plan, with its stream. It is included if roll, in
// [0, 100), is below generator.keepPercent.
type candidate struct {
	info *Info
	draw source
	roll int64
}

func (g GenerateConfig) candidates(c Chooser) []candidate {
	all := g
	all.Kinds = nil
	if all.Validate() != nil {
		return nil
	}
	found := make([]candidate, 0, len(table))
	for i := range table {
		info := &table[i]
		if !slices.Contains(g.Kinds, info.Kind) || g.supports(info) != nil {
			continue
		}
		draw := source{c, kindStream(info.Kind)}
		found = append(found, candidate{info, draw, draw.below(100)})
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

// generator holds the state shared by all kinds of one plan.
type generator struct {
	sizes
	// keepPercent is the probability that a kind is included.
	keepPercent int64
	// minCount and maxCount bound how often each kind is drawn.
	minCount, maxCount int64
	// hotspots are times near which faults of different kinds tend to begin.
	hotspots []time.Duration
}

func newGenerator(c Chooser, g GenerateConfig) *generator {
	draw := source{c, planStream}
	gen := &generator{sizes: newSizes(g), minCount: 1}
	gen.keepPercent = [...]int64{20, 50, 80}[draw.below(3)]
	// Longer runs get more faults: in the busiest plans, up to one of each kind per two TTLs.
	leases := int64(g.Until / g.TTL)
	gen.maxCount = max(1, min(leases/2, [...]int64{1, 3, 8}[draw.below(3)]))
	for range draw.below(4) {
		gen.hotspots = append(gen.hotspots, gen.upTo(draw, g.Until))
	}
	return gen
}

// kind draws all faults of one kind.
func (gen *generator) kind(cand candidate) Plan {
	if cand.info.Kind == ClockRate && !cand.draw.oneIn(3) {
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
	draw, info := cand.draw, cand.info
	first := Fault{Kind: info.Kind, Target: Store}
	if !info.OnStore {
		first.Target = int(draw.below(int64(gen.Clients)))
	}
	first.Duration = gen.duration(draw, info)
	first.Start = gen.start(draw, first.Duration)
	first.Amount = gen.amount(draw, info, first.Duration)
	first.Selector = gen.selector(cand)
	plan = addIfDisjoint(plan, first)
	if info.OnStore || gen.Clients < 2 || !draw.oneIn(4) {
		return plan
	}
	for target := range gen.Clients {
		if target == first.Target || draw.oneIn(2) {
			continue
		}
		other := first
		other.Target = target
		other.Amount = gen.amount(draw, info, first.Duration)
		other.Start = gen.near(draw, first.Start, first.Duration)
		plan = addIfDisjoint(plan, other)
	}
	return plan
}

// addIfDisjoint adds a fault unless it overlaps another of the same kind and target.
func addIfDisjoint(plan Plan, f Fault) Plan {
	for _, other := range plan {
		if other.Kind == f.Kind && other.Target == f.Target && overlap(other, f) {
			return plan
		}
	}
	return append(plan, f)
}

// selector draws a fault's Selector.
func (gen *generator) selector(cand candidate) Selector {
	var a Selector
	if cand.info.ByOps && !gen.AllOpsOnly {
		ops := source{cand.draw.chooser, cand.draw.stream + streamOps}
		if len(cand.info.Moments) > 0 {
			// Most lock bugs are exposed around a write.
			a.Ops = [...]Ops{Writes, Writes, Writes, Writes, Reads, AllOps, AllOps, Waits}[ops.below(8)]
		} else {
			a.Ops = [...]Ops{AllOps, AllOps, AllOps, AllOps, Writes, Writes, Reads, Waits}[ops.below(8)]
		}
	}
	if n := len(cand.info.Moments); n > 0 {
		a.Moment = cand.info.Moments[cand.draw.below(int64(n))]
		a.Nth = 1 + int(cand.draw.below([...]int64{1, 2, 4, 16}[cand.draw.below(4)]))
	}
	return a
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
		return Fault{Kind: ClockRate, Target: int(target), Duration: gen.Until, Amount: ppm}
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
