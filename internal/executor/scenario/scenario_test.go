package scenario_test

import (
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor/fixture"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects/reference"
	"github.com/lockproof/lockproof/internal/subjects/registry"
	"github.com/lockproof/lockproof/internal/workload/random"
	"github.com/lockproof/lockproof/sim"
)

// anyScenario draws a valid scenario.
func anyScenario(t *rapid.T) scenario.Scenario {
	all := registry.All()
	subject := all[rapid.IntRange(0, len(all)-1).Draw(t, "subject")]
	ttl := time.Duration(rapid.Int64Range(30, 100_000).Draw(t, "ttl")) * time.Millisecond
	between := func(name string, low, high time.Duration) scenario.Duration {
		return scenario.Duration(rapid.Int64Range(int64(low), int64(high)).Draw(t, name))
	}
	permille := func(name string) uint64 { return rapid.Uint64Range(0, 1000).Draw(t, name) }
	s := scenario.Scenario{
		Schema: scenario.Schema, Kind: history.KindRandom, Backend: scenario.BackendSim, Subject: subject.Name,
		Seed: rapid.Uint64().Draw(t, "seed"), Clients: rapid.IntRange(1, 256).Draw(t, "clients"), Locks: rapid.IntRange(1, 1024).Draw(t, "locks"),
		TTL: scenario.Duration(ttl), RenewEvery: between("renew", scenario.MinInterval, ttl/3), PollEvery: between("poll", scenario.MinInterval, ttl),
		RequestTimeout: between("timeout", scenario.MinInterval, ttl), MaxClockDriftPPM: rapid.Int64Range(1, 500_000).Draw(t, "drift"),
		Duration: between("duration", 10*ttl, 20*ttl), LivenessTTLs: rapid.IntRange(3, 1000).Draw(t, "liveness"),
		Workload: scenario.Workload{
			HoldMax: between("hold", 1, scenario.MaxDuration), ThinkMax: between("think", 1, scenario.MaxDuration), EffectEvery: between("effect", 1, scenario.MaxDuration),
			Try: permille("try"), GiveUp: permille("give up"), Abandon: permille("abandon"), Die: permille("die"),
		},
		Kinds: rapid.SliceOfNDistinct(rapid.SampledFrom(fault.Effects()).Filter(func(k fault.Effect) bool { return sim.Check(k.Forms()[0]) == nil }), 0, 5, rapid.ID[fault.Effect]).Draw(t, "kinds"),
	}
	s, err := s.Draw(subject, s.Seed, 0)
	if err != nil {
		t.Skip(err)
	}
	return s
}

func TestEncodeDecodeRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := anyScenario(t)
		b, err := s.Encode()
		if err != nil {
			t.Fatal(err)
		}
		got, err := scenario.Decode(b)
		if err != nil {
			t.Fatalf("%v\n%s", err, b)
		}
		again, err := got.Encode()
		if err != nil || string(again) != string(b) {
			t.Fatalf("%v\n%s", err, cmp.Diff(string(b), string(again)))
		}
		if len(s.Plan) > 0 && !reflect.DeepEqual(got, s) {
			t.Fatal(cmp.Diff(s, got))
		}
	})
}

func FuzzScenario(f *testing.F) {
	for seed := range uint64(5) {
		b, err := fixture.Varied(f, seed).Encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
		f.Add(b[:len(b)/2])
	}
	f.Add([]byte(`{"schema":"lockproof.scenario/v1"}`))
	f.Add([]byte(`{"schema":"lockproof.scenario/v1","ttl":"-9223372036854775808ns","kinds":["\u001b[2J"],"plan":[""]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := scenario.Decode(b)
		if err != nil {
			return
		}
		if err := s.Validate(); err != nil {
			t.Fatalf("decoded, and not valid: %v", err)
		}
		text, err := s.Encode()
		if err != nil {
			t.Fatal(err)
		}
		again, err := scenario.Decode(text)
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		if second, _ := again.Encode(); string(second) != string(text) {
			t.Fatal(cmp.Diff(string(text), string(second)))
		}
	})
}

func TestValidateErrors(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*scenario.Scenario)
		want   []string // what was given, and what is accepted
	}{
		"schema":           {func(s *scenario.Scenario) { s.Schema = "lockproof.scenario/v2" }, []string{"lockproof.scenario/v2", "lockproof.scenario/v1"}},
		"subject":          {func(s *scenario.Scenario) { s.Subject = "" }, []string{"names no subject"}},
		"backend":          {func(s *scenario.Scenario) { s.Backend = "" }, []string{"names no backend"}},
		"no clients":       {func(s *scenario.Scenario) { s.Clients = 0 }, []string{"clients 0", "1 and 256"}},
		"many clients":     {func(s *scenario.Scenario) { s.Clients = 257 }, []string{"clients 257", "1 and 256"}},
		"negative clients": {func(s *scenario.Scenario) { s.Clients = -1 }, []string{"clients -1", "1 and 256"}},
		"no locks":         {func(s *scenario.Scenario) { s.Locks = 0 }, []string{"locks 0", "1 and 1024"}},
		"many locks":       {func(s *scenario.Scenario) { s.Locks = 1025 }, []string{"locks 1025", "1 and 1024"}},
		"short ttl":        {func(s *scenario.Scenario) { s.TTL = scenario.Duration(29 * time.Millisecond) }, []string{"ttl 29ms", "30ms", "24h"}},
		"long ttl":         {func(s *scenario.Scenario) { s.TTL = scenario.Duration(25 * time.Hour) }, []string{"ttl 25h", "30ms", "24h"}},
		"odd ttl":          {func(s *scenario.Scenario) { s.TTL++ }, []string{"ttl 10.000000001s", "whole milliseconds"}},
		"negative ttl":     {func(s *scenario.Scenario) { s.TTL = -s.TTL }, []string{"ttl -10s", "30ms"}},
		"slow renewals":    {func(s *scenario.Scenario) { s.RenewEvery = scenario.Duration(4 * time.Second) }, []string{"10s", "4s", "three renewal intervals", "ttl/3"}},
		"no renewals":      {func(s *scenario.Scenario) { s.RenewEvery = 0 }, []string{"renewal interval 0s", "1ms", "third of the ttl 10s"}},
		"no poll":          {func(s *scenario.Scenario) { s.PollEvery = 0 }, []string{"poll interval 0s", "1ms", "10s"}},
		"busy poll":        {func(s *scenario.Scenario) { s.PollEvery = 1 }, []string{"poll interval 1ns", "1ms", "10s"}},
		"slow poll":        {func(s *scenario.Scenario) { s.PollEvery = s.TTL + 1 }, []string{"poll interval 10.000000001s", "ttl 10s"}},
		"no timeout":       {func(s *scenario.Scenario) { s.RequestTimeout = 0 }, []string{"request timeout 0s", "1ms", "10s"}},
		"long timeout":     {func(s *scenario.Scenario) { s.RequestTimeout = scenario.Duration(time.Minute) }, []string{"request timeout 1m0s", "ttl 10s"}},
		"no drift":         {func(s *scenario.Scenario) { s.MaxClockDriftPPM = 0 }, []string{"drift 0 ppm", "1 and 500000"}},
		"much drift":       {func(s *scenario.Scenario) { s.MaxClockDriftPPM = 500_001 }, []string{"drift 500001 ppm", "1 and 500000"}},
		"no duration":      {func(s *scenario.Scenario) { s.Duration = 0 }, []string{"duration 0s", "more than 0", "720h"}},
		"endless":          {func(s *scenario.Scenario) { s.Duration = scenario.Duration(721 * time.Hour) }, []string{"duration 721h", "720h"}},
		"little liveness":  {func(s *scenario.Scenario) { s.LivenessTTLs = 2 }, []string{"liveness ttls 2", "3 and 1000"}},
		"much liveness":    {func(s *scenario.Scenario) { s.LivenessTTLs = 1001 }, []string{"liveness ttls 1001", "3 and 1000"}},
		"no hold":          {func(s *scenario.Scenario) { s.Workload.HoldMax = 0 }, []string{"hold_max 0s", "more than 0"}},
		"endless think":    {func(s *scenario.Scenario) { s.Workload.ThinkMax = math.MaxInt64 }, []string{"think_max 2562047h", "720h"}},
		"no effects":       {func(s *scenario.Scenario) { s.Workload.EffectEvery = -1 }, []string{"effect_every -1ns", "more than 0"}},
		"try above 100%":   {func(s *scenario.Scenario) { s.Workload.Try = 1001 }, []string{"try_permille 1001", "0 and 1000"}},
		"die above 100%":   {func(s *scenario.Scenario) { s.Workload.Die = math.MaxUint64 }, []string{"die_permille 18446744073709551615", "0 and 1000"}},
		"unknown kind":     {func(s *scenario.Scenario) { s.Kinds = []fault.Effect{"fire"} }, []string{`"fire"`, "partition"}},
		"fault on unknown client": {func(s *scenario.Scenario) {
			s.Plan = fault.Plan{{Effect: fault.Pause, Target: 5, Duration: time.Second}}
		}, []string{"c5", "Target"}},
		"plan too long": {func(s *scenario.Scenario) {
			s.Plan = fault.Plan{{Effect: fault.Pause, Start: time.Minute, Duration: time.Hour}}
		}, []string{"1h", "2m0s"}},
		"kind of another world": {func(s *scenario.Scenario) {
			s.Backend, s.Kinds = "memory", []fault.Effect{fault.Pause}
		}, []string{"pause", "cannot be injected", "process of its own"}},
		"plan of another world": {func(s *scenario.Scenario) {
			s.Backend, s.Plan = "memory", fault.Plan{{Effect: fault.Suspend, Duration: time.Second}}
		}, []string{"suspend", "cannot be injected", "only the simulator"}},
	} {
		s := scenario.Scenario{}.WithDefaults()
		if err := s.Validate(); err != nil {
			t.Fatalf("the default scenario: %v", err)
		}
		c.change(&s)
		err := s.Validate()
		if err == nil {
			err = s.ValidateFor(reference.Subject())
		}
		if err == nil {
			t.Errorf("%s: accepted", name)
			continue
		}
		for _, want := range c.want {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %q does not name %q", name, err, want)
			}
		}
		if strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: more than a line: %q", name, err)
		}
		if _, runErr := random.Run(t.Context(), fixture.Subject(t, s), s); runErr == nil {
			t.Errorf("%s: it ran", name)
		}
	}
}

func TestDecodeErrors(t *testing.T) {
	whole, err := fixture.Draw(t, fixture.Short(t, reference.Name, "all"), 3).Encode()
	if err != nil {
		t.Fatal(err)
	}
	edited := func(old, changed string) string {
		text := strings.Replace(string(whole), old, changed, 1)
		if text == string(whole) {
			t.Fatalf("%q is not in the file", old)
		}
		return text
	}
	for name, c := range map[string]struct{ text, want string }{
		"empty":           {" \n", "the file is empty"},
		"misspelled kind": {edited(`"kind": "random"`, `"kind": "Random"`), `kind "Random" must be "random"`},
		"truncated":       {string(whole[:len(whole)/2]), "not valid JSON"},
		"not JSON":        {"seed: 1\n", "not valid JSON"},
		"an array":        {"[]", "must be an object, not a list"},
		"null":            {"null", "must be an object, not null"},
		"UTF-16, no mark": {"{\x00}\x00", "UTF-16 without a byte order mark"},
		"half a letter":   {"\xff\xfe{\x00}", "ends in the middle of a character"},
		"repeated field":  {edited(`"kind"`, `"schema": "x", "kind"`), `line 3: duplicate field "schema"`},
		"rounded seed":    {edited(`"seed": 3`, `"seed": 1.2345678901234567e+18`), "may have been rounded"},
		"no schema":       {"{}", `schema ""`},
		"another version": {edited("scenario/v1", "scenario/v2"), "lockproof.scenario/v1"},
		"a history":       {`{"schema":"lockproof.history/v2"}`, "lockproof.history/v2"},
		"unknown field":   {edited(`"seed"`, `"sead"`), "sead"},
		"two of them":     {string(whole) + string(whole), "not valid JSON"},
		"wrong type":      {edited(`"clients": 5`, `"clients": "five"`), "clients"},
		"a fraction":      {edited(`"clients": 5`, `"clients": 5.5`), "clients"},
		"bad duration":    {edited(`"ttl": "10s"`, `"ttl": "10"`), "10"},
		"negative seed":   {edited(`"seed": 3`, `"seed": -3`), "seed"},
	} {
		_, err := scenario.Decode([]byte(c.text))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error %v, want one with %q", name, err, c.want)
		}
	}
}

func TestDecodeRefusesNullForARequiredField(t *testing.T) {
	file, err := fixture.Draw(t, fixture.Short(t, reference.Name, "all"), 3).Encode()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range strings.Fields(`subject backend seed clients locks ttl renew_every poll_every request_timeout
		max_clock_drift_ppm duration liveness_ttls hold_max think_max effect_every`) {
		text := regexp.MustCompile(`("`+name+`": )("[^"]*"|\d+)`).ReplaceAll(file, []byte("${1}null"))
		if _, err := scenario.Decode(text); err == nil || !strings.Contains(err.Error(), name+" needs a value") {
			t.Errorf("%s: error %v", name, err)
		}
	}
}

func TestDecodeOtherForms(t *testing.T) {
	want := fixture.Draw(t, fixture.Short(t, reference.Name, "all"), 3)
	file, err := want.Encode()
	if err != nil {
		t.Fatal(err)
	}
	plain := string(file)
	for name, text := range map[string]string{
		"byte order mark":      "\uFEFF" + plain,
		"CRLF and blank lines": strings.ReplaceAll(strings.TrimSpace(plain), "\n", "\r\n\r\n"),
		"floats":               regexp.MustCompile(`": \d+`).ReplaceAllString(plain, "${0}.0"),
		"null":                 strings.Replace(plain, "{", `{"probe": null, "other_subject": null,`, 1),
	} {
		got, err := scenario.Decode([]byte(text))
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: error %v\n%s", name, err, diff)
		}
	}
}

func TestDrawDependsOnlyOnSeed(t *testing.T) {
	b := fixture.Default(t, reference.Name, "all")
	seen := map[string]bool{}
	for seed := range uint64(100) {
		a, c := fixture.Draw(t, b, seed), fixture.Draw(t, fixture.Draw(t, b, seed+1), seed)
		if diff := cmp.Diff(a, c); diff != "" {
			t.Fatalf("seed %d:\n%s", seed, diff)
		}
		if err := a.Validate(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		seen[fmt.Sprint(a.Plan)] = true
	}
	if len(seen) < 95 {
		t.Errorf("100 seeds gave %d plans", len(seen))
	}
	if none := fixture.Draw(t, fixture.Default(t, reference.Name, "none"), 1); none.Plan != nil {
		t.Errorf("without kinds there is a plan: %v", none.Plan)
	}
}

func TestWithDefaultsKeepsSetFields(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := anyScenario(t)
		if diff := cmp.Diff(s, s.WithDefaults()); diff != "" {
			t.Fatal(diff)
		}
	})
}

// A scenario can be decoded even if its subject and backend are not available.
func TestDecodeAcceptsUnknownNames(t *testing.T) {
	s := fixture.Default(t, "somebody-elses", "none")
	s.Backend = "etcd"
	text, err := s.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if read, err := scenario.Decode(text); err != nil || read.Subject != s.Subject || read.Backend != s.Backend {
		t.Errorf("read %q on %q, %v", read.Subject, read.Backend, err)
	}
}

func TestPrologueRespectsShortHolds(t *testing.T) {
	s := scenario.Scenario{Backend: "memory"}.WithDefaults()
	s.Workload.HoldMax /= 2
	if o := fixture.Draw(t, s, 1).Prologue; o != nil {
		t.Errorf("prologue %+v, although holds were limited to %s", o, s.Workload.HoldMax)
	}
}
