package scenario_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/subjects/reference"
)

func TestWorkloadSettingsCoverAllFields(t *testing.T) {
	zero := scenario.Scenario{Subject: reference.Name}.WithDefaults().Workload
	seen := map[string]string{}
	for _, s := range scenario.WorkloadSettings() {
		value := "17.3%"
		if s.Kind() == "duration" {
			value = "17.3s"
		}
		w := zero
		if s.Usage == "" {
			t.Errorf("%s has no usage text", s.Name)
		}
		if err := s.Set(&w, value); err != nil {
			t.Errorf("%s: %v", s.Name, err)
		}
		if got := s.Text(&w); got != value {
			t.Errorf("%s: set to %s, got %s", s.Name, value, got)
		}
		before, after := reflect.ValueOf(zero), reflect.ValueOf(w)
		for i := range before.NumField() {
			if !before.Field(i).Equal(after.Field(i)) {
				field := before.Type().Field(i).Name
				if other := seen[field]; other != "" {
					t.Errorf("%s and %s both set %s", other, s.Name, field)
				}
				seen[field] = s.Name
			}
		}
	}
	for field := range reflect.TypeFor[scenario.Workload]().Fields() {
		if field := field.Name; seen[field] == "" {
			t.Errorf("no setting sets %s: give it a line in WorkloadSettings", field)
		}
	}
}

func TestWorkloadSettingParsing(t *testing.T) {
	for _, s := range scenario.WorkloadSettings() {
		for _, text := range []string{"", "x", "5", "-1s", "0s", "721h", "-1%", "101%", "0.05%", "NaN%", "1e400%", "10s%"} {
			w := scenario.Workload{}
			if err := s.Set(&w, text); err == nil {
				t.Errorf("%s: %q was parsed as %s", s.Name, text, s.Text(&w))
			} else if w != (scenario.Workload{}) {
				t.Errorf("%s: %q was rejected but changed the workload", s.Name, text)
			}
		}
	}
	for text, want := range map[string]uint64{"0%": 0, "100%": 1000, "0.3%": 3, "99.9%": 999} {
		var w scenario.Workload
		for _, s := range scenario.WorkloadSettings() {
			if s.Kind() != "percent" {
				continue
			}
			if err := s.Set(&w, text); err != nil || s.Permille(&w) != want {
				t.Errorf("%s: %v, %d", text, err, s.Permille(&w))
			}
		}
	}
}

func TestWorkloadSettingBareZero(t *testing.T) {
	for _, s := range scenario.WorkloadSettings() {
		if s.Kind() == "duration" {
			continue
		}
		w := scenario.Scenario{Subject: reference.Name}.WithDefaults().Workload
		if err := s.Set(&w, "0"); err != nil || s.Text(&w) != "0%" {
			t.Errorf("%s: 0 gives %s, %v", s.Name, s.Text(&w), err)
		}
		if s.Set(&w, "1") == nil {
			t.Errorf("%s: accepts 1, which could mean 1%% or 100%%", s.Name)
		}
	}
}

func TestWorkloadProbabilitiesAreValidated(t *testing.T) {
	fields := reflect.TypeFor[scenario.Workload]()
	for i := range fields.NumField() {
		key, _, _ := strings.Cut(fields.Field(i).Tag.Get("json"), ",")
		if !strings.HasSuffix(key, "_permille") {
			continue
		}
		s := scenario.Scenario{}.WithDefaults()
		reflect.ValueOf(&s.Workload).Elem().Field(i).SetUint(1001)
		if err := s.Validate(); err == nil || !strings.Contains(err.Error(), key) {
			t.Errorf("%s of 1001: error %v", key, err)
		}
	}
}
