package fault_test

import (
	"fmt"
	"time"

	"github.com/lockproof/lockproof/fault"
)

func ExampleParseEffects() {
	kinds, err := fault.ParseEffects("process,clock-jump", fault.Effects())
	fmt.Println(kinds, err)
	// Output:
	// [clock-jump pause suspend crash] <nil>
}

// lcg is a minimal Chooser. Real runs use sim.Random.
type lcg map[string]uint64

func (m lcg) Choose(stream string, n uint64) uint64 {
	state := m[stream] + uint64(len(stream))
	state = state*6364136223846793005 + 1442695040888963407
	m[stream] = state
	return (state >> 33) % n
}

func ExampleGenerate() {
	plan := fault.Generate(lcg{}, fault.GenerateConfig{
		Effects:          []fault.Effect{fault.ClockRate, fault.Pause, fault.LoseReply},
		Clients:          3,
		Until:            time.Minute,
		TTL:              10 * time.Second,
		MaxClockDriftPPM: 1000,
	})
	fmt.Print(plan)
	// Output:
	// 0s +1m0s clock-rate c0 -662ppm
	// 0s +1m0s clock-rate c2 +1000ppm
	// 0s +1m0s lose-reply c1 20%
	// 22.91s +1.825s lose-reply c0 writes 75%
}

func ExamplePlan_Shrink() {
	plan, err := fault.Parse(`
		3.141s  +27.182s latency c1 1.414s
		7.123s  +17.312s pause c0
		9.876s  +11.111s lose-reply c2 31.7%
		44.444s +5.555s  crash c1
	`)
	if err != nil {
		fmt.Println(err)
		return
	}
	// A run that fails when c0 is paused for longer than a lease of 10 s while c2's replies get
	// lost.
	stillFails := func(p fault.Plan) bool {
		paused, lost := false, false
		for _, f := range p {
			paused = paused || f.Effect == fault.Pause && f.Duration > 10*time.Second
			lost = lost || f.Effect == fault.LoseReply
		}
		return paused && lost
	}
	fmt.Print(plan.Shrink(1000, stillFails))
	// Output:
	// 0s +1ms lose-reply c2 100%
	// 0s +10.5s pause c0
}
