package explore

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
)

// A catalog lists the probes of a run, and orders those of the plan.
type catalog struct {
	// entries are the probes. Those of the plan are in the order in which they were planned.
	entries []*entry
	// planned has the entries of the plan, in the type that the workload sees.
	planned []workload.Planned
	// named has the entries by the names of their probes.
	named map[string]*entry
	// faults numbers the names of the faults, in the order in which they were planned.
	faults numbering
	// sites numbers the steps or scripts within each class of probes; see insert.
	sites map[string]numbering
	// breadth finds the plain probes of an application.
	breadth workload.Breadth
}

func newCatalog() catalog {
	return catalog{named: map[string]*entry{}, faults: numbering{}, sites: map[string]numbering{}, breadth: workload.Breadth{}}
}

// empty empties the plan. The entries stay, with their runs.
func (c *catalog) empty() {
	entries := c.entries
	*c = newCatalog()
	for _, x := range entries {
		c.keep(x)
	}
}

// keep lists x outside the plan. It counts as less simple than any planned probe, so it never names a
// finding that a planned probe shows too.
func (c *catalog) keep(x *entry) {
	x.planned = false
	x.optional = true
	x.skipped = false
	x.size = []int{math.MaxInt, len(c.entries)}
	c.entries = append(c.entries, x)
	c.named[x.probe.Name()] = x
}

// entryOf returns the entry with the name of p. If there is none, it makes one outside the plan.
func (c *catalog) entryOf(p script.Probe, l workload.Lane) *entry {
	if c.named[p.Name()] == nil {
		c.keep(&entry{probe: p, calls: p.Calls(), lane: l})
	}
	return c.named[p.Name()]
}

// A numbering numbers names from 0, in the order of their first use.
type numbering map[string]int

// of returns the number of a name, and gives a new name the next number.
func (n numbering) of(name string) int {
	if _, known := n[name]; !known {
		n[name] = len(n)
	}
	return n[name]
}

// insert plans the probe p, unless it is planned already, and returns its entry. Simpler faults and
// shorter scripts must be inserted first. kind is that of the probe's workload.
//
// The plain probes of an application come first in the queue (see workload.Breadth), and so do the
// probes of a library that are likely to show a bug. The yield orders the rest; see workload.Yield. Among
// equals, the probes with the same fault and reaction in the same kind of call form a class, and so
// do the generated scripts with the same features. The classes take turns: the first probe of every
// class comes before the second of any. So many different faults are tried early.
//
// The size of a probe decides the IDs of findings, which users keep in baselines. So it must not depend
// on the yield, which changes as more bugs are recorded.
func (c *catalog) insert(kind history.Kind, p script.Probe, l workload.Lane) *entry {
	x := c.entryOf(p, l)
	if x.planned {
		return x
	}
	x.probe, x.calls = p, p.Calls()
	x.lane = l
	x.planned = true
	x.optional = false
	index := len(c.planned)
	if c.entries[len(c.entries)-1] != x {
		c.entries = append(slices.DeleteFunc(c.entries, func(o *entry) bool { return o == x }), x)
	}
	c.planned = append(c.planned, x)

	class := cmp.Or(p.FaultName(), p.Script) + "/" + string(p.Reaction) + " in " + string(p.FindStep().Call)
	site := p.Point.Step
	if x.generated() {
		class = strings.Join(slices.Compact(slices.Sorted(slices.Values(x.calls.Features()))), "+")
		site = p.Script
	}
	if c.sites[class] == nil {
		c.sites[class] = numbering{}
	}
	// The default reaction comes first, and a cancellation last. A request may arrive together with its
	// cancellation, and the server then applies it or not. The ID of a finding must not depend on that race.
	reaction := rank(p.Reaction != script.Stays) + rank(p.Reaction == script.Cancels)
	turn := []int{
		rank(p.IsFollowUp()),
		rank(p.HasSecond()),
		strings.Count(p.Then, "+"), // shorter continuations first
		c.sites[class].of(site),    // the probe's turn in its class
		reaction,
		int(l),
		c.faults.of(p.FaultName()),
		index,
	}
	yield, likely := workload.Yield(kind, p)
	x.order = append([]int{0, yield}, turn...)
	x.first = likely
	if kind == history.KindLeader || kind == history.KindTasks {
		x.order[0], x.first = c.breadth.Rank(p)
	}
	x.turn = turn
	// A follow-up is less simple than any other probe. Next come the slow probes, and then those with a
	// fault.
	x.size = []int{rank(p.IsFollowUp()), rank(l >= workload.LongLane), rank(p.HasFault())}
	if !p.HasFault() {
		x.size = append(x.size, rank(!x.generated()), len(x.calls), len(x.calls.Features()), index)
	} else {
		x.size = append(x.size, turn...)
	}
	return x
}

// Plan implements workload.Explorer.
func (c *catalog) Plan() []workload.Planned { return c.planned }

// Find implements workload.Explorer.
func (c *catalog) Find(name string) workload.Planned {
	if x := c.named[name]; x != nil && x.planned {
		return x
	}
	return nil
}

// selected returns the entries that Config.Only selects, and that have run or will run.
func (c *catalog) selected() []*entry { return filter(c.entries, (*entry).Selected) }
