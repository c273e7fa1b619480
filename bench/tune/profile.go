package tune

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/sim"
)

// Profile describes the faults that clients are assumed to suffer. A prediction is only as
// good as its profile.
type Profile struct {
	// Name must not contain spaces, slashes or commas.
	Name string
	// RTT is the range of a uniformly distributed round-trip time. If it is zero, the
	// backend's measured latency is used.
	RTT Span
	// LossPPM is the fraction of requests, and of responses, that are lost, in parts per
	// million. It is not packet loss, which the transport repairs.
	LossPPM int64
	// Partition cuts one client off from the store in both directions.
	Partition Episodes
	// Pause stops a client while its clock runs, as in a GC pause, a VM migration or a
	// disk stall.
	Pause Episodes
	// Suspend suspends a client's machine.
	Suspend Episodes
	// DriftPPM bounds clock drift. Each client gets a constant, uniformly random rate.
	DriftPPM int64
}

// Span is an inclusive range of durations.
type Span struct{ Low, High time.Duration }

// Episodes are faults that hit each client at random times.
type Episodes struct {
	// Every is the mean interval between episodes, or 0 for none.
	Every time.Duration
	// Length is the range of their durations, which are roughly log-uniform: 1 to 2s is as
	// likely as 2 to 4s.
	Length Span
}

const million = 1_000_000

// ProfileInfo is a built-in profile and its description.
type ProfileInfo struct {
	Profile Profile
	Summary string
}

// Profiles returns the built-in profiles. They are round numbers to start from, not
// measurements of a real network.
func Profiles() []ProfileInfo {
	return []ProfileInfo{
		{Profile{Name: "calm"}, "measured latency, no faults: comparable with a live measurement"},
		{Profile{
			Name: "lan", LossPPM: 10, DriftPPM: 50,
			Partition: Episodes{7 * 24 * time.Hour, Span{500 * time.Millisecond, 20 * time.Second}},
			Pause:     Episodes{24 * time.Hour, Span{100 * time.Millisecond, 5 * time.Second}},
		}, "measured latency; one partition a week and one pause a day per client"},
		{Profile{
			Name: "wan", RTT: Span{60 * time.Millisecond, 180 * time.Millisecond}, LossPPM: 1000, DriftPPM: 50,
			Partition: Episodes{24 * time.Hour, Span{500 * time.Millisecond, 60 * time.Second}},
			Pause:     Episodes{24 * time.Hour, Span{100 * time.Millisecond, 5 * time.Second}},
		}, "a store on another continent; one partition a day"},
		{Profile{
			Name: "rough", LossPPM: 5000, DriftPPM: 200,
			Partition: Episodes{4 * time.Hour, Span{500 * time.Millisecond, 30 * time.Second}},
			Pause:     Episodes{2 * time.Hour, Span{100 * time.Millisecond, 10 * time.Second}},
		}, "measured latency, busy machines and a bad network"},
		{Profile{
			Name: "laptop", DriftPPM: 100,
			Suspend: Episodes{4 * time.Hour, Span{10 * time.Second, time.Hour}},
		}, "measured latency; the machine suspends every four hours"},
	}
}

// faultFree reports whether p has no faults.
func (p Profile) faultFree() bool {
	return p.LossPPM == 0 && p.DriftPPM == 0 && p.Partition.Every == 0 && p.Pause.Every == 0 && p.Suspend.Every == 0
}

// ParseProfile parses the name of a built-in profile, key=value overrides, or both,
// separated by commas:
//
//	lan
//	lan,pause=6h:1s-20s,loss=0.1%
//	rtt=2ms-5ms,drift=50ppm,name=ours
//
// Episodes are written "mean interval:length", and "none" removes a fault. Without a
// leading name, the overrides apply to a fault-free profile.
func ParseProfile(text string) (Profile, error) {
	parts := strings.Split(text, ",")
	p, named, err := baseProfile(parts[0])
	if err != nil {
		return p, fmt.Errorf("profile %q: %w", text, err)
	}
	given := ""
	if !named {
		p.Name = ""
	} else if parts = parts[1:]; len(parts) == 0 {
		return p, nil
	}
	for _, part := range parts {
		key, value, ok := strings.Cut(part, "=")
		if !ok {
			return p, fmt.Errorf("profile %q: %q is not of the form key=value", text, part)
		}
		if key == "name" {
			given = value
			continue
		}
		if err := p.set(key, value); err != nil {
			return p, fmt.Errorf("profile %q: %s: %w", text, key, err)
		}
	}
	p.Name = given
	if p.Name == "" {
		p.Name = strings.ReplaceAll(text, ",", "+")
	}
	if err := p.validate(); err != nil {
		return p, fmt.Errorf("profile %q: %w", text, err)
	}
	return p, nil
}

// baseProfile returns the built-in profile that part names, unless part is an override.
func baseProfile(part string) (p Profile, named bool, err error) {
	if strings.Contains(part, "=") {
		return Profile{}, false, nil
	}
	var names []string
	for _, info := range Profiles() {
		if info.Profile.Name == part {
			return info.Profile, true, nil
		}
		names = append(names, info.Profile.Name)
	}
	return Profile{}, false, fmt.Errorf("unknown profile %q; available: %s", part, strings.Join(names, ", "))
}

func (p *Profile) set(key, value string) (err error) {
	switch key {
	case "rtt":
		p.RTT, err = parseSpan(value)
	case "loss":
		p.LossPPM, err = parsePPM(value)
	case "drift":
		p.DriftPPM, err = parsePPM(value)
	case "partition":
		p.Partition, err = parseEpisodes(value)
	case "pause":
		p.Pause, err = parseEpisodes(value)
	case "suspend":
		p.Suspend, err = parseEpisodes(value)
	default:
		err = errors.New("unknown key; available: rtt, loss, partition, pause, suspend, drift and name")
	}
	return err
}

// String formats p for ParseProfile.
func (p Profile) String() string {
	for _, info := range Profiles() {
		if info.Profile == p {
			return p.Name
		}
	}
	var parts []string
	add := func(key, value string) { parts = append(parts, key+"="+value) }
	if p.RTT != (Span{}) {
		add("rtt", p.RTT.String())
	}
	if p.LossPPM > 0 {
		add("loss", fmt.Sprint(p.LossPPM, "ppm"))
	}
	for _, e := range []struct {
		key      string
		episodes Episodes
	}{{"partition", p.Partition}, {"pause", p.Pause}, {"suspend", p.Suspend}} {
		if e.episodes.Every > 0 {
			add(e.key, e.episodes.Every.String()+":"+e.episodes.Length.String())
		}
	}
	if p.DriftPPM > 0 {
		add("drift", fmt.Sprint(p.DriftPPM, "ppm"))
	}
	add("name", p.Name)
	return strings.Join(parts, ",")
}

// assumptions describes p in prose.
func (p Profile) assumptions() string {
	parts := []string{"round trips as measured"}
	if p.RTT != (Span{}) {
		parts[0] = "round trips of " + p.RTT.describe()
	}
	if p.LossPPM > 0 {
		parts = append(parts, formatNumber(float64(p.LossPPM))+" requests in a million lost, and as many replies")
	}
	for _, e := range []struct {
		verb string
		Episodes
	}{{"partitioned", p.Partition}, {"paused", p.Pause}, {"suspended", p.Suspend}} {
		if e.Every > 0 {
			parts = append(parts, fmt.Sprintf("%s %s for %s", e.verb, Frequency(1/e.Every.Hours()).times(), e.Length.describe()))
		}
	}
	return strings.Join(parts, "; ")
}

// describe formats s for prose.
func (s Span) describe() string {
	if s.Low == s.High {
		return formatDuration(s.Low)
	}
	return formatDuration(s.Low) + " to " + formatDuration(s.High)
}

// String returns "low-high", or a single duration if they are equal.
func (s Span) String() string {
	if s.Low == s.High {
		return s.Low.String()
	}
	return s.Low.String() + "-" + s.High.String()
}

func parseSpan(text string) (s Span, err error) {
	low, high, isRange := strings.Cut(text, "-")
	if !isRange {
		high = low
	}
	if s.Low, err = time.ParseDuration(low); err != nil {
		return s, err
	}
	if s.High, err = time.ParseDuration(high); err != nil {
		return s, err
	}
	if s.Low <= 0 || s.High < s.Low {
		return s, fmt.Errorf("%q must be an ascending range that starts at more than 0", text)
	}
	return s, nil
}

func parseEpisodes(text string) (e Episodes, err error) {
	if text == "none" {
		return e, nil
	}
	every, length, ok := strings.Cut(text, ":")
	if !ok {
		return e, fmt.Errorf("%q is not of the form every:length, such as 6h:1s-20s", text)
	}
	if e.Every, err = time.ParseDuration(every); err != nil {
		return e, err
	}
	if e.Length, err = parseSpan(length); err != nil {
		return e, err
	}
	if e.Every <= 0 {
		return e, fmt.Errorf("every %s must be more than 0", e.Every)
	}
	return e, nil
}

// parsePPM parses a fraction such as "0.1%" or "1000ppm".
func parsePPM(text string) (int64, error) {
	if text == "none" {
		return 0, nil
	}
	number, unit := strings.TrimSuffix(text, "%"), 10_000.0
	if number == text {
		number, unit = strings.TrimSuffix(text, "ppm"), 1
	}
	f, err := strconv.ParseFloat(number, 64)
	if err != nil || number == text && f != 0 {
		return 0, fmt.Errorf("%q is not of the form 0.1%% or 1000ppm", text)
	}
	if f = f*unit + 0.5; !(f >= 0.5 && f < million) {
		return 0, fmt.Errorf("%q must be from 0 to under 100%%", text)
	}
	return int64(f), nil
}

func (p Profile) validate() error {
	if p.Name == "" || strings.ContainsAny(p.Name, " /,\t\n") {
		return fmt.Errorf("name %q must not be empty nor contain spaces, slashes or commas", p.Name)
	}
	for _, e := range []Episodes{p.Partition, p.Pause, p.Suspend} {
		if e.Every > 0 && e.Length.High >= e.Every {
			return fmt.Errorf("an episode of up to %s every %s leaves no time in between", e.Length.High, e.Every)
		}
	}
	if limit := int64(maxDriftPPM); p.DriftPPM > limit {
		return fmt.Errorf("drift %dppm exceeds the lock's drift allowance of %dppm", p.DriftPPM, limit)
	}
	return nil
}

// maxDriftPPM is the default of lock.Config.MaxClockDriftPPM.
const maxDriftPPM = 10_000

// plan returns a random fault plan of length d. It uses integer arithmetic only, so a seed
// gives the same plan on every platform. It places the expected number of episodes at
// uniformly random times, which is a Poisson process conditioned on its count.
func (p Profile) plan(choices sim.Chooser, clients int, d time.Duration) fault.Plan {
	if d <= 0 {
		return nil
	}
	plan := p.drifts(choices, clients, d)
	for i := range clients {
		for _, e := range p.episodes() {
			stream := "bench/" + string(e.kind)
			n := d / e.Every
			if time.Duration(choices.Choose(stream, uint64(e.Every))) < d%e.Every {
				n++
			}
			for range n {
				plan = append(plan, fault.Fault{
					Kind: e.kind, Target: i, Start: time.Duration(choices.Choose(stream, uint64(d))),
					Duration: e.length(choices, stream),
				})
			}
		}
	}
	return plan
}

// drifts gives each client's clock a random rate.
func (p Profile) drifts(choices sim.Chooser, clients int, d time.Duration) fault.Plan {
	var plan fault.Plan
	n := uint64(p.DriftPPM)
	for i := range clients {
		if n == 0 {
			break
		}
		if ppm := int64(choices.Choose("bench/drift", 2*n+1)) - int64(n); ppm != 0 {
			plan = append(plan, fault.Fault{Kind: fault.ClockRate, Target: i, Duration: d, Amount: ppm})
		}
	}
	return plan
}

// length picks a doubling at random, then a length within it.
func (e Episodes) length(choices sim.Chooser, stream string) time.Duration {
	all := e.Length.doublings()
	s := all[choices.Choose(stream, uint64(len(all)))]
	return s.Low + time.Duration(choices.Choose(stream, uint64(s.High-s.Low)+1))
}

// faultEpisodes are the episodes of one fault kind.
type faultEpisodes struct {
	kind fault.Kind
	Episodes
}

// episodes returns the kinds of episodes that occur in p.
func (p Profile) episodes() []faultEpisodes {
	all := []faultEpisodes{{fault.Partition, p.Partition}, {fault.Pause, p.Pause}, {fault.Suspend, p.Suspend}}
	return slices.DeleteFunc(all, func(e faultEpisodes) bool { return e.Every <= 0 })
}

// doublings splits s at 2×Low, 4×Low and so on. The parts are equally likely.
func (s Span) doublings() []Span {
	var all []Span
	for low := s.Low; ; low *= 2 {
		if high := low * 2; high < s.High {
			all = append(all, Span{low, high})
			continue
		}
		return append(all, Span{low, s.High})
	}
}
