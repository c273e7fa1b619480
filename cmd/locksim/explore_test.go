package main

import (
	"strings"
	"testing"
)

func TestExplore(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, x := range []struct {
		args string
		code int
		says string
	}{
		{"--faults 0", exitOK, "reference: all 15 schedules, no violation"},
		{"--faults 0 --tries 0", exitOK, "reference: all 5 schedules, no violation"},
		{"--faults 1 --max 20", exitUnknown, "no violation, but at least"},
		{"--subject natslock --out found", exitViolation, "c0 held lock-0"},
		{"--subject reference,natslock --faults 0", exitViolation, "natslock"},
		{"--subject natslock --clients 1 --faults 1", exitUnknown, "that proves nothing"},
		{"--clients 1 --ops 4 --faults 0", exitUnknown, "that proves nothing"},
		{"--subject natslock --ops 1 --faults 0", exitUnknown, "that proves nothing"},
		{"--subject reference,natslock --clients 1 --faults 0", exitUnknown, "not checked"},
		{"--ops 0", exitCannotRun, "--ops is 0 and must be between 1 and 20"},
		{"--tries -1", exitCannotRun, "--tries is -1 and must be between 0 and 20"},
		{"--hold 0s", exitCannotRun, "--hold is 0s and must be more than 0 and at most 1m"},
		{"--subject nothing", exitCannotRun, `unknown subject "nothing"`},
	} {
		code, stdout, stderr := locksim(append([]string{"explore", "--workers", "1"}, strings.Fields(x.args)...)...)
		if code != x.code || !strings.Contains(stdout+stderr, x.says) {
			t.Errorf("explore %s: exit code %d\n%s%s", x.args, code, stdout, stderr)
		}
	}
	code, _, stderr := locksim("replay", "found", "--out", "again")
	if code != exitViolation || !strings.Contains(stderr, "as recorded") {
		t.Errorf("replay: exit code %d\n%s", code, stderr)
	}
}
