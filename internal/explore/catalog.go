package explore

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/executor/script"
)

// A catalog lists the probes of a run, and orders them.
type catalog struct {
	entries []*entry
	named   map[string]*entry
	// faults has the names of the faults, and sites the steps or scripts of each class of probes, as they were planned.
	faults numbering
	sites  map[string]numbering
	// scriptOf has the script of each step.
	scriptOf map[string]string
	// unsupported has the faults that cannot be injected, with the reason.
	unsupported map[string]string
}

func newCatalog() catalog {
	return catalog{
		named: map[string]*entry{}, faults: numbering{}, sites: map[string]numbering{},
		scriptOf: map[string]string{}, unsupported: map[string]string{},
	}
}

// A numbering numbers names from 0, in the order of their first use.
type numbering map[string]int

func (n numbering) of(name string) int {
	if _, known := n[name]; !known {
		n[name] = len(n)
	}
	return n[name]
}

// insert lists a probe, unless it is listed already. Simpler faults and shorter scripts must be inserted first.
//
// Probes with the same fault in the same kind of call form a class, as do scripts with the same features. The classes
// take turns in the queue, so that different faults come early, and a failure comes after those that it may shrink to.
func (c *catalog) insert(p script.Probe, l lane) *entry {
	if x := c.named[p.Name()]; x != nil {
		return x
	}
	x, index := &entry{probe: p, calls: p.Calls(), lane: l}, len(c.entries)
	c.entries, c.named[p.Name()] = append(c.entries, x), x
	class, site := cmp.Or(p.FaultName(), p.Script)+"/"+string(p.Reaction)+" in "+string(p.FindStep().Call), p.Point.Step
	if x.generated() {
		class, site = strings.Join(slices.Compact(slices.Sorted(slices.Values(x.calls.Features()))), "+"), p.Script
	}
	if c.sites[class] == nil {
		c.sites[class] = numbering{}
	}
	// A request may arrive together with its cancellation, and the server then applies it or not. The ID of a
	// finding must not depend on that race, so the other reactions come first.
	reaction := rank(p.Reaction != script.Stays) + rank(p.Reaction == script.Cancels)
	x.order = []int{
		rank(isFollowUp(p)), rank(p.HasSecond()), strings.Count(p.Then, "+"),
		c.sites[class].of(site), reaction, int(l), c.faults.of(p.FaultName()), index,
	}
	x.size = []int{rank(isFollowUp(p)), rank(l >= longLane), rank(p.HasFault())}
	if !p.HasFault() {
		x.size = append(x.size, rank(!x.generated()), len(x.calls), len(x.calls.Features()), index)
	} else {
		x.size = append(x.size, x.order...)
	}
	return x
}

func (c *catalog) cannotInject(x *entry) bool {
	return c.unsupported[x.probe.FaultName()] != "" || c.unsupported[string(x.probe.Second.Fault.Effect)] != ""
}

// selected returns the entries that Config.Only selects, and that have run or will.
func (c *catalog) selected() []*entry {
	return filter(c.entries, func(x *entry) bool { return !x.optional && !x.skipped })
}

// isFollowUp reports whether p has a continuation or a second fault.
func isFollowUp(p script.Probe) bool { return p.Then != "" || p.HasSecond() }

// rank sorts false before true.
func rank(b bool) int {
	if b {
		return 1
	}
	return 0
}
