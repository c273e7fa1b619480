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

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/search"
)

// specSchema identifies the format of a sweep's metadata and messages.
const specSchema = "lockproof.sweep/v4"

// Spec defines what a sweep runs. Sweeps of seeds with equal Specs have equal results.
type Spec struct {
	Schema string `json:"schema"`
	// Build identifies the program that started the sweep.
	Build Build `json:"build"`
	// Probes describes the subject of a sweep of probes, which has no seeds. It is only ever compared and shown.
	Probes string `json:"probes,omitempty"`
	// Files is the result of DigestProgram for the subject of Probes, or "" if that is built in.
	Files string `json:"files,omitempty"`
	// Base, First, Seeds and ClockRatePPM are copied from the sweep passed to NewSpec.
	Base         scenario.Scenario `json:"base,omitzero"`
	First        uint64            `json:"first"`
	Seeds        int               `json:"seeds"`
	ClockRatePPM int64             `json:"clock_rate_ppm,omitempty"`
	// Range is how many seeds a worker takes at a time.
	Range int `json:"range"`
}

// NewSpec returns the Spec of a sweep that is run by build in ranges of size seeds.
func NewSpec(campaign search.Campaign, build Build, size int) Spec {
	return Spec{specSchema, build, "", "", campaign.Base, campaign.First, campaign.Seeds, campaign.ClockRatePPM, size}
}

// NewProbeSpec returns the Spec of a sweep of probes, given a text that identifies their subject.
func NewProbeSpec(subject string, build Build) Spec {
	return Spec{Schema: specSchema, Build: build, Probes: subject}
}

// Campaign returns the campaign whose seeds the sweep spreads. The caller must add the subject,
// which a Spec only names.
func (s Spec) Campaign() search.Campaign {
	return search.Campaign{Base: s.Base, First: s.First, Seeds: s.Seeds, ClockRatePPM: s.ClockRatePPM}
}

func (s Spec) numRanges() int { return (s.Seeds + s.Range - 1) / s.Range }

// seeds returns the offset of range n from the first seed, and its length.
func (s Spec) seeds(n int) (from, seeds int) { return n * s.Range, min(s.Range, s.Seeds-n*s.Range) }

// ShortHash returns eight hex digits that identify s.
func (s Spec) ShortHash() string {
	h := fnv.New32a()
	_, _ = h.Write(s.encode())
	return fmt.Sprintf("%08x", h.Sum32())
}

func (s Spec) equal(o Spec) bool { return bytes.Equal(s.encode(), o.encode()) }

func (s Spec) encode() []byte {
	b, err := json.Marshal(s)
	if err != nil {
		panic(err) // a valid scenario always encodes
	}
	return b
}

// decodeSpec decodes a Spec. It checks the schema first, so that another version gets a clear error.
func decodeSpec(text string) (s Spec, err error) {
	var head struct {
		Schema string `json:"schema"`
		Build  Build  `json:"build"`
	}
	if err := json.Unmarshal([]byte(text), &head); err != nil {
		return s, fmt.Errorf("its metadata is not valid JSON: %w", err)
	}
	if head.Schema != specSchema {
		return s, fmt.Errorf("it was started by another version of locksim, %s, with schema %q; this version reads %q",
			head.Build, head.Schema, specSchema)
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil || s.Probes != "" {
		return s, err
	}
	if !scenario.Simulated(s.Base.Backend) {
		return s, fmt.Errorf("it names %q on the real server %q, but seeds run only in the simulator", s.Base.Subject, s.Base.Backend)
	}
	if s.Seeds < 1 || s.Range < 1 {
		return s, fmt.Errorf("invalid size: %d seeds in ranges of %d", s.Seeds, s.Range)
	}
	return s, nil
}

// Build identifies the program that runs a sweep.
type Build struct {
	// Version identifies the source of the program.
	Version string `json:"version"`
	// Binary is a hash of the executable. A coordinator reuses results only if it matches;
	// a worker's may differ.
	Binary string `json:"binary"`
	// Fingerprint is a hash of the sweep's first runs. It detects a platform that simulates differently. Probes have none.
	Fingerprint string `json:"probe"`
}

func (b Build) String() string { return b.Version }

// fingerprintRuns is the number of runs in a fingerprint.
const fingerprintRuns = 8

// NewBuild returns the Build of this program. It runs the first seeds of the sweep for the fingerprint.
func NewBuild(ctx context.Context, campaign search.Campaign, version, binary string) (Build, error) {
	p, err := campaign.RunShard(ctx, 0, min(fingerprintRuns, campaign.Seeds))
	if err != nil {
		return Build{}, err
	}
	h := fnv.New64a()
	for n := range len(p.Hashes) {
		if !slices.Contains(p.Stuck, campaign.First+uint64(n)) {
			fmt.Fprintf(h, "%016x", p.Hashes[n])
		}
	}
	return Build{version, binary, fmt.Sprintf("%016x", h.Sum64())}, nil
}

// checkCompatible returns an error if the two builds may simulate differently.
func (b Build) checkCompatible(o Build) error {
	switch {
	case b.Version == o.Version && b.Fingerprint == o.Fingerprint:
		return nil
	case b.Version == o.Version:
		return fmt.Errorf("it was started by another build of %s: the first runs have the hash %s there and %s here",
			b.Version, b.Fingerprint, o.Fingerprint)
	}
	return fmt.Errorf("it was started by locksim %s, and this is %s; all workers need the same build", b, o)
}

// validName matches what the server accepts in a stream name.
var validName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,100}$`)

// ValidateName returns an error if name is not a valid sweep name.
func ValidateName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("invalid sweep name %q: use at most 100 letters, digits, - and _", name)
	}
	return nil
}

// ErrNoSweep reports that a sweep does not exist or was removed.
var ErrNoSweep = errors.New("no such sweep")

// ErrIncompatible reports that a sweep was started by another build, for other files or with other settings.
var ErrIncompatible = errors.New("cannot be resumed")
