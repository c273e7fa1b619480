package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/report"
)

// gateSchema names the format of a state file.
const gateSchema = "lockproof.gate/v1"

// gateState is what locksim gate remembers from one run to the next.
type gateState struct {
	Schema  string `json:"schema"`
	Subject string `json:"subject"`
	// Settings are the command that runs a seed, without the seed. With others the same seed is another run.
	Settings string `json:"settings"`
	// Next is the first seed that was not run. All before it passed, or are among Failed.
	Next uint64 `json:"next_seed"`
	// Seeds is how many were run so far.
	Seeds int `json:"seeds"`
	// Code identifies locksim and the subject of the last gate by their contents. CodeSeeds is how many of
	// Seeds ran that code; the others say nothing about it.
	Code      string `json:"code,omitempty"`
	CodeSeeds int    `json:"code_seeds,omitempty"`
	// Failed are the runs that failed and have not passed since, with their faults: another version of
	// locksim may draw others from the same seed.
	Failed []harness.Scenario `json:"failed"`
}

// gateStateFrom decodes a state file, which is nil if there is none. If it is of another subject or other
// settings, the state starts anew, and anew says why.
func gateStateFrom(b []byte, subject, settings string) (s gateState, anew string, err error) {
	fresh := gateState{Schema: gateSchema, Subject: subject, Settings: settings, Next: 1, Failed: []harness.Scenario{}}
	if b == nil {
		return fresh, "", nil
	}
	if s, err = decodeGateState(b); err != nil {
		return s, "", err
	}
	switch {
	case s.Subject != subject:
		anew = "it is of the subject " + s.Subject
	case s.Settings != settings:
		anew = "it is of other settings (" + s.Settings + ")"
	default:
		return s, "", nil
	}
	if n := len(s.Failed); n > 0 {
		anew += fmt.Sprintf(", with %d that failed", n)
	}
	return fresh, humanize.Line(anew), nil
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
		if !harness.Simulated(f.Backend) {
			return s, fmt.Errorf("failed seed %d names the real server %q, and a gate only simulates", f.Seed, f.Backend)
		}
		if f.Subject != s.Subject {
			return s, fmt.Errorf("failed seed %d is of subject %q, and the state of %q", f.Seed, f.Subject, s.Subject)
		}
	}
	return s, nil
}

func (s gateState) encode() ([]byte, error) {
	b, err := json.MarshalIndent(s, "", "  ")
	return append(b, '\n'), err
}

// gateProgress is what one run of the gate adds to the state.
type gateProgress struct {
	code           string
	next           uint64 // 0: no new seeds
	seeds          int
	passed, failed []harness.Scenario
}

// after returns the state after a run of the gate. Another one may have changed s since this run began. Each
// begins with the first seed that none had run, so whichever came further has left none out.
func (s gateState) after(p gateProgress) gateState {
	s.Next, s.Seeds = max(s.Next, p.next), s.Seeds+p.seeds
	if s.Code != p.code {
		s.Code, s.CodeSeeds = p.code, 0
	}
	s.CodeSeeds += p.seeds
	known := map[string]bool{}
	for _, f := range p.passed {
		known[report.ReplayLine(f)] = true
	}
	failed := []harness.Scenario{}
	for _, f := range slices.Concat(p.failed, s.Failed) {
		if line := report.ReplayLine(f); !known[line] {
			known[line] = true
			failed = append(failed, f)
		}
	}
	slices.SortStableFunc(failed, func(a, b harness.Scenario) int { return cmp.Compare(a.Seed, b.Seed) })
	s.Failed = failed
	return s
}
