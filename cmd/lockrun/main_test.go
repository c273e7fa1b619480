//go:build sdk

package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/humanize"
)

// lockrun runs a command line that ends before a job is started.
func lockrun(args ...string) (code int, stdout, stderr string) {
	var out, errs bytes.Buffer
	code = run(args, &out, &errs).code
	return code, out.String(), errs.String()
}

func wantFitsScreen(t *testing.T, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if humanize.Columns(line) > 80 || humanize.Line(line) != line {
			t.Errorf("%d columns, or a control character: %q", humanize.Columns(line), line)
		}
	}
}

func TestHelpFits80Columns(t *testing.T) {
	for _, line := range []string{"--help", "list --help", "inspect --help", "force-release --help", "prune --help"} {
		code, text, _ := lockrun(strings.Fields(line)...)
		if code != exitOK || !strings.Contains(text, "--backend") {
			t.Errorf("exit code %d:\n%s", code, text)
		}
		wantFitsScreen(t, text)
	}
}

func TestUsageErrors(t *testing.T) {
	for _, c := range []struct{ line, says string }{
		{"", "no command given"},
		{"--backend nats --lock a ./job", "put -- before the command: -- ./job"},
		{"--backend nats nightly -- ./job", `unexpected argument "nightly" before --`},
		{"--backend nats --lock a inspect", "put -- before the command: -- inspect"},
		{"inspect --backend nats --lock a -- ./job", "inspect takes only flags, and runs no command"},
		{"inspect --backend nats", "--lock is required"},
		{"force-release --backend nats --lock a", "--holder is required"},
		{"list --backend nats --server nats://127.0.0.1:1", "no servers available"},
		{"--lock a -- ./job", "--backend is required"},
		{"--backend nats -- ./job", "--lock is required"},
		{"--backend oracle --lock a -- ./job", `unknown backend "oracle"; available: file, nats`},
		{"--backend nats --lock= -- ./job", "--lock is empty"},
		{"--backend nats --lock a --try --wait 1s -- ./job", "--try and --wait are mutually exclusive"},
		{"--backend nats --lock a --wait -1s -- ./job", "--wait is -1s"},
		{"--backend nats --lock a --max-clock-skew 0 -- ./job", "--max-clock-skew is 0s and must be positive"},
		{"--backend nats --lock a --ttl 1.0005s -- ./job", "--ttl is 1.0005s and must be whole milliseconds"},
		{"--backend nats --lock a --ttl 10ms -- ./job", "--ttl is 10ms and must be at least 1s"},
		{"--backend nats --lock a --ttl 9s --grace 4s -- ./job", "--grace is 4s and must be at most a third of --ttl, which is 9s"},
		{"--backend nats --lock a --grace -1s -- ./job", "--grace is -1s"},
		{"--backend nats --lock a --at-least -1s -- ./job", "--at-least is -1s"},
		{"--backend nats --lock a --first-token 4611686018427387905 -- ./job", "--first-token is 4611686018427387905"},
		{"--backend nats --lock a -E 256 -- ./job", "--conflict-exit-code is 256"},
		{"--backend nats --lock a --frob -- ./job", "lockrun takes --allow-unsafe, --at-least, --backend"},
	} {
		if code, _, stderr := lockrun(strings.Fields(c.line)...); code != exitInternal || !strings.Contains(stderr, c.says) {
			t.Errorf("lockrun %s: exit code %d, %q; want %q", c.line, code, stderr, c.says)
		}
	}
}

func TestCompletion(t *testing.T) {
	if code, text, _ := lockrun("completion", "bash"); code != exitOK || !strings.Contains(text, "lockrun") {
		t.Errorf("exit code %d: %.100s", code, text)
	}
	if _, text, _ := lockrun("__complete", "--backend", ""); !strings.Contains(text, "nats") {
		t.Errorf("completes --backend with %q", text)
	}
	if _, text, _ := lockrun("__complete", "prune", "--fi"); !strings.Contains(text, "--first-token") {
		t.Errorf("completes the flags of prune with %q", text)
	}
}
