package fault

import (
	"hash/fnv"
	"time"

	"pgregory.net/rapid"
)

// seeded is a Chooser with an independent splitmix64 generator per stream.
type seeded struct {
	seed   uint64
	states map[string]uint64
}

func newSeeded(seed uint64) *seeded { return &seeded{seed, make(map[string]uint64)} }

func (s *seeded) Choose(stream string, n uint64) uint64 {
	if n == 0 {
		panic("a choice of nothing")
	}
	state, ok := s.states[stream]
	if !ok {
		h := fnv.New64a()
		h.Write([]byte(stream))
		state = h.Sum64() ^ (s.seed * 0x9e3779b97f4a7c15)
	}
	state += 0x9e3779b97f4a7c15
	s.states[stream] = state
	z := state
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return (z ^ z>>31) % n
}

// rapidChooser is a Chooser whose choices rapid draws and shrinks.
type rapidChooser struct{ t *rapid.T }

func (d rapidChooser) Choose(stream string, n uint64) uint64 {
	return rapid.Uint64Range(0, n-1).Draw(d.t, stream)
}

// drawFault draws any fault that is valid on its own.
func drawFault(t *rapid.T) Fault {
	effect := rapid.SampledFrom(Effects()).Draw(t, "kind")
	info := effect.Info()
	f := rapid.SampledFrom(effect.Forms()).Draw(t, "form")
	if f.Target != Store {
		f.Target = rapid.IntMin(0).Draw(t, "target")
	}
	f.Start = time.Duration(rapid.Int64Min(0).Draw(t, "start"))
	room := int64(1<<63-1) - int64(f.Start)
	switch f.Span() {
	case Lasting:
		if room == 0 {
			f.Start--
			room++
		}
		f.Duration = time.Duration(rapid.Int64Range(1, room).Draw(t, "duration"))
	case Recovering:
		f.Duration = time.Duration(rapid.Int64Range(0, room).Draw(t, "duration"))
	}
	if info.Unit != NoUnit {
		f.Amount = rapid.Int64Range(info.MinAmount, info.MaxAmount).
			Filter(func(n int64) bool { return n != 0 || info.MinAmount == 0 }).Draw(t, "amount")
	}
	if info.byClass || f.AtRequest() {
		classes := []Class{Reads, Writes, Waits, LockRequests, WorkRequests, ChosenRequests, AllRequests}
		f.Class = rapid.SampledFrom(classes).Draw(t, "ops")
	}
	if f.Chance > 0 {
		f.Chance = rapid.Int64Range(0, Certain).Draw(t, "chance")
		f.Every = f.Chance == 0
	}
	if f.Nth > 0 {
		f.Nth = rapid.IntRange(1, 1000).Draw(t, "nth")
	}
	return f
}

// fullConfig returns a configuration that supports every kind.
func fullConfig() GenerateConfig {
	return GenerateConfig{
		Effects:          Effects(),
		Clients:          5,
		Until:            2 * time.Minute,
		TTL:              10 * time.Second,
		RequestTimeout:   10 * time.Second / 6,
		MaxClockDriftPPM: 1000,
	}
}

// makeFault returns a fault with the given fields. It keeps the rows of tables short.
func makeFault(e Effect, target int, t Trigger, d time.Duration, amount int64) Fault {
	return Fault{Effect: e, Target: target, Trigger: t, Duration: d, Amount: amount}
}
