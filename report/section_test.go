package report

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/harness/search"
	lin "github.com/lockproof/lockproof/linearizability"
)

// outcomes returns every way in which a command can end.
func outcomes() map[string]struct {
	sections []Section
	errs     []string
	code     int
	verdict  lin.Status
} {
	type ending = struct {
		sections []Section
		errs     []string
		code     int
		verdict  lin.Status
	}
	p := sampleSections()
	cut := passing()
	cut.Interrupted, cut.Verdict.Verdict = true, lin.Unknown
	whole := passing()
	whole.Coverage = measured()
	cutFailed := violating()
	cutFailed.Interrupted = true
	failedSweep := sweep(violating())
	failedSweep.Interrupted, failedSweep.Requested = true, 1000
	none := &search.Summary{Base: testScenario(nil), Requested: 300, Interrupted: true}
	full := []string{"--junit /dev/full: no space left on device"}
	missing := Section{NotRun: &NotRun{Subject: "reference", Backend: "nats", Err: errors.New("connection refused")}}
	stopped := Section{NotRun: &NotRun{Subject: "reference", Backend: "nats", Err: context.Canceled, Interrupted: true}}
	ok, violation := Section{Summary: sweep()}, Section{Summary: sweep(violating())}
	return map[string]ending{
		"ok":                                  {p["default"], nil, ExitOK, lin.OK},
		"one run":                             {[]Section{{Summary: search.Summarize(whole)}}, nil, ExitOK, lin.OK},
		"violation":                           {p["violation"], nil, ExitViolation, lin.Violation},
		"violation beside ok":                 {[]Section{ok, {Result: violating()}}, nil, ExitViolation, lin.Violation},
		"undecided":                           {p["undecided"], nil, ExitUnknown, lin.Unknown},
		"vacuous":                             {p["vacuous"], nil, ExitUnknown, lin.Unknown},
		"an interrupted sweep":                {p["interrupted"][:1], nil, ExitUnknown, lin.Unknown},
		"a sweep interrupted at once":         {[]Section{{Summary: none}}, nil, ExitUnknown, lin.Unknown},
		"an interrupted sweep with a failure": {[]Section{{Summary: failedSweep}}, nil, ExitViolation, lin.Violation},
		"an interrupted run":                  {[]Section{{Result: cut}}, nil, ExitUnknown, lin.Unknown},
		"an interrupted run with a failure":   {[]Section{{Result: cutFailed}}, nil, ExitViolation, lin.Violation},
		"the second section was interrupted":  {[]Section{ok, stopped}, nil, ExitUnknown, lin.Unknown},
		"the second section could not be run": {[]Section{ok, missing}, nil, ExitCannotRun, lin.Unknown},
		"not run, after a violation":          {[]Section{violation, missing}, nil, ExitViolation, lin.Violation},
		"ok, and an output failed":            {[]Section{ok}, full, ExitCannotRun, lin.OK},
		"unknown, and an output failed":       {p["vacuous"], full, ExitCannotRun, lin.Unknown},
		"violation, and an output failed":     {[]Section{violation}, full, ExitViolation, lin.Violation},
		"replay mismatch":                     {[]Section{{Summary: search.Summarize(whole), Mismatch: "line 3"}}, nil, ExitUnknown, lin.Unknown},
		"replay mismatch with a violation":    {[]Section{{Result: violating(), Mismatch: "line 3"}}, nil, ExitUnknown, lin.Unknown},
	}
}

func TestExitCodeMatchesAllFormats(t *testing.T) {
	for name, c := range outcomes() {
		if got := ExitCode(c.errs, c.sections...); got != c.code {
			t.Errorf("%s: exit code %d, want %d", name, got, c.code)
		}
		var doc struct {
			ExitCode *int `json:"exit_code"`
			Verdict  lin.Status
			Message  string
			Errors   []string
			Failures []Failure
		}
		if err := json.Unmarshal(render(t, func(b *bytes.Buffer) error { return JSON(b, c.errs, c.sections...) }), &doc); err != nil {
			t.Fatal(err)
		}
		if doc.ExitCode == nil || *doc.ExitCode != c.code || doc.Verdict != c.verdict || len(doc.Errors) != len(c.errs) || doc.Message == "" {
			t.Errorf("%s: JSON says %+v", name, doc)
		}
		for _, f := range doc.Failures {
			if f.Replay == "" || f.Property == "" || f.Verdict != lin.Violation && f.Verdict != lin.Unknown {
				t.Errorf("%s: failure %+v", name, f)
			}
		}
		var x junitSuites
		if err := xml.Unmarshal(render(t, func(b *bytes.Buffer) error { return JUnit(b, c.errs, c.sections...) }), &x); err != nil {
			t.Fatal(err)
		}
		// The violating fixture also has an undecided property.
		differs := c.sections[0].Mismatch != ""
		if failed := x.Failures > 0; failed != (c.verdict == lin.Violation || differs && c.sections[0].Result != nil) {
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

func TestClassesInAllFormats(t *testing.T) {
	r := passing()
	for i := range r.Verdict.Properties {
		if p := &r.Verdict.Properties[i]; p.Name == lin.CallReturns {
			p.Verdict, p.Detail = lin.Violation, "a release returned 9s late"
		}
	}
	r.Verdict.Verdict = lin.Violation
	var doc struct {
		Classes  map[string]lin.Status
		Failures []Failure
	}
	if err := json.Unmarshal(render(t, func(b *bytes.Buffer) error { return JSON(b, nil, Section{Result: r}) }), &doc); err != nil {
		t.Fatal(err)
	}
	if doc.Classes["safety"] != lin.OK || doc.Classes["liveness"] != lin.Violation || len(doc.Classes) != 3 || doc.Failures[0].Class != lin.Liveness {
		t.Errorf("%+v", doc)
	}
	var x junitSuites
	if err := xml.Unmarshal(render(t, func(b *bytes.Buffer) error { return JUnit(b, nil, Section{Result: r}) }), &x); err != nil {
		t.Fatal(err)
	}
	for _, c := range x.Suites[0].Cases {
		if (c.Failure != nil) != (c.Class == "lockproof.reference.nats.liveness" && c.Name == lin.CallReturns) {
			t.Errorf("%s of class %s fails: %v", c.Name, c.Class, c.Failure != nil)
		}
	}
	text := string(render(t, func(b *bytes.Buffer) error { return Terminal(b, TerminalOptions{Verbose: true}, Section{Result: r}) }))
	page := string(htmlOf(t, r))
	at := 0
	for _, class := range []string{"safety", "notice", "liveness"} {
		heading := strings.Index(text, "properties: "+class+"\n")
		if heading < at || !strings.Contains(page, `scope="rowgroup">`+class+"</th>") {
			t.Errorf("heading %s is missing or out of order", class)
		}
		at = heading
	}
}

func TestEmptyReportIsUnknown(t *testing.T) {
	if got := Worst(); got != lin.Unknown {
		t.Errorf("worst of nothing is %v", got)
	}
	got := render(t, func(b *bytes.Buffer) error { return JSON(b, nil) })
	if !strings.Contains(string(got), `"verdict": "unknown"`) {
		t.Errorf("%s", got)
	}
}

func TestInformationalViolationIsNotFailure(t *testing.T) {
	r := passing()
	r.Verdict.Properties[3].Verdict = lin.Violation
	got := string(render(t, func(b *bytes.Buffer) error { return JUnit(b, nil, Section{Result: r}) }))
	if strings.Contains(got, "<failure") {
		t.Errorf("%s", got)
	}
	got = string(render(t, func(b *bytes.Buffer) error { return JSON(b, nil, Section{Result: r}) }))
	if !strings.Contains(got, `"failures": []`) {
		t.Errorf("%s", got)
	}
}
