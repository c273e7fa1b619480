package main

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

func TestATrendShowsGatesAndOtherRuns(t *testing.T) {
	slow.Test(t)
	inGateFolder(t)
	if code, _, stderr := locksim("trend"); code != exitCannotRun || !strings.Contains(stderr, gateFile) {
		t.Errorf("without a gate: exit code %d: %s", code, stderr)
	}
	runGate(t, exitOK, "--seeds", "3")
	runGate(t, exitOK, "--seeds", "4")
	code, stdout, stderr := locksim("trend", "--html", "trend.html")
	if rows := regexp.MustCompile(`(?m)^  \d{4}-\d\d-\d\d \d\d:\d\d +[34] +0 .* ok$`).FindAllString(stdout, -1); code != exitOK || len(rows) != 2 {
		t.Errorf("exit code %d, the two gates are %q\n%s%s", code, rows, stdout, stderr)
	}
	if page := read(t, "trend.html"); strings.Count(page, `<span class="status ok">`) != 2 {
		t.Errorf("the page is\n%s", page)
	}
	locksim("run", "--subject", "natslock", "--seeds", "20", "--json", "broken.json")
	code, stdout, stderr = locksim("trend", gateFile, "broken.json")
	if code != exitOK || !strings.Contains(stdout, "reference on sim\n") || !regexp.MustCompile(`natslock on sim\n.*\n  broken.json +20 +[1-9].*violation:`).MatchString(stdout) {
		t.Errorf("exit code %d\n%s%s", code, stdout, stderr)
	}
}

func TestATrendRefusesWithFileAndLine(t *testing.T) {
	inGateFolder(t)
	runGate(t, exitOK, "--seeds", "3")
	locksim("run", "--seeds", "3", "--duration", "30s", "--json", "run.json")
	state, result := read(t, gateFile), read(t, "run.json")
	for _, c := range []struct{ text, old, fresh, says string }{
		{state, `"runs": [`, `"runs": ]`, "invalid character"},
		{state, `"takeovers": `, `"takeovers": -`, "below 0"},
		{state, `"takeovers": `, `"takeover": `, "unknown field"},
		{result, `"seeds": 3`, `"seeds": "3"`, "cannot unmarshal string"},
		{result, `"verdict": "ok"`, `"verdict": "fine"`, "fine"},
		{result, `"failed": 0`, `"failed": 4`, "4 of 3 seeds"},
		{result, "run/v1", "run/v9", "run/v9"},
		{result, result[len(result)/2:], "", "unexpected end"},
	} {
		at := strings.Index(c.text, c.old)
		if at < 0 {
			t.Fatalf("there is no %s in\n%s", c.old, c.text)
		}
		line := 1 + strings.Count(c.text[:at], "\n")
		write(t, "bad.json", strings.Replace(c.text, c.old, c.fresh, 1))
		code, stdout, stderr := locksim("trend", "run.json", "bad.json")
		found := regexp.MustCompile(`bad\.json:(\d+): `).FindStringSubmatch(stderr)
		if code != exitCannotRun || stdout != "" || found == nil || found[1] != strconv.Itoa(line) || !strings.Contains(stderr, c.says) {
			t.Errorf("%s: exit code %d, want line %d and %q\n%s%s", c.fresh, code, line, c.says, stdout, stderr)
		}
	}
	for _, args := range [][]string{{"missing.json"}, {"."}, {"run.json", "--html", "."}} {
		if code, _, stderr := locksim(append([]string{"trend"}, args...)...); code != exitCannotRun || !strings.Contains(stderr, args[len(args)-1]) {
			t.Errorf("%v: exit code %d: %s", args, code, stderr)
		}
	}
}
