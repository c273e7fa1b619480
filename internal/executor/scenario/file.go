package scenario

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/textfile"
)

// Encode returns s as indented JSON, which is the format of a scenario file.
func (s Scenario) Encode() ([]byte, error) {
	b, err := json.MarshalIndent(s, "", "  ")
	return append(b, '\n'), err
}

// Decode parses a scenario file, and checks the result with [Scenario.Validate]. An unknown or
// repeated field is an error. Older files have no field "kind". For those, Decode works out
// Scenario.Kind from the fields Probe and Application.
func Decode(file []byte) (Scenario, error) {
	text, err := textfile.Text(file)
	if err != nil {
		return Scenario{}, fmt.Errorf("scenario: %w", err)
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return Scenario{}, errors.New("scenario: the file is empty")
	}
	var head struct {
		Schema string `json:"schema"`
	}
	if err := textfile.Peek(text, &head); err != nil {
		if damage := textfile.Damage(text); damage != nil {
			return Scenario{}, fmt.Errorf("scenario: %w", damage)
		}
		return Scenario{}, lineError(err)
	}
	if head.Schema != Schema {
		return Scenario{}, fmt.Errorf("scenario has schema %q; this version reads %q", head.Schema, Schema)
	}
	var s Scenario
	if err := textfile.Unmarshal(text, &s); err != nil {
		return Scenario{}, lineError(err)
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

// lineError adds the line to an error in the JSON of a scenario.
func lineError(err error) error {
	if bad, ok := errors.AsType[*textfile.Error](err); ok {
		return fmt.Errorf("scenario line %d: %w", bad.Line, err)
	}
	return fmt.Errorf("scenario: %w", err)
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
