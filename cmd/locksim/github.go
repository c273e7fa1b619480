package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/report"
)

// gateTitle is the title of what the gate has to say as a whole.
const gateTitle = "locksim gate"

// summaryVariable names the file in which GitHub Actions collects the summary of a step.
const summaryVariable = "GITHUB_STEP_SUMMARY"

// onGitHub reports whether this process is a step of GitHub Actions.
func onGitHub() bool { return os.Getenv("GITHUB_ACTIONS") == "true" }

// The characters that end a part of a workflow command. A property, such as the title, ends earlier than the
// message.
var (
	escapeMessage  = strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A")
	escapeProperty = strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A", ":", "%3A", ",", "%2C")
)

// annotation is the workflow command that shows a message at the change.
func annotation(level, title, message string) string {
	return "::" + level + " title=" + escapeProperty.Replace(title) + "::" + escapeMessage.Replace(message)
}

// annotate writes an annotation for each failure, or one that says why the gate is not ok without any.
func (g *gate) annotate(w io.Writer, errs []string, parts []report.Part) {
	for _, note := range g.notes {
		fmt.Fprintln(w, annotation("warning", gateTitle, note))
	}
	for _, f := range g.failures {
		title := fmt.Sprintf("%s failed with seed %d", f.scenario.Subject, f.scenario.Seed)
		fmt.Fprintln(w, annotation("error", title, humanize.Line(f.why)+"\n"+f.replay))
	}
	if worst := report.Worst(parts...); worst != linearizability.OK && len(g.failures) == 0 {
		fmt.Fprintln(w, annotation("error", gateTitle+": "+worst.String(), humanize.Line(report.Message(parts...))))
	}
	for _, e := range errs {
		fmt.Fprintln(w, annotation("error", gateTitle, e))
	}
}

// summarizeOnGitHub adds the job summary to the outputs, if there is one.
func (g *gate) summarizeOnGitHub(out *output) error {
	path := os.Getenv(summaryVariable)
	if !onGitHub() || path == "" {
		return nil
	}
	before, err := os.ReadFile(path) // of earlier commands of the same step
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s: %w", summaryVariable, err)
	}
	file, err := out.files.Create(summaryVariable, path)
	if err != nil {
		return err
	}
	render := func(w io.Writer, errs []string, parts ...report.Part) error {
		text, err := g.markdown(errs, parts)
		if err != nil {
			return err
		}
		_, err = w.Write(append(slices.Clone(before), text...))
		return err
	}
	out.sinks = slices.Insert(out.sinks, 0, &sink{flag: summaryVariable, render: render, file: file})
	return nil
}

// markdown is the job summary. What was run is untrusted text, so it stands in indented blocks, which nothing in
// them can end.
func (g *gate) markdown(errs []string, parts []report.Part) ([]byte, error) {
	verdict := map[int]string{exitOK: "ok", exitViolation: "violation", exitUnknown: "unknown", exitCannotRun: "could not be completed"}
	var b bytes.Buffer
	fmt.Fprintf(&b, "\n## %s: %s\n\n", gateTitle, verdict[report.ExitCode(errs, parts...)])
	for _, line := range slices.Concat(g.notes, errs) {
		fmt.Fprintf(&b, "    %s\n", humanize.Line(line))
	}
	var text bytes.Buffer
	if err := report.Terminal(&text, report.TerminalOptions{}, parts...); err != nil {
		return nil, err
	}
	b.WriteString(indented("    ", text.String()))
	for _, s := range g.sections(parts) {
		fmt.Fprintf(&b, "\n### %s\n\n%s", strings.ToUpper(s.title[:1])+s.title[1:], indented("    ", s.text))
	}
	return b.Bytes(), nil
}
