package report

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/explore/search"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// outcomes returns every way in which a command can end.
func outcomes() map[string]struct {
	sections []Section
	errs     []string
	code     int
	verdict  verdict.Status
} {
	type ending = struct {
		sections []Section
		errs     []string
		code     int
		verdict  verdict.Status
	}
	p := sampleSections()
	cut := passing()
	cut.Interrupted, cut.Verdict.Verdict = true, verdict.Unknown
	whole := passing()
	whole.Coverage = measured()
	cutFailed := violating()
	cutFailed.Interrupted = true
	failedCampaign := campaign(violating())
	failedCampaign.Interrupted, failedCampaign.Requested = true, 1000
	none := &search.Summary{Base: testScenario(nil), Requested: 300, Interrupted: true}
	full := []string{"--junit /dev/full: no space left on device"}
	missing := Section{NotRun: &NotRun{Subject: "reference", Backend: "nats", Err: errors.New("connection refused")}}
	stopped := Section{NotRun: &NotRun{Subject: "reference", Backend: "nats", Err: context.Canceled, Interrupted: true}}
	ok, violation := Section{Summary: campaign()}, Section{Summary: campaign(violating())}
	return map[string]ending{
		"ok":                                     {p["default"], nil, ExitOK, verdict.OK},
		"one run":                                {[]Section{{Summary: search.Summarize(whole)}}, nil, ExitOK, verdict.OK},
		"violation":                              {p["violation"], nil, ExitViolation, verdict.Violation},
		"violation beside ok":                    {[]Section{ok, {Result: violating()}}, nil, ExitViolation, verdict.Violation},
		"undecided":                              {p["undecided"], nil, ExitUnknown, verdict.Unknown},
		"vacuous":                                {p["vacuous"], nil, ExitUnknown, verdict.Unknown},
		"an interrupted campaign":                {p["interrupted"][:1], nil, ExitUnknown, verdict.Unknown},
		"a campaign interrupted at once":         {[]Section{{Summary: none}}, nil, ExitUnknown, verdict.Unknown},
		"an interrupted campaign with a failure": {[]Section{{Summary: failedCampaign}}, nil, ExitViolation, verdict.Violation},
		"an interrupted run":                     {[]Section{{Result: cut}}, nil, ExitUnknown, verdict.Unknown},
		"an interrupted run with a failure":      {[]Section{{Result: cutFailed}}, nil, ExitViolation, verdict.Violation},
		"the second section was interrupted":     {[]Section{ok, stopped}, nil, ExitUnknown, verdict.Unknown},
		"the second section could not be run":    {[]Section{ok, missing}, nil, ExitCannotRun, verdict.Unknown},
		"not run, after a violation":             {[]Section{violation, missing}, nil, ExitViolation, verdict.Violation},
		"ok, and an output failed":               {[]Section{ok}, full, ExitCannotRun, verdict.OK},
		"unknown, and an output failed":          {p["vacuous"], full, ExitCannotRun, verdict.Unknown},
		"violation, and an output failed":        {[]Section{violation}, full, ExitViolation, verdict.Violation},
		"replay mismatch":                        {[]Section{{Summary: search.Summarize(whole), Mismatch: "line 3"}}, nil, ExitUnknown, verdict.Unknown},
		"replay mismatch with a violation":       {[]Section{{Result: violating(), Mismatch: "line 3"}}, nil, ExitUnknown, verdict.Unknown},
	}
}

func TestExitCodeMatchesAllFormats(t *testing.T) {
	for name, c := range outcomes() {
		if got := ExitCode(c.errs, c.sections...); got != c.code {
			t.Errorf("%s: exit code %d, want %d", name, got, c.code)
		}
		var doc struct {
			ExitCode *int `json:"exit_code"`
			Verdict  verdict.Status
			Message  string
			Errors   []string
			Findings []jsonFinding
		}
		if err := json.Unmarshal(render(t, func(b *bytes.Buffer) error { return JSON(b, c.errs, c.sections...) }), &doc); err != nil {
			t.Fatal(err)
		}
		if doc.ExitCode == nil || *doc.ExitCode != c.code || doc.Verdict != c.verdict || len(doc.Errors) != len(c.errs) || doc.Message == "" {
			t.Errorf("%s: JSON says %+v", name, doc)
		}
		for _, f := range doc.Findings {
			if f.Replay == "" || f.Symptom.Property == "" {
				t.Errorf("%s: failure %+v", name, f)
			}
		}
		var x junitSuite
		if err := xml.Unmarshal(render(t, func(b *bytes.Buffer) error { return JUnit(b, c.errs, c.sections...) }), &x); err != nil {
			t.Fatal(err)
		}
		// The violating fixture also has an undecided property.
		differs := c.sections[0].Mismatch != ""
		if failed := x.Failures > 0; failed != (c.verdict == verdict.Violation || differs && c.sections[0].Result != nil) {
			t.Errorf("%s: JUnit has %d failures", name, x.Failures)
		}
		if c.code == ExitOK && x.Errors > 0 || c.code >= ExitUnknown && x.Errors == 0 {
			t.Errorf("%s: JUnit has %d errors", name, x.Errors)
		}
		text := string(render(t, func(b *bytes.Buffer) error { return Terminal(b, TerminalOptions{}, c.sections...) }))
		if worst := Worst(c.sections...); worst != c.verdict {
			t.Errorf("%s: worst %s, want %s", name, worst, c.verdict)
		} else if len(c.sections) == 1 && !bytes.HasPrefix([]byte(text), bytes.ToUpper([]byte(worst.String()))) {
			t.Errorf("%s: the headline is %.60q", name, text)
		}
	}
}

func TestGroupsInAllFormats(t *testing.T) {
	r := passing()
	for i := range r.Verdict.Properties {
		if p := &r.Verdict.Properties[i]; p.Name == verdict.Termination {
			p.Verdict, p.Detail = verdict.Violation, "a release returned 9s late"
		}
	}
	r.Verdict.Verdict = verdict.Violation
	var x junitSuite
	if err := xml.Unmarshal(render(t, func(b *bytes.Buffer) error { return JUnit(b, nil, Section{Result: r}) }), &x); err != nil {
		t.Fatal(err)
	}
	for _, c := range x.Suites[0].Cases[1:] { // after the finding
		if (c.Failure != nil) != (c.Class == "lockproof.reference.nats.rules" && c.Name == verdict.Termination) {
			t.Errorf("%s of class %s fails: %v", c.Name, c.Class, c.Failure != nil)
		}
	}
	text := string(render(t, func(b *bytes.Buffer) error { return Terminal(b, TerminalOptions{Verbose: true}, Section{Result: r}) }))
	page := string(htmlOf(t, r))
	at := 0
	for _, group := range []string{"rules", "promises"} {
		heading := strings.Index(text, "\n"+group+"\n")
		if heading < at || !strings.Contains(page, group+"</h2>") {
			t.Errorf("heading %s is missing or out of order", group)
		}
		at = heading
	}
}

func TestEmptyReportIsUnknown(t *testing.T) {
	if got := Worst(); got != verdict.Unknown {
		t.Errorf("worst of nothing is %v", got)
	}
	got := render(t, func(b *bytes.Buffer) error { return JSON(b, nil) })
	if !strings.Contains(string(got), `"verdict": "unknown"`) {
		t.Errorf("%s", got)
	}
}

func TestInformationalViolationIsNotFailure(t *testing.T) {
	r := passing()
	r.Verdict.Properties[3].Verdict = verdict.Violation
	got := string(render(t, func(b *bytes.Buffer) error { return JUnit(b, nil, Section{Result: r}) }))
	if strings.Contains(got, "<failure") {
		t.Errorf("%s", got)
	}
	got = string(render(t, func(b *bytes.Buffer) error { return JSON(b, nil, Section{Result: r}) }))
	if !strings.Contains(got, `"findings": []`) {
		t.Errorf("%s", got)
	}
}
