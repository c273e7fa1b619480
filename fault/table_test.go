package fault

import (
	"strings"
	"testing"
)

func TestEffectTable(t *testing.T) {
	seen := make(map[Effect]bool)
	groups := make(map[Group]bool)
	for _, g := range Groups() {
		groups[g] = true
	}
	for _, k := range Effects() {
		info := k.Info()
		if info.Effect != k || seen[k] {
			t.Errorf("%s: described as %q, seen before: %v", k, info.Effect, seen[k])
		}
		seen[k] = true
		if !groups[info.Group] {
			t.Errorf("%s: unknown group %q", k, info.Group)
		}
		if info.Summary == "" || strings.ContainsAny(info.Summary, "\n") || strings.HasSuffix(info.Summary, ".") {
			t.Errorf("%s: summary %q is not one line without a full stop", k, info.Summary)
		}
		if len(k.Forms()) == 0 || info.Impact == 0 {
			t.Errorf("%s has no form or no impact", k)
		}
		for _, f := range k.Forms() {
			var back Fault
			if err := back.UnmarshalText([]byte(f.String())); err != nil || back != f {
				t.Errorf("%s is read back as %s: %v", f, back, err)
			}
			if f.Effect.Noun() == "" || f.DescribeStart() == "" || strings.Contains(f.DescribeStart()+f.DescribeEnd(), "{") {
				t.Errorf("%s has the words %q, %q, %q", f, f.Effect.Noun(), f.DescribeStart(), f.DescribeEnd())
			}
		}
		if (info.Unit == NoUnit) != (info.MaxAmount == 0) || info.MinAmount > info.MaxAmount {
			t.Errorf("%s: unit %q with amounts from %d to %d", k, info.Unit, info.MinAmount, info.MaxAmount)
		}
	}
	if Effect("weather").Info().Effect != "" {
		t.Error("an effect that does not exist is described")
	}
}

func TestWords(t *testing.T) {
	for line, want := range map[string]string{
		"lose-reply c0 lock every":     "gets no reply to its lock's requests; is served again",
		"error-reply c0 nth=2":         "gets an error for a request; ",
		"error-reply store reads 2.5%": "rejects 2.5% of its reads; serves requests again",
		"clock-offset c0 -3s":          "has its wall clock set 3s back; has its wall clock set right",
	} {
		var f Fault
		err := f.UnmarshalText([]byte(line))
		if got := f.DescribeStart() + "; " + f.DescribeEnd(); err != nil || got != want {
			t.Errorf("%s: %q, %v", line, got, err)
		}
	}
}
