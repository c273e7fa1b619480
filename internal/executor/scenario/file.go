package scenario

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/lockproof/lockproof/history"
)

// Encode returns s as indented JSON, which is the format of a scenario file.
func (s Scenario) Encode() ([]byte, error) {
	b, err := json.MarshalIndent(s, "", "  ")
	return append(b, '\n'), err
}

// Decode parses a scenario file, and checks the result with [Scenario.Validate]. An unknown field
// is an error. Older files have no field "kind". For those, Decode works out Scenario.Kind from the
// fields Probe and Application.
func Decode(b []byte) (Scenario, error) {
	// Read the schema by itself first, so that a file of another version is reported as such, and
	// not as having an unknown field.
	var head struct {
		Schema string `json:"schema"`
	}
	if err := json.Unmarshal(b, &head); err != nil {
		return Scenario{}, fmt.Errorf("scenario is not valid JSON: %w", err)
	}
	if head.Schema != Schema {
		return Scenario{}, fmt.Errorf("scenario has schema %q; this version reads %q", head.Schema, Schema)
	}
	var s Scenario
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&s); err != nil {
		return Scenario{}, fmt.Errorf("scenario: %w", err)
	}
	switch {
	case s.Kind != "":
	case s.Probe != nil:
		s.Kind = s.impliedProbeKind()
	default:
		s.Kind = history.KindRandom
	}
	return s, s.Validate()
}

// impliedProbeKind returns the kind of a probe whose file was written before scenarios stated their
// kind. Only three kinds of probes existed then. The kind of a new probe is chosen by package
// workload/registry.
func (s Scenario) impliedProbeKind() history.Kind {
	switch {
	case s.Application == nil:
		return history.KindLibrary
	case !s.Application.HasTasks():
		return history.KindLeader
	}
	return history.KindTasks
}
