package explore

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
)

// A catalog is the plan: it lists the probes of a run, and orders them.
type catalog struct {
	// entries are the probes, in the order in which they were planned.
	entries []*entry
	// planned has the same elements as entries, in the type that the workload sees.
	planned []workload.Planned
	// named has the entries by the names of their probes.
	named map[string]*entry
	// faults numbers the names of the faults, in the order in which they were planned.
	faults numbering
	// sites numbers the steps or scripts within each class of probes; see insert.
	sites map[string]numbering
}

func newCatalog() catalog {
	return catalog{named: map[string]*entry{}, faults: numbering{}, sites: map[string]numbering{}}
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

// insert lists the probe p, unless it is listed already, and returns its entry. Simpler faults and
// shorter scripts must be inserted first. kind is that of the probe's workload.
//
// The probes that are likely to show a bug come first in the queue; see workload.Yield. Among the
// others, the probes with the same fault and reaction in the same kind of call form a class, and so
// do the generated scripts with the same features. The classes take turns: the first probe of every
// class comes before the second of any. So many different faults are tried early.
//
// The size of a probe decides the IDs of findings, which users keep in baselines. So it must not depend
// on the yield, which changes as more bugs are recorded.
func (c *catalog) insert(kind history.Kind, p script.Probe, l workload.Lane) *entry {
	if x := c.named[p.Name()]; x != nil {
		return x
	}
	x := &entry{probe: p, calls: p.Calls(), lane: l}
	index := len(c.entries)
	c.entries = append(c.entries, x)
	c.planned = append(c.planned, x)
	c.named[p.Name()] = x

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
	x.order = append([]int{yield}, turn...)
	x.likely = likely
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
	if x := c.named[name]; x != nil {
		return x
	}
	return nil
}

// selected returns the entries that Config.Only selects, and that have run or will run.
func (c *catalog) selected() []*entry { return filter(c.entries, (*entry).Selected) }
