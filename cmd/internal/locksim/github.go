package locksim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/harness/probe"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
)

// gateTitle is the title of annotations that concern the whole gate.
const gateTitle = "locksim gate"

// summaryVariable names the file in which GitHub Actions collects the summary of a step.
const summaryVariable = "GITHUB_STEP_SUMMARY"

// onGitHub reports whether this process is a step of GitHub Actions.
func onGitHub() bool { return os.Getenv("GITHUB_ACTIONS") == "true" }

// Escaping for workflow commands. A property, such as the title, has more delimiters than the message.
var (
	escapeMessage  = strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A")
	escapeProperty = strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A", ":", "%3A", ",", "%2C")
)

// annotation returns the workflow command that creates an annotation.
func annotation(level, title, message string) string {
	return "::" + level + " title=" + escapeProperty.Replace(title) + "::" + escapeMessage.Replace(message)
}

// annotate writes one annotation per failed run and per finding. If the gate did not pass but has no
// failures, it writes the reason.
func (g *gate) annotate(w io.Writer, errs []string, sections []report.Section) {
	for _, note := range g.notes {
		fmt.Fprintln(w, annotation("warning", gateTitle, note))
	}
	for _, f := range g.failures {
		title := fmt.Sprintf("%s failed with seed %d", f.scenario.Subject, f.scenario.Seed)
		fmt.Fprintln(w, annotation("error", title, humanize.Line(f.reason)+"\n"+f.replay))
	}
	failures := len(g.failures)
	for _, s := range sections {
		if s.Probes == nil {
			continue
		}
		for _, f := range s.Probes.Findings {
			if f.Fails() {
				failures++
				title := s.Probes.Scenario.Subject + " failed probe " + f.Probes[0].Scenario.Probe.Name()
				fmt.Fprintln(w, annotation("error", title, humanize.Line(f.Title)+"\nid "+strings.Join(f.IDs(), "\nid ")))
			} else if f.Grade == probe.Warning && !f.Accepted {
				title := s.Probes.Scenario.Subject + " has a warning in probe " + f.Probes[0].Scenario.Probe.Name()
				fmt.Fprintln(w, annotation("warning", title, humanize.Line(f.Title)+"\nid "+f.ID))
			}
		}
	}
	if worst := report.Worst(sections...); worst != linearizability.OK && failures == 0 {
		fmt.Fprintln(w, annotation("error", gateTitle+": "+worst.String(), humanize.Line(report.Message(sections...))))
	}
	for _, e := range errs {
		fmt.Fprintln(w, annotation("error", gateTitle, e))
	}
}

// addJobSummary adds the job summary to the outputs when running in GitHub Actions.
func (g *gate) addJobSummary(out *output) error {
	path := os.Getenv(summaryVariable)
	if !onGitHub() || path == "" {
		return nil
	}
	before, err := os.ReadFile(path) // written by earlier commands of this step
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", summaryVariable, err)
	}
	file, err := out.files.Create(summaryVariable, path)
	if err != nil {
		return err
	}
	render := func(w io.Writer, errs []string, sections ...report.Section) error {
		text, err := g.markdown(errs, sections)
		if err != nil {
			return err
		}
		_, err = w.Write(append(slices.Clone(before), text...))
		return err
	}
	out.sinks = slices.Insert(out.sinks, 0, &sink{flag: summaryVariable, render: render, file: file})
	return nil
}

// markdown renders the job summary. Results contain untrusted text, so they go in indented
// code blocks, which their content cannot terminate.
func (g *gate) markdown(errs []string, sections []report.Section) ([]byte, error) {
	verdict := map[int]string{exitOK: "ok", exitViolation: "violation", exitUnknown: "unknown", exitCannotRun: "could not be completed"}
	var b bytes.Buffer
	fmt.Fprintf(&b, "\n## %s: %s\n\n", gateTitle, verdict[report.ExitCode(errs, sections...)])
	for _, line := range slices.Concat(g.notes, errs) {
		fmt.Fprintf(&b, "    %s\n", humanize.Line(line))
	}
	var text bytes.Buffer
	if err := report.Terminal(&text, report.TerminalOptions{}, sections...); err != nil {
		return nil, err
	}
	b.WriteString(indent("    ", text.String()))
	for _, s := range g.details(sections) {
		fmt.Fprintf(&b, "\n### %s\n\n%s", strings.ToUpper(s.title[:1])+s.title[1:], indent("    ", s.text))
	}
	return b.Bytes(), nil
}
