//go:build sdk

package postgres

import "testing"

func TestNamesStandby(t *testing.T) {
	for _, c := range []struct {
		setting, standby string
		want             bool
	}{
		{"", "a", false},
		{"", "", false},
		{"*", "a", true},
		{`"*"`, "", true},
		{"a", "A", true},
		{"ab", "a", false},
		{"a,b", "b", true},
		{"FIRST 1 (a, b)", "b", true},
		{"FIRST 1 (a, b)", "first", false},
		{"any 2(a,b)", "2", false},
		{"2 (a, b)", "c", false},
		{"1, 2", "1", true},
		{`ANY 1 ("pg-1", "x, ""y""")`, "pg-1", true},
		{`ANY 1 ("pg-1", "x, ""y""")`, `x, "y"`, true},
		{`ANY 1 ("pg-1", "x, ""y""")`, "x", false},
	} {
		if got := namesStandby(c.setting, c.standby); got != c.want {
			t.Errorf("%s names %q: %v", c.setting, c.standby, got)
		}
	}
}
