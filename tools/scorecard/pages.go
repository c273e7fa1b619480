package main

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	html "html/template"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/lockproof/lockproof/internal/humanize"
)

var (
	//go:embed page.md.tmpl
	markdownTemplate string
	//go:embed page.html.tmpl
	htmlTemplate string
)

// readmeSummary matches the part of the README that is generated.
var readmeSummary = regexp.MustCompile(`(?s)<!-- scorecard -->\n.*<!-- /scorecard -->`)

// files returns the contents of the files that show the card, by their path in the repository.
func (c *card) files(root string) (map[string][]byte, error) {
	functions := map[string]any{"script": scriptPath, "code": codeSpans}
	markdown := template.Must(template.New("page").Funcs(functions).Parse(markdownTemplate))
	var md, page, summary bytes.Buffer
	readme, err := os.ReadFile(filepath.Join(root, "README.md"))
	err = errors.Join(err, markdown.Execute(&md, c), markdown.ExecuteTemplate(&summary, "summary", c),
		html.Must(html.New("page").Funcs(functions).Parse(htmlTemplate)).Execute(&page, c))
	if err == nil && !readmeSummary.Match(readme) {
		err = errors.New("README.md has no <!-- scorecard --> section")
	}
	files := map[string][]byte{
		"results/scorecard.md": md.Bytes(), "results/scorecard.html": page.Bytes(),
		"README.md": readmeSummary.ReplaceAllLiteral(readme, summary.Bytes()),
	}
	for _, r := range c.Rows {
		data, failure := json.MarshalIndent(r, "", " ")
		err = errors.Join(err, failure)
		files[rowsDir+"/"+r.ID+".json"] = append(data, '\n')
		if stories := r.Stories(); stories != "" {
			files[rowsDir+"/"+r.ID+".txt"] = []byte(stories)
		}
	}
	return files, err
}

func (c *card) save(root string) error {
	files, err := c.files(root)
	if err != nil {
		return err
	}
	err = os.MkdirAll(filepath.Join(root, rowsDir), 0o755)
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(root, name), text, 0o644))
	}
	for _, r := range c.Rows {
		if r.Stories() == "" { // an earlier run may have had some
			err = errors.Join(err, os.RemoveAll(filepath.Join(root, rowsDir, r.ID+".txt")))
		}
	}
	return err
}

var backquoted = regexp.MustCompile("`([^`]*)`")

// codeSpans escapes text for HTML, and turns backquotes into code elements.
func codeSpans(text string) html.HTML {
	return html.HTML(backquoted.ReplaceAllString(html.HTMLEscapeString(text), "<code>$1</code>"))
}

// A group is the rows of one table.
type group struct {
	Title string
	Rows  []*row
}

// libraryGroup is the title of the group that the headline counts.
const libraryGroup = "Lock libraries"

// Groups returns the tables.
func (c *card) Groups() (groups []group) {
	for _, r := range c.Rows {
		i := slices.IndexFunc(groups, func(g group) bool { return g.Title == r.group() })
		if i < 0 {
			i = len(groups)
			groups = append(groups, group{Title: r.group()})
		}
		groups[i].Rows = append(groups[i].Rows, r)
	}
	return groups
}

func (r *row) group() string {
	switch {
	case r.Model():
		return "Our models of published protocols"
	case r.queue:
		return "Schedulers and queues"
	case r.Application:
		return "Applications"
	case r.Package == "":
		return "Our own lock"
	}
	return libraryGroup
}

// Headline counts the published libraries by their result. One with several rows counts once.
func (c *card) Headline() string {
	libraries := map[string][]*row{}
	for _, r := range c.Rows {
		if r.group() == libraryGroup {
			libraries[r.Package] = append(libraries[r.Package], r)
		}
	}
	var found, gone, missed int
	for _, rows := range libraries {
		switch {
		case slices.ContainsFunc(rows, func(r *row) bool { return len(r.Found()) > 0 }):
			found++
			if !slices.ContainsFunc(rows, func(r *row) bool { return slices.ContainsFunc(r.Found(), bug.Current) }) {
				gone++
			}
		case slices.ContainsFunc(rows, func(r *row) bool { return slices.ContainsFunc(r.Missed(), bug.Counts) }):
			missed++
		}
	}
	text := fmt.Sprintf("The probes found a confirmed bug in %d of %d published lock libraries", found, len(libraries))
	if gone > 0 {
		text += fmt.Sprintf(" (%d since fixed)", gone)
	}
	if missed > 0 {
		text += fmt.Sprintf(", and missed a known one in %d more", missed)
	}
	return text + "."
}

// Method returns the paragraphs that say how to read the card.
func (*card) Method() []string {
	return []string{
		"Each library is used through a small adapter that calls only documented API and adds no protection; `adapters/libraries/README.md` has the rule. " +
			"An application needs no adapter, and is judged by its work. Each row is one run of `locksim probe`, and says what that covered and at which commit. " +
			"A pass is not a proof: a bug may need more calls or faults, or a feature that the adapter does not use.",
		"A bug is harm that a lock must prevent, such as two holders within a lease, or a lock that nobody can acquire after the fault has ended. " +
			"It is listed only if a script without Lockproof shows the same harm, and its control does not. " +
			"The headline counts each library once, and only for a bug that the probes found. " +
			"A bug that the probes missed was found in the library's source or issues, or by an earlier run; the libraries were not searched equally for those.",
		"Documented behavior is not counted, although the probes report it: the authors warn of it, or it takes a caller that goes on after the lock was reported lost. " +
			"A finding marked \"No script\" is not counted either; it may have a listed cause or a new one, or be false. " +
			"The probes group failures that seem to have one cause, so a group that belongs to a listed bug can hide another.",
		"A warning means that a brief fault cost a lease or blocked the lock, and nobody was misled. " +
			"A limitation is harm that follows from what the lock declares and what its API lacks, such as a paused holder that outlives its lease. It may mean two holders. " +
			"Not tested lists the faults and checks that the server or the adapter did not allow.",
		"A scheduler or queue is probed as an application, through a worker in `examples/tasks`. It is not counted among the libraries. " +
			"Its violations are tasks that are lost or repeated, and workers that stop taking tasks. " +
			"A repetition counts as documented if we found that the authors ask for tasks that are safe to repeat, even if they do not name its cause.",
		"A model is our own implementation of a published protocol, probed in the simulator. It is not counted among the libraries. " +
			"Its violations are counted by finding, so several may have one cause, and no script confirms them with the library.",
		"Acquire is the median time to acquire a free lock (`lockbench " + strings.Join(acquireArguments, " ") + "`). " +
			"Failover is the median time from a holder's crash until a waiting client has the lock (`lockbench " +
			strings.Join(failoverArguments, " ") + "`). Before 2027-01-05, one crash of a client with many locks gave many samples. " +
			"Both ask for a ttl of 2s. Clients and server share one machine with two cores, so compare acquire times only within a store and a language. " +
			"Even then, a factor of two or three says little, because the rows were timed on different processors. " +
			"Speed is no evidence of safety.",
	}
}

// Store returns the name of the row's server.
func (r *row) Store() string {
	names := map[string]string{
		"dynamodb": "DynamoDB Local", "kubernetes": "Kubernetes", "nats": "NATS", "postgres": "PostgreSQL",
		"redis": "Redis", "redis-quorum": "Redis", "zookeeper": "ZooKeeper", "consul": "Consul", "s3": "S3", "none": "files",
		simulator: "simulator",
	}
	if name, ok := names[r.Backend]; ok {
		return name
	}
	return r.Backend
}

// Kind returns the language of a library, or says that the row is for an application.
func (r *row) Kind() string { return cmp.Or(r.Language, "application") }

// Source says what the row's Adapter is.
func (r *row) Source() string {
	switch {
	case r.Model():
		return "Model"
	case r.Application:
		return "Command"
	}
	return "Adapter"
}

// Passed reports whether the probes decided in the lock's favor, and nothing else speaks against it.
func (r *row) Passed() bool {
	return r.Probe != nil && r.Probe.Verdict == "ok" && r.overlaps() == 0 && len(r.Bugs) == 0
}

// Shown returns the bugs that a script has shown, those that the probes found first.
func (r *row) Shown() []bug { return slices.Concat(r.Confirmed(), r.Missed()) }

func (r *row) overlaps() (n int) {
	for _, t := range []*timing{r.Acquire, r.Failover} {
		if t != nil {
			n += t.Overlaps
		}
	}
	return n
}

// An outcome is one line in the column "what goes wrong".
type outcome struct {
	// Label says what kind of line it is. It is empty for a bug that the probes have found.
	Label string
	Text  string
}

// Outcomes says in a few words what goes wrong. It is empty only if the lock has passed.
func (r *row) Outcomes() (all []outcome) {
	if r.Probe == nil {
		return []outcome{{"Not run", "the probes have no result"}}
	}
	for _, b := range r.Shown() {
		all = append(all, outcome{r.Label(b), b.Title})
	}
	for _, b := range r.Bugs {
		if r.Reproduced[b.Script] == "" {
			all = append(all, outcome{"Not reproduced", b.Title})
		}
	}
	all = append(all, firstOf("No script", r.WithoutScript())...)
	all = append(all, firstOf("In the model", r.InModel())...)
	if r.overlaps() > 0 {
		all = append(all, outcome{"In a benchmark", "two holders"})
	}
	if r.Probe.Verdict == "unknown" || len(all) == 0 && !r.Passed() {
		all = append(all, outcome{"Unknown", r.Probe.whyUnknown()})
	}
	return all
}

// whyUnknown says in a few words why a run is unknown. The row's details have locksim's whole message.
func (p *probeResult) whyUnknown() string {
	undecided := p.Statuses["unknown"] + p.Statuses["violation"]
	if undecided == 0 {
		return p.Message
	}
	return fmt.Sprintf("%d of %s did not pass, but no violation is confirmed", undecided, humanize.Counted(p.Planned, "probe"))
}

// firstOf returns a line with the title of the first finding, and the number of the others.
func firstOf(label string, findings []finding) []outcome {
	if len(findings) == 0 {
		return nil
	}
	text := findings[0].Title
	if others := len(findings) - 1; others > 0 {
		text += fmt.Sprintf(" (and %d more)", others)
	}
	return []outcome{{label, text}}
}

// Label returns the Label of the outcome for one of the bugs that r.Shown returns.
func (r *row) Label(b bug) string {
	switch {
	case b.Status == documented:
		return "Documented"
	case len(r.Violations(b)) == 0:
		return "Missed by the probes"
	}
	return ""
}

// ShownBy says which probe has shown a bug, in words that follow "Shown by". It returns "" if none has.
// A finding names only the probe of its simplest failure, which may be that of another bug.
func (r *row) ShownBy(b bug) string {
	violations := r.Violations(b)
	if len(violations) == 0 {
		return ""
	}
	for _, f := range violations {
		if b.shows(kindOf(f.ID)) {
			return "the probe `" + f.Probe + "`"
		}
	}
	for _, f := range violations {
		for _, id := range f.Also {
			if b.shows(kindOf(id)) && probeIn(id) != "" {
				return "the probe `" + probeIn(id) + "`, which was grouped with `" + f.Probe + "`"
			}
		}
	}
	return "a probe that was grouped with `" + violations[0].Probe + "`"
}

// Verdict returns the outcomes on one line.
func (r *row) Verdict() string {
	var parts []string
	for _, o := range r.Outcomes() {
		parts = append(parts, cmp.Or(o.Label, "Bug")+": "+o.Text)
	}
	return cmp.Or(strings.Join(parts, "; "), "no violation")
}

// ReportLabel returns the text of the link to b's report.
func (b bug) ReportLabel() string {
	if b.Withdrawn {
		return "Our report is withdrawn"
	}
	return "A report to file"
}

// Title returns the status as the start of a sentence.
func (s status) Title() string { return strings.ToUpper(string(s[:1])) + string(s[1:]) }

// Counts returns the number of probes, and how many had each status.
func (p *probeResult) Counts() string {
	var parts []string
	for _, s := range slices.Sorted(maps.Keys(p.Statuses)) {
		parts = append(parts, fmt.Sprint(p.Statuses[s], " ", strings.ReplaceAll(s, "-", " ")))
	}
	text := fmt.Sprintf("%s on %s: %s", humanize.Counted(p.Planned, "probe"), p.Server, strings.Join(parts, ", "))
	if p.TTL > 0 {
		text += ". The ttl was " + humanize.Duration(p.TTL)
	}
	return text
}

// P50 formats the median, or says that there is none.
func (t *timing) P50() string {
	if t == nil {
		return "not measured"
	}
	if t.Overloaded {
		return humanize.Duration(t.Median) + " (overloaded host)"
	}
	return humanize.Duration(t.Median)
}

// Details formats a timing in full.
func (t *timing) Details() string {
	if t == nil {
		return t.P50() + "."
	}
	text := fmt.Sprintf("median %s, slowest %s, of %d.", humanize.Duration(t.Median), humanize.Duration(t.Max), t.Samples)
	if t.Overlaps > 0 {
		text += fmt.Sprintf(" Two holders: %s.", humanize.Counted(t.Overlaps, "time"))
	}
	return strings.Join(append([]string{text}, t.Notes...), " ")
}
