package fault

import "testing"

func TestParseRate(t *testing.T) {
	for _, c := range []struct {
		given string
		want  int64
	}{
		{"0", 0},
		{"+5%", 50_000},
		{"5%", 50_000},
		{"-5%", -50_000},
		{"-200ppm", -200},
		{"+0.02%", 200},
		{"-0.5%", -5_000},
		{"1.2345%", 12_345},
		{"1.23450000%", 12_345},
		{"3.0ppm", 3},
		{"0ppm", 0},
		{"1000%", 10_000_000},
		{"-99%", -990_000},
	} {
		if got, err := parseRate(c.given); err != nil || got != c.want {
			t.Errorf("parseRate(%q) = %d, %v, want %d", c.given, got, err, c.want)
		}
	}
	for _, given := range []string{
		"", "5", "%", "ppm", "+%", "-ppm", ".5%", "5.%", "5 %", "five%", "1.23456%", "1.5ppm", "--5%", "+-5%",
		"5.-1%", "1_0%", "1e2%", "1000.1%", "-99.1%", "99999999999999999999%", "0x5%", "5.1.1%", "5%%", "5.5",
	} {
		if got, err := parseRate(given); err == nil {
			t.Errorf("parseRate(%q) = %d, want an error", given, got)
		}
	}
}
