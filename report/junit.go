package report

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/linearizability/verdict"
)

type junitSuites struct {
	XMLName  xml.Name     `xml:"testsuites"`
	Name     string       `xml:"name,attr"`
	Tests    int          `xml:"tests,attr"`
	Failures int          `xml:"failures,attr"`
	Errors   int          `xml:"errors,attr"`
	Time     string       `xml:"time,attr"`
	Suites   []junitSuite `xml:"testsuite"`
}

type junitSuite struct {
	Name       string          `xml:"name,attr"`
	Tests      int             `xml:"tests,attr"`
	Failures   int             `xml:"failures,attr"`
	Errors     int             `xml:"errors,attr"`
	Skipped    int             `xml:"skipped,attr"`
	Time       string          `xml:"time,attr"`
	Properties []junitProperty `xml:"properties>property"`
	Cases      []junitCase     `xml:"testcase"`
	Out        string          `xml:"system-out,omitempty"`
}

type junitProperty struct {
	Name  string `xml:"name,attr"`
	Value string `xml:"value,attr"`
}

type junitCase struct {
	Name    string        `xml:"name,attr"`
	Class   string        `xml:"classname,attr"`
	Time    string        `xml:"time,attr"`
	Skipped *junitMessage `xml:"skipped"`
	Error   *junitMessage `xml:"error"`
	Failure *junitMessage `xml:"failure"`
	Out     string        `xml:"system-out,omitempty"`
}

type junitMessage struct {
	Message string `xml:"message,attr"`
	Type    string `xml:"type,attr,omitempty"`
	Text    string `xml:",chardata"`
}

// JUnit writes one test suite per section and one test case per property, whose class name
// ends with the property's class. A violation is a failure, unknown is an error, and n/a
// is skipped. An informational property never fails. Other reasons for an unknown verdict
// get their own test case with an error: "not-vacuous", "not-interrupted", "as-recorded",
// "could-be-run". errs are reported in the suite "outputs".
//
// The suite for probes has a test case for each finding, which fails unless it is a warning, a limitation
// or accepted, and one for each probe.
func JUnit(w io.Writer, errs []string, sections ...Section) error {
	all := junitSuites{Name: "lockproof"}
	seconds := 0.0
	for _, p := range sections {
		v := p.view()
		seconds += v.counters.Wall.Seconds()
		all.Suites = append(all.Suites, v.junit())
	}
	if len(errs) > 0 {
		s := junitSuite{Name: "outputs", Time: junitTime(0)}
		for _, message := range errs {
			s.add(junitCase{Name: "written", Class: "lockproof.outputs", Time: junitTime(0), Error: &junitMessage{Message: message, Type: "output"}})
		}
		all.Suites = append(all.Suites, s)
	}
	for _, s := range all.Suites {
		all.Tests += s.Tests
		all.Failures += s.Failures
		all.Errors += s.Errors
	}
	all.Time = junitTime(seconds)
	body, err := xml.MarshalIndent(all, "", "  ")
	if err != nil {
		return fmt.Errorf("report: JUnit: %w", err)
	}
	if _, err := io.WriteString(w, xml.Header+string(body)+"\n"); err != nil {
		return fmt.Errorf("report: write JUnit: %w", err)
	}
	return nil
}

func junitTime(seconds float64) string { return strconv.FormatFloat(seconds, 'f', 3, 64) }

func (v *view) junit() junitSuite {
	if v.probes != nil {
		return v.probes.junit(v)
	}
	s := junitSuite{Name: v.title(), Time: junitTime(v.counters.Wall.Seconds()), Properties: []junitProperty{
		{"subject", v.subject}, {"backend", v.backend}, {"seeds", strconv.Itoa(v.numRuns())}, {"verdict", v.verdict.String()},
	}}
	if !v.bareHistory {
		s.Properties = append(s.Properties, junitProperty{"seed", strconv.FormatUint(v.seed, 10)})
	}
	if v.repeat != "" {
		s.Properties = append(s.Properties, junitProperty{"repeat", v.repeat})
	}
	if v.traceHash != 0 {
		s.Properties = append(s.Properties, junitProperty{"trace_hash", hexHash(v.traceHash)})
	}
	class := "lockproof." + classSegment(v.subject) + "." + classSegment(v.backend)
	for _, g := range byClass(v.properties) {
		name := class
		if g.class != "" {
			name += "." + classSegment(string(g.class))
		}
		for _, p := range g.properties {
			s.add(v.junitCase(p, name))
		}
	}
	for _, d := range v.caveats {
		s.add(junitCase{Name: d.name, Class: class, Time: junitTime(0),
			Error: &junitMessage{Message: d.message, Type: "unknown", Text: v.headline.String()}})
	}
	lines := slices.Concat([]string{v.headline.String()}, v.warnings, v.notes)
	if text := v.promise(); text != "" {
		lines = append(lines, text)
	}
	s.Out = strings.Join(lines, "\n")
	return s
}

func (s *junitSuite) add(c junitCase) {
	s.Tests++
	switch {
	case c.Failure != nil:
		s.Failures++
	case c.Error != nil:
		s.Errors++
	case c.Skipped != nil:
		s.Skipped++
	}
	s.Cases = append(s.Cases, c)
}

func (v *view) junitCase(p verdict.Property, class string) junitCase {
	c := junitCase{Name: p.Name, Class: class, Time: junitTime(0)}
	switch {
	case p.Verdict == verdict.NotApplicable:
		c.Skipped = &junitMessage{Message: p.Detail}
	case p.Verdict == verdict.OK || p.Informational:
		c.Out = p.Verdict.String() + ": " + p.Detail
	case p.Verdict == verdict.Violation:
		c.Failure = &junitMessage{Message: p.Detail, Type: "violation", Text: v.replays(p)}
	default:
		c.Error = &junitMessage{Message: p.Detail, Type: "unknown", Text: v.replays(p)}
	}
	return c
}

// replays lists the failures of a property with the commands that repeat them.
func (v *view) replays(p verdict.Property) string {
	var b strings.Builder
	for _, f := range v.failures {
		if f.Property == p.Name || len(v.failures) == 1 {
			fmt.Fprintf(&b, "%s: %s: %s\n%s\n", f.label, f.Property, f.Message, f.Replay)
		}
	}
	if b.Len() == 0 {
		return p.Detail
	}
	return b.String()
}

// classSegment makes s a single segment of a class name.
func classSegment(s string) string { return strings.ReplaceAll(cmp.Or(s, "unknown"), ".", "_") }
