package main

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/lockproof/lockproof/internal/humanize"
)

//go:embed page.md.tmpl
var pageTemplate string

// files returns the contents of the files that show the card, by their path in the repository.
func (c *card) files() (map[string][]byte, error) {
	functions := template.FuncMap{"script": scriptPath, "join": strings.Join}
	var page bytes.Buffer
	err := template.Must(template.New("page").Funcs(functions).Parse(pageTemplate)).Execute(&page, c)
	files := map[string][]byte{"results/scorecard.md": page.Bytes()}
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
	files, err := c.files()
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

// A group is the rows of one table.
type group struct {
	Title string
	Rows  []*row
}

// Listed returns the rows that the page shows: those with a current run, or with a bug that a script confirms.
func (c *card) Listed() []*row {
	return slices.DeleteFunc(slices.Clone(c.Rows), func(r *row) bool { return !r.Current() && len(r.Shown()) == 0 })
}

// Groups returns the tables.
func (c *card) Groups() (groups []group) {
	for _, r := range c.Listed() {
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
	return "Lock libraries"
}

// AcquireArguments returns the arguments with which lockbench times the acquires of each row.
func (*card) AcquireArguments() []string { return acquireArguments }

// FailoverArguments is like AcquireArguments, for the failovers.
func (*card) FailoverArguments() []string { return failoverArguments }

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
	return r.Current() && r.Probe.Verdict == "ok" && r.overlaps() == 0 && len(r.Bugs) == 0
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
	switch {
	case !r.Current() && len(all) == 0:
		all = append(all, outcome{"Outdated", "the checker has changed since the probes ran"})
	case r.Current() && (r.Probe.Verdict == "unknown" || len(all) == 0 && !r.Passed()):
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
	case b.Status == fixed:
		return "Fixed in a later release"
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

// Details formats a timing in full.
func (t *timing) Details() string {
	text := fmt.Sprintf("median %s, slowest %s, of %d, at commit %s.", humanize.Duration(t.Median), humanize.Duration(t.Max), t.Samples, t.Commit)
	if t.Overloaded {
		text += " The host was overloaded."
	}
	if t.Overlaps > 0 {
		text += fmt.Sprintf(" Two holders: %s.", humanize.Counted(t.Overlaps, "time"))
	}
	return strings.Join(append([]string{text}, t.Notes...), " ")
}
