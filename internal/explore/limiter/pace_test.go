package limiter

import (
	"math"
	"slices"
	"testing"
	"time"
)

// A phase is a part of a fake probe. It lasts until it has had its CPU time, and then for its sleep. Both
// are in seconds.
type phase struct {
	threads    int
	cpu, sleep float64
}

var (
	// sharedPython is a probe of a library whose clients share processes.
	sharedPython = []phase{{1, 0.01, 1}, {1, 0.01, 1}}
	// javaLeader starts a leader, then two standbys, and restarts one of them after the fault.
	javaLeader = []phase{{2, 1.5, 2}, {4, 3, 10}, {2, 1.5, 5}}
	// lightLeader is like javaLeader, for a shell script.
	lightLeader = []phase{{1, 0.03, 2}, {2, 0.06, 10}, {1, 0.03, 5}}
)

// A fakeHost has two CPUs, which it divides evenly among all threads that are ready to run.
type fakeHost struct {
	// others counts the busy threads of other programs.
	others int
	// startUp is the CPU time that our processes have used for something else than probes.
	startUp time.Duration
	// memory is what the host has, and each is what a probe needs. If they are 0, there is enough.
	memory, each float64
}

// A record says what a pace has done.
type record struct {
	// seconds is the time until all probes had ended.
	seconds float64
	// widest is the most probes that were in progress, and threads the most threads that were ready to run.
	widest, threads int
}

// play runs n probes at the pace that the host allows. The first probe runs alone, as a measurement does.
func (h fakeHost) play(n int, probe []phase) (got record) {
	const cpus = 2
	p := pace{cpus: cpus}
	now := time.Unix(1, 0)
	var r reading
	var running [][]phase
	for started := 0; started < n || len(running) > 0; now = now.Add(Poll) {
		r.memory = h.each * float64(len(running))
		r.available = h.memory - r.memory
		if p.needsReading(now, minInterval) {
			p.update(now, r, len(running))
		}
		p.advance(now)
		for started < n && (started != 1 || len(running) == 0) && len(running) < MaxRunning && p.hasRoom(len(running)) {
			p.start()
			running = append(running, slices.Clone(probe))
			started++
		}
		r.cpu = max(r.cpu, h.startUp)
		r.runnable = 0
		for _, phases := range running {
			if phases[0].cpu > 0 {
				r.runnable += phases[0].threads
			}
		}
		perThread := Poll.Seconds() * math.Min(1, cpus/float64(r.runnable+h.others))
		for i, phases := range running {
			used := min(phases[0].cpu, perThread*float64(phases[0].threads))
			phases[0].cpu -= used
			r.cpu += time.Duration(used * float64(time.Second))
			if used == 0 {
				phases[0].sleep -= Poll.Seconds()
			}
			if phases[0].sleep <= 0 {
				running[i] = phases[1:]
			}
			if len(running[i]) == 0 {
				p.end()
			}
		}
		got.seconds += Poll.Seconds()
		got.widest = max(got.widest, len(running))
		got.threads = max(got.threads, r.runnable)
		running = slices.DeleteFunc(running, func(phases []phase) bool { return len(phases) == 0 })
	}
	return got
}

func TestPace(t *testing.T) {
	for name, c := range map[string]struct {
		host   fakeHost
		n      int
		probe  []phase
		atMost record
	}{
		// 96 at a time take 23 s, with the measurement.
		"cheap probes":           {fakeHost{}, 900, sharedPython, record{26, MaxRunning, 32}},
		"after a costly start":   {fakeHost{startUp: 6 * time.Second}, 900, sharedPython, record{30, MaxRunning, 32}},
		"cheap, on a busy host":  {fakeHost{others: 6}, 900, sharedPython, record{4 * 23, MaxRunning, 48}},
		"long probes start soon": {fakeHost{}, 90, lightLeader, record{45, MaxRunning, 16}},
		// Their CPU time alone takes 120 s. If all started at once, they would have 160 threads.
		"costly probes":          {fakeHost{}, 40, javaLeader, record{190, 12, 16}},
		"costly, on a busy host": {fakeHost{others: 6}, 40, javaLeader, record{4 * 170, 12, 16}},
		"little memory":          {fakeHost{memory: 1000, each: 150}, 41, lightLeader, record{170, 5, 16}},
		"memory for one probe":   {fakeHost{memory: 1000, each: 900}, 3, lightLeader, record{60, 1, 2}},
	} {
		got := c.host.play(c.n, c.probe)
		t.Logf("%s: %+v", name, got)
		if got.seconds > c.atMost.seconds || got.widest > c.atMost.widest || got.threads > c.atMost.threads {
			t.Errorf("%s: got %+v, want at most %+v", name, got, c.atMost)
		}
	}
}

func TestPaceHasRoom(t *testing.T) {
	for name, c := range map[string]struct {
		pace    pace
		running int
		want    bool
	}{
		"idle":                 {pace{cpus: 2, credit: 1, usage: 1.6, last: reading{runnable: 2}}, 50, true},
		"too soon":             {pace{cpus: 2, credit: 0.9}, 50, false},
		"CPUs in use":          {pace{cpus: 2, credit: 1, usage: 1.7}, 50, false},
		"quota in use":         {pace{cpus: 0.5, credit: 1, usage: 0.45}, 50, false},
		"threads wait":         {pace{cpus: 2, credit: 1, last: reading{runnable: 3}}, 50, false},
		"a server always busy": {pace{cpus: 2, usage: 2}, 1, true},
		"blind":                {pace{cpus: 2, blind: true}, 50, true},
	} {
		if got := c.pace.hasRoom(c.running); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
