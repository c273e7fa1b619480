package locksim

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/report"
)

// gateSchema identifies the format of a state file.
const gateSchema = "lockproof.gate/v1"

// gateState is the state that locksim gate keeps between runs.
type gateState struct {
	Schema  string `json:"schema"`
	Subject string `json:"subject"`
	// Settings is the replay command without the seed. Seeds are comparable only under equal settings.
	Settings string `json:"settings"`
	// Next is the first seed not yet run. All earlier seeds passed or are in Failed.
	Next uint64 `json:"next_seed"`
	// Seeds is the number of seeds run so far.
	Seeds int `json:"seeds"`
	// Code is the hash of the last gate's locksim binary and subject. CodeSeeds is how
	// many of Seeds ran that code.
	Code      string `json:"code,omitempty"`
	CodeSeeds int    `json:"code_seeds,omitempty"`
	// Failed holds the runs that failed and have not passed since. Whole scenarios are
	// stored, because another version of locksim may generate different faults from a
	// seed.
	Failed []scenario.Scenario `json:"failed"`
}

// loadGateState decodes a state file; b is nil if there is none. If the state belongs to
// another subject or other settings, it returns a fresh state, and reset says why.
func loadGateState(b []byte, subject, settings string) (s gateState, reset string, err error) {
	fresh := gateState{Schema: gateSchema, Subject: subject, Settings: settings, Next: 1, Failed: []scenario.Scenario{}}
	if b == nil {
		return fresh, "", nil
	}
	if s, err = decodeGateState(b); err != nil {
		return s, "", err
	}
	switch {
	case s.Subject != subject:
		reset = "it belongs to subject " + s.Subject
	case s.Settings != settings:
		reset = "it has other settings (" + s.Settings + ")"
	default:
		return s, "", nil
	}
	if n := len(s.Failed); n > 0 {
		reset += fmt.Sprintf(", with %d that failed", n)
	}
	return fresh, humanize.Line(reset), nil
}

func decodeGateState(b []byte) (s gateState, err error) {
	var head struct {
		Schema string `json:"schema"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return s, fmt.Errorf("not valid JSON: %w", err)
	}
	if head.Schema != gateSchema {
		return s, fmt.Errorf("schema %q; this version reads %q", head.Schema, gateSchema)
	}
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&s); err != nil {
		return s, err
	}
	if s.Next == 0 || s.Seeds < 0 {
		return s, fmt.Errorf("next_seed %d after %d seeds", s.Next, s.Seeds)
	}
	for _, f := range s.Failed {
		if err := f.Validate(); err != nil {
			return s, fmt.Errorf("failed seed %d: %w", f.Seed, err)
		}
		if !scenario.Simulated(f.Backend) {
			return s, fmt.Errorf("failed seed %d names the real server %q, but a gate runs only in the simulator", f.Seed, f.Backend)
		}
		if f.Subject != s.Subject {
			return s, fmt.Errorf("failed seed %d has subject %q, want %q", f.Seed, f.Subject, s.Subject)
		}
	}
	return s, nil
}

func (s gateState) encode() ([]byte, error) {
	b, err := json.MarshalIndent(s, "", "  ")
	return append(b, '\n'), err
}

// gateProgress is what one gate adds to the state.
type gateProgress struct {
	code           string
	next           uint64 // 0: no new seeds
	seeds          int
	passed, failed []scenario.Scenario
}

// merge returns the state after a gate. A concurrent gate may have changed s meanwhile.
// Each starts at the first seed not yet run, so taking the larger Next skips no seed.
func (s gateState) merge(p gateProgress) gateState {
	s.Next, s.Seeds = max(s.Next, p.next), s.Seeds+p.seeds
	if s.Code != p.code {
		s.Code, s.CodeSeeds = p.code, 0
	}
	s.CodeSeeds += p.seeds
	known := map[string]bool{}
	for _, f := range p.passed {
		known[report.ReplayLine(f)] = true
	}
	failed := []scenario.Scenario{}
	for _, f := range slices.Concat(p.failed, s.Failed) {
		if line := report.ReplayLine(f); !known[line] {
			known[line] = true
			failed = append(failed, f)
		}
	}
	slices.SortStableFunc(failed, func(a, b scenario.Scenario) int { return cmp.Compare(a.Seed, b.Seed) })
	s.Failed = failed
	return s
}
