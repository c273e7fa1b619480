package report

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A junitSuite is a testsuite element, or the testsuites element around them.
type junitSuite struct {
	XMLName  xml.Name
	Name     string       `xml:"name,attr"`
	Tests    int          `xml:"tests,attr"`
	Failures int          `xml:"failures,attr"`
	Errors   int          `xml:"errors,attr"`
	Skipped  int          `xml:"skipped,attr,omitempty"`
	Time     string       `xml:"time,attr"`
	Suites   []junitSuite `xml:"testsuite"`
	Cases    []junitCase  `xml:"testcase"`
	Out      string       `xml:"system-out,omitempty"`
}

type junitCase struct {
	Name    string        `xml:"name,attr"`
	Class   string        `xml:"classname,attr"`
	Time    string        `xml:"time,attr"`
	Skipped *junitMessage `xml:"skipped"`
	Error   *junitMessage `xml:"error"`
	Failure *junitMessage `xml:"failure"`
}

type junitMessage struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

// JUnit writes a test suite for each section, with a test case for each finding, property and probe. A violation
// is a failure, and a finding that does not fail the run is skipped. An unknown verdict is an error of the
// case "decided". errs are reported in the suite "outputs".
func JUnit(w io.Writer, errs []string, sections ...Section) error {
	all, seconds := junitSuite{XMLName: xml.Name{Local: "testsuites"}, Name: "lockproof"}, 0.0
	for _, s := range sections {
		v := s.view()
		all.Suites, seconds = append(all.Suites, v.junit()), seconds+v.WallSeconds
	}
	if len(errs) > 0 {
		s := junitSuite{Name: "outputs", Time: junitTime(0)}
		s.add("lockproof", check{group: "outputs", name: "written", message: strings.Join(errs, "; "), status: verdict.Unknown}, "")
		all.Suites = append(all.Suites, s)
	}
	for _, s := range all.Suites {
		all.Tests, all.Failures, all.Errors = all.Tests+s.Tests, all.Failures+s.Failures, all.Errors+s.Errors
	}
	all.Time = junitTime(seconds)
	body, err := xml.MarshalIndent(all, "", "  ")
	if err != nil {
		return fmt.Errorf("report: JUnit: %w", err)
	}
	return writeText(w, xml.Header+string(body)+"\n")
}

func junitTime(seconds float64) string { return fmt.Sprintf("%.3f", seconds) }

func (v *view) junit() junitSuite {
	out := slices.Concat([]string{v.Message}, v.Warnings, v.Notes)
	for _, what := range v.NotTested {
		out = append(out, "not tested: "+what)
	}
	s := junitSuite{Name: v.Title, Time: junitTime(v.WallSeconds), Out: strings.Join(out, "\n") + when(v.Repeat != "", "\nrepeat: "+v.Repeat)}
	segment := func(s string) string { return strings.ReplaceAll(cmp.Or(s, "unknown"), ".", "_") }
	class := "lockproof." + segment(v.Subject) + "." + segment(v.Backend)
	for _, e := range v.Findings {
		c := check{group: "findings", name: cmp.Or(e.ID, e.Title), message: e.Title, status: verdict.Violation}
		if !e.Fails() {
			c.status, c.message = verdict.NotApplicable, e.Label()+": "+e.Title
		}
		t := newTerminal(TerminalOptions{})
		t.finding(&e, true, true)
		s.add(class, c, t.String())
	}
	for _, c := range v.Checks {
		s.add(class, c, "")
	}
	if v.Verdict == verdict.Unknown {
		s.add(class, check{group: "run", name: "decided", message: v.Message, status: verdict.Unknown}, s.Out)
	}
	return s
}

func (s *junitSuite) add(class string, c check, text string) {
	one, message := junitCase{Name: c.name, Class: class + "." + c.group, Time: junitTime(c.wall.Seconds())}, &junitMessage{c.message, text}
	switch c.status {
	case verdict.Violation:
		one.Failure, s.Failures = message, s.Failures+1
	case verdict.Unknown:
		one.Error, s.Errors = message, s.Errors+1
	case verdict.NotApplicable:
		one.Skipped, s.Skipped = message, s.Skipped+1
	}
	s.Cases, s.Tests = append(s.Cases, one), s.Tests+1
}
