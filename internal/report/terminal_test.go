package report

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/wire/wiretest"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestTerminal(t *testing.T) {
	for name, p := range sampleSections() {
		t.Run(name, func(t *testing.T) {
			for file, verbose := range map[string]bool{name + ".txt": false, name + "-verbose.txt": true} {
				got := render(t, func(b *bytes.Buffer) error { return Terminal(b, TerminalOptions{Verbose: verbose}, p...) })
				golden(t, file, got)
				if bytes.ContainsRune(got, '\x1b') {
					t.Error("escape sequence without Color")
				}
			}
		})
	}
}

func TestTerminalWidth(t *testing.T) {
	for _, width := range []int{72, 80, 100, 120} {
		for name, p := range sampleSections() {
			got := render(t, func(b *bytes.Buffer) error {
				return errors.Join(Terminal(b, TerminalOptions{Width: width}, p...), Terminal(b, TerminalOptions{Width: width, Verbose: true}, p...))
			})
			for line := range strings.SplitSeq(string(got), "\n") {
				if humanize.Columns(line) > width && !strings.Contains(line, "replay: ") {
					t.Errorf("%s at %d: %d columns: %s", name, width, humanize.Columns(line), line)
				}
			}
		}
	}
}

func TestTerminalColorOnlyAddsEscapes(t *testing.T) {
	p := sampleSections()["violation"]
	both := func(color bool) []byte {
		return render(t, func(b *bytes.Buffer) error {
			return errors.Join(Terminal(b, TerminalOptions{Color: color}, p...), Terminal(b, TerminalOptions{Color: color, Verbose: true}, p...))
		})
	}
	plain, colored := both(false), string(both(true))
	for _, code := range []string{"\x1b[1;32m", "\x1b[1;31m", "\x1b[1;33m", "\x1b[1;2m", "\x1b[1m", "\x1b[0m"} {
		colored = strings.ReplaceAll(colored, code, "")
	}
	if colored != string(plain) {
		t.Errorf("with colors removed:\n%s\nwithout:\n%s", colored, plain)
	}
}

func TestTerminalEscapesControlCharacters(t *testing.T) {
	r := violating()
	r.Server = "evil\x1b[2J\x07\u202e"
	r.Verdict.Properties[0].Detail = "lock \x1b]0;title\x07 \u009b31m"
	got := render(t, func(b *bytes.Buffer) error { return Terminal(b, TerminalOptions{}, Section{Result: r}) })
	for _, c := range got {
		if c < ' ' && c != '\n' {
			t.Fatalf("control character %q in\n%s", c, got)
		}
	}
	if strings.ContainsAny(string(got), "\u202e\u009b") {
		t.Errorf("a control character is left in\n%s", got)
	}
}

// Every property fits in 80 columns, under the heading of its class.
func TestTerminalGroupsPropertiesByBasis(t *testing.T) {
	r := &executor.Result{Scenario: testScenario(nil), Params: history.Params{TTL: 10 * time.Second, Promises: promises(0)}}
	r.Verdict = linearizability.Check(context.Background(), r.Params, r.History)
	var b strings.Builder
	if err := Terminal(&b, TerminalOptions{Verbose: true}, Section{Result: r}); err != nil {
		t.Fatal(err)
	}
	heading, seen := "", map[string]string{}
	for line := range strings.SplitSeq(b.String(), "\n") {
		if humanize.Columns(line) > defaultWidth && !strings.Contains(line, "replay:") {
			t.Errorf("%d columns: %s", humanize.Columns(line), line)
		}
		words := strings.Fields(line)
		if strings.HasPrefix(line, indent+indent) {
			continue // continuation of a detail
		}
		switch {
		case len(words) == 1:
			heading = words[0]
		case len(words) > 1:
			seen[words[0]] = heading
		}
	}
	for _, p := range r.Verdict.Properties {
		want := map[verdict.Basis]string{verdict.Rule: "rules", verdict.Promise: "promises"}[p.Basis]
		if p.Unpromised {
			want = ""
		}
		if p.Basis == "" || seen[p.Name] != want {
			t.Errorf("%s is listed under %q, want %q", p.Name, seen[p.Name], want)
		}
	}
}

func TestOracleIsShownOnlyIfItFails(t *testing.T) {
	for status, want := range map[verdict.Status]bool{verdict.OK: false, verdict.NotApplicable: false, verdict.Unknown: true, verdict.Violation: true} {
		r := passing()
		r.Verdict.Properties = append(r.Verdict.Properties, verdict.Property{Name: oracle.Starvation, Basis: verdict.Oracle, Verdict: status})
		for _, verbose := range []bool{false, true} {
			text := render(t, func(b *bytes.Buffer) error { return Terminal(b, TerminalOptions{Verbose: verbose}, Section{Result: r}) })
			if got := bytes.Contains(text, []byte(oracle.Starvation)); got != (want || verbose) {
				t.Errorf("%s, verbose %t: shown is %t", status, verbose, got)
			}
		}
	}
}

// A run whose requests are not observed must not claim that all were answered.
func TestTerminalCountsUnansweredOnlyIfObserved(t *testing.T) {
	for backend, want := range map[string]bool{scenario.BackendSim: true, "nats": true, "nats with processes": false} {
		r := &executor.Result{Scenario: testScenario(nil), Params: history.Params{TTL: 10 * time.Second, Promises: promises(0)}}
		r.Scenario.Backend, r.Scenario.Processes = strings.CutSuffix(backend, " with processes")
		r.Counters.StoreOps, r.Verdict.Verdict, r.Coverage = 5, verdict.OK, measured()
		var b strings.Builder
		if err := Terminal(&b, TerminalOptions{Verbose: true}, Section{Result: r}); err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(b.String(), "unanswered"); got != want {
			t.Errorf("%s: %s", backend, &b)
		}
	}
}

func TestShortenLeavesNoPartOfAValue(t *testing.T) {
	const text = "UPDATE locks SET until = T+1.25s, beat = 7, owner = c0#12 WHERE name = lock"
	for n := 10; n < len(text); n++ {
		for word := range strings.FieldsSeq(strings.ReplaceAll(shorten(text, n), ",", " ")) {
			if strings.ContainsAny(word, "#+0123456789") && !slices.Contains([]string{"T+1.25s", "7", "c0#12"}, word) {
				t.Errorf("in %d columns: %s", n, shorten(text, n))
			}
		}
	}
}

// The statements differ only in the middle, which neither the log nor the terminal has room for.
func TestStoryKeepsWhatTellsStatementsApart(t *testing.T) {
	const statement = "0 UPDATE scheduler_triggers SET next_fire_time = now(), previous_fire_time = next_fire_time, priority = priority, " +
		"trigger_state = %s, misfire_instruction = misfire_instruction WHERE scheduler_name = current_user AND " +
		"trigger_group = current_schema AND job_name = trigger_name -> UPDATE 1"
	states := []string{"'BLOCKED'", "'WAITING'", "DEFAULT"}
	var lines []string
	for _, state := range states {
		lines = append(lines, fmt.Sprintf(statement, state))
	}
	r := &executor.Result{Requests: wiretest.Converse(lines...).Since(0)}
	r.Params.End = time.Second
	for i := range r.Requests {
		r.Requests[i].Answered = r.Requests[i].Delivered
	}
	text := render(t, func(b *bytes.Buffer) error { return Tell(b, TerminalOptions{}, finding.Finding{Run: r}) })
	for _, state := range states {
		if !strings.Contains(strings.Join(strings.Fields(string(text)), " "), "trigger_state = "+state) {
			t.Errorf("want %s in\n%s", state, text)
		}
	}
}
