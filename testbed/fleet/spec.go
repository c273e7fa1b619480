package fleet

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"regexp"
	"slices"

	"github.com/lockproof/lockproof/harness"
)

// specSchema names the format of a sweep on a server, with its messages.
const specSchema = "lockproof.sweep/v2"

// Spec says what a sweep runs. Two with the same Spec have the same result.
type Spec struct {
	Schema string `json:"schema"`
	// Build is that of the program that began the sweep.
	Build Build `json:"build"`
	// Base, First, Seeds and ClockRatePPM are those of harness.Sweep.
	Base         harness.Scenario `json:"base"`
	First        uint64           `json:"first"`
	Seeds        int              `json:"seeds"`
	ClockRatePPM int64            `json:"clock_rate_ppm,omitempty"`
	// Range is how many seeds a worker takes at a time.
	Range int `json:"range"`
}

// NewSpec describes a sweep that is run by this build, so many seeds at a time.
func NewSpec(sweep harness.Sweep, build Build, size int) Spec {
	return Spec{specSchema, build, sweep.Base, sweep.First, sweep.Seeds, sweep.ClockRatePPM, size}
}

// Sweep returns the sweep without its subject and its stores, which a Spec only names.
func (s Spec) Sweep() harness.Sweep {
	return harness.Sweep{Base: s.Base, First: s.First, Seeds: s.Seeds, ClockRatePPM: s.ClockRatePPM}
}

// Ranges is the number of ranges.
func (s Spec) Ranges() int { return (s.Seeds + s.Range - 1) / s.Range }

// seeds returns where a range begins, counted from the first seed, and its length.
func (s Spec) seeds(n int) (from, seeds int) { return n * s.Range, min(s.Range, s.Seeds-n*s.Range) }

// Short identifies a Spec in a few letters.
func (s Spec) Short() string {
	h := fnv.New32a()
	_, _ = h.Write(s.encode())
	return fmt.Sprintf("%08x", h.Sum32())
}

func (s Spec) same(o Spec) bool { return bytes.Equal(s.encode(), o.encode()) }

func (s Spec) encode() []byte {
	b, err := json.Marshal(s)
	if err != nil {
		panic(err) // a Scenario that passed its validation can be written
	}
	return b
}

// decodeSpec reads a Spec. It refuses that of another version before it looks at the rest.
func decodeSpec(text string) (s Spec, err error) {
	var head struct {
		Schema string `json:"schema"`
		Build  Build  `json:"build"`
	}
	if err := json.Unmarshal([]byte(text), &head); err != nil {
		return s, fmt.Errorf("what it says of itself is not valid JSON: %w", err)
	}
	if head.Schema != specSchema {
		return s, fmt.Errorf("it was begun by another version of locksim, %s, with the format %q; this one has %q", head.Build, head.Schema, specSchema)
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return s, err
	}
	if !harness.Simulated(s.Base.Backend) {
		return s, fmt.Errorf("it names %q on the real server %q, and a sweep only simulates", s.Base.Subject, s.Base.Backend)
	}
	if s.Seeds < 1 || s.Range < 1 {
		return s, fmt.Errorf("it has %d seeds in ranges of %d", s.Seeds, s.Range)
	}
	return s, nil
}

// Build identifies the program that runs a sweep.
type Build struct {
	// Version identifies the source of the program.
	Version string `json:"version"`
	// Binary is a hash of the executable. Only the same one may reuse results; that of a worker may differ.
	Binary string `json:"binary"`
	// Subject is the Digest of the subject.
	Subject string `json:"subject,omitempty"`
	// Probe is a hash of the first few runs of the sweep. It detects a platform that simulates differently.
	Probe string `json:"probe"`
}

func (b Build) String() string { return b.Version + " (" + b.Probe + ")" }

// probed is the number of runs of which a probe is made. With a real server in the simulator, each takes a
// second.
const (
	probed       = 8
	probedServer = 1
)

// BuildOf returns the build of this program, given its Version and Binary.
func BuildOf(ctx context.Context, sweep harness.Sweep, version, binary string) (Build, error) {
	runs := probed
	if sweep.Base.Backend != harness.BackendSim {
		runs = probedServer
	}
	p, err := sweep.Part(ctx, 0, min(runs, sweep.Seeds))
	if err != nil {
		return Build{}, err
	}
	h := fnv.New64a()
	for n := range len(p.Hashes) {
		if !slices.Contains(p.Stuck, sweep.First+uint64(n)) {
			fmt.Fprintf(h, "%016x", p.Hashes[n])
		}
	}
	return Build{version, binary, sweep.Subject.Digest, fmt.Sprintf("%016x", h.Sum64())}, nil
}

// refuse returns an error if the two builds may simulate different things.
func (b Build) refuse(o Build) error {
	switch {
	case b.Subject != o.Subject:
		return fmt.Errorf("the subject's program has changed: its SHA-256 was %.12s and is %.12s", b.Subject, o.Subject)
	case b.Version == o.Version && b.Probe == o.Probe:
		return nil
	case b.Version == o.Version:
		return fmt.Errorf("it was begun by another build of %s: the first runs have the hash %s there and %s here", b.Version, b.Probe, o.Probe)
	}
	return fmt.Errorf("it was begun by locksim %s, and this is %s; all workers need the same build", b, o)
}

// validName is what the server accepts in the name of a stream.
var validName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,100}$`)

// CheckName refuses a name that a sweep cannot have.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("%q cannot be the name of a sweep: it may have letters, digits, - and _, and at most 100 of them", name)
	}
	return nil
}

// ErrNoSweep reports that there is no sweep of that name, or no longer.
var ErrNoSweep = errors.New("there is no such sweep")

// ErrForeign reports that a sweep of that name was begun by another build, or with other settings.
var ErrForeign = errors.New("cannot be continued")
