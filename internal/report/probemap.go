package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/executor"
)

// A probeMap shows the status of all probes: those without a fault in a tree of their calls, and the others in a
// grid of requests and faults.
type probeMap struct {
	Tree   scriptNode
	Faults []string
	Rows   []*gridRow
	Key    []tally
}

// statuses has a symbol for each status, for readers who cannot tell colors apart. The gravest is last.
var statuses = []tally{
	{Status: executor.ProbeNotReached, Symbol: "–"}, {Status: executor.ProbeNoTakeover, Symbol: "○"},
	{Status: executor.ProbeOK, Symbol: "✓"}, {Status: executor.ProbeLimitation, Symbol: "~"},
	{Status: executor.ProbeUnknown, Symbol: "?"}, {Status: executor.ProbeWarning, Symbol: "!"}, {Status: executor.ProbeViolation, Symbol: "✕"},
}

// A tally counts probes. Worst of all Total have Status, which is the gravest.
type tally struct {
	Status       executor.ProbeStatus
	Symbol       string
	Worst, Total int
	// Finding is the number of the finding of the first of those, or 0.
	Finding int
}

func (t *tally) add(status executor.ProbeStatus, finding int) {
	gravity := func(s executor.ProbeStatus) int {
		return slices.IndexFunc(statuses, func(t tally) bool { return t.Status == s })
	}
	if i := gravity(status); i > gravity(t.Status) {
		t.Status, t.Symbol, t.Finding, t.Worst = status, statuses[i].Symbol, finding, 0
	}
	if status == t.Status {
		t.Worst++
	}
	t.Total++
}

// A scriptNode is a call in the tree. Its tally has the scripts that begin with the calls up to it.
type scriptNode struct {
	tally
	Call     string
	Children []*scriptNode
}

// treeDepth limits the tree, so that its size does not depend on the length of the scripts.
const treeDepth = 3

func (n *scriptNode) insert(calls []string, status executor.ProbeStatus, finding int) {
	for _, call := range calls[:min(len(calls), treeDepth)] {
		i := slices.IndexFunc(n.Children, func(child *scriptNode) bool { return child.Call == call })
		if i < 0 {
			i, n.Children = len(n.Children), append(n.Children, &scriptNode{Call: call})
		}
		n = n.Children[i]
		n.add(status, finding)
	}
}

// A gridRow has the probes whose first fault is at one request of a step, or between its requests if Index is 0.
type gridRow struct {
	Step, Op string
	Index    int
	ByFault  map[string]*tally
}

// newProbeMap returns nil for a section without many probes.
func newProbeMap(v *view) *probeMap {
	if len(v.Probes) == 0 {
		return nil
	}
	m, findingOf := &probeMap{Key: statuses}, map[*executor.Result]int{}
	for _, e := range slices.Backward(v.Findings) {
		for _, r := range e.Probes {
			findingOf[r] = e.Number
		}
	}
	for _, r := range v.Probes {
		if p := r.Scenario.Probe; p.HasFault() {
			m.cell(gridRow{Step: p.Point.Step, Index: p.Point.Index, Op: cmp.Or(p.Fault.Op, string(p.Fault.Class))}, p.FaultName()).add(r.Outcome.Status, findingOf[r])
		} else {
			m.Tree.insert(strings.Split(p.Script, "+"), r.Outcome.Status, findingOf[r])
		}
	}
	return m
}

// cell returns a cell of the grid, and adds its row and column if they are new.
func (m *probeMap) cell(row gridRow, fault string) *tally {
	i := slices.IndexFunc(m.Rows, func(r *gridRow) bool { return r.Step == row.Step && r.Index == row.Index })
	if i < 0 {
		row.ByFault = map[string]*tally{}
		i, m.Rows = len(m.Rows), append(m.Rows, &row)
	}
	if !slices.Contains(m.Faults, fault) {
		m.Faults = append(m.Faults, fault)
	}
	if m.Rows[i].ByFault[fault] == nil {
		m.Rows[i].ByFault[fault] = &tally{}
	}
	return m.Rows[i].ByFault[fault]
}
