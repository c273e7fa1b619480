package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockproof/lockproof/subjects/registry"
)

// A knownBugRow describes a subject that has a known bug.
type knownBugRow struct {
	Name    string `json:"name"`
	Summary string `json:"summary"`
	Breaks  string `json:"breaks"`
	// After is the number of seeds needed to catch it, or 0 if 1,000 did not.
	After int `json:"after"`
}

// knownBugs holds, by subject, the seeds needed to catch its bug, and the seeds allowed
// for that when a checker is mutated.
type knownBugs struct {
	after   map[string]int
	budgets map[string]int
}

// writeKnownBugs sweeps the locks that are broken on purpose, with nothing mutated.
func sweepKnownBugs(ctx context.Context, o options) (*knownBugs, error) {
	sum, err := fingerprint(ctx, false, oraclePackage)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(o.work, "known.json")
	var old struct {
		Of    string         `json:"of"`
		After map[string]int `json:"after"`
	}
	if text, err := os.ReadFile(path); err == nil {
		_ = json.Unmarshal(text, &old) // an unreadable cache is rebuilt
	}
	if old.Of != sum {
		logf("sweeping the subjects with known bugs")
		oracle, err := filepath.Abs(filepath.Join(o.work, "oracle"))
		if err != nil {
			return nil, err
		}
		if err := goTool(ctx, "build", "-o", oracle, oraclePackage); err != nil {
			return nil, err
		}
		a, err := runOracle(ctx, oracle, 0, "-seeds", "0", "-known")
		if err != nil {
			return nil, err
		}
		if a.Caught != "" {
			return nil, fmt.Errorf("broken subjects: %s", a.Caught)
		}
		old.Of, old.After = sum, a.Budgets
		text, err := json.Marshal(old)
		if err != nil {
			return nil, err
		}
		if err := os.WriteFile(path, text, 0o644); err != nil {
			return nil, err
		}
	}
	h := &knownBugs{after: old.After, budgets: map[string]int{}}
	for name, after := range old.After {
		// A harmless mutant may delay detection by a few seeds.
		if after > 0 {
			h.budgets[name] = after + 10
		}
	}
	return h, nil
}

func (h *knownBugs) rows() []knownBugRow {
	var rows []knownBugRow
	for _, s := range registry.All() {
		if s.Breaks != "" {
			rows = append(rows, knownBugRow{s.Name, s.Summary, s.Breaks, h.after[s.Name]})
		}
	}
	slices.SortStableFunc(rows, func(a, b knownBugRow) int { return b.After - a.After })
	return rows
}
