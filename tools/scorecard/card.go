package main

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/executor/script"
	"github.com/lockproof/lockproof/internal/workload"
)

// rowsDir has a JSON file for each row, and a text file with the stories of its violations.
const rowsDir = "results/scorecard"

// A card is the whole scorecard.
type card struct {
	Rows []*row
}

// A row has the definition of a lock, and the result of each step that was run.
type row struct {
	ID       string `json:"id"`
	Title    string `json:"title"`
	Package  string `json:"package,omitempty"`
	Version  string `json:"version"`
	Language string `json:"language"`
	Backend  string `json:"backend"`
	Adapter  string `json:"adapter"`
	// Application reports that the row is for a whole program, which is judged by its work.
	Application bool `json:"application,omitempty"`
	// queue reports that the application is a scheduler or a queue.
	queue bool
	// Digest identifies what was tested: the packages, the ttl, and the source of an external adapter.
	Digest string `json:"digest"`
	Usage  string `json:"usage"`
	Docs   string `json:"docs,omitempty"`
	Bugs   []bug  `json:"bugs,omitempty"`

	Probe *probeResult `json:"probe,omitempty"`
	// Reproduced has what each script saw, by its name. A script that did not show its bug is absent.
	Reproduced map[string]string `json:"reproduced,omitempty"`
	Acquire    *timing           `json:"acquire,omitempty"`
	Failover   *timing           `json:"failover,omitempty"`

	// current is the digest of the lock as it is now.
	current string
}

// A stamp says when a step was run.
type stamp struct {
	Date   string `json:"date"`
	Commit string `json:"commit"`
}

// A probeResult has the fields of locksim probe --json that the scorecard keeps, and counts of the rest.
type probeResult struct {
	stamp
	// Outdated is set in the row's file by whoever changes the checker so that a new run may be judged differently.
	// The page then shows only the bugs that a script confirms. The findings still decide the order of the probes.
	Outdated  bool                 `json:"outdated,omitempty"`
	Library   string               `json:"library,omitempty"`
	Server    string               `json:"server"`
	Verdict   string               `json:"verdict"`
	Message   string               `json:"message"`
	TTL       time.Duration        `json:"ttl_ns"`
	Seconds   float64              `json:"wall_seconds"`
	Planned   int                  `json:"planned"`
	Covered   string               `json:"covered,omitempty"`
	Findings  []finding            `json:"findings"`
	NotTested []workload.NotTested `json:"not_tested,omitempty"`
	// Statuses is the number of probes with each status.
	Statuses map[string]int `json:"statuses"`
}

type finding struct {
	ID         string   `json:"id"`
	Also       []string `json:"also,omitempty"`
	Title      string   `json:"title"`
	Limitation bool     `json:"limitation"`
	Warning    bool     `json:"warning,omitempty"`
	// Unconfirmed reports that locksim could not confirm a violation, which a stall of the host may have caused.
	Unconfirmed bool     `json:"unconfirmed,omitempty"`
	Probe       string   `json:"probe"`
	Story       []string `json:"story,omitempty"`
}

// A timing is the result of a benchmark.
type timing struct {
	stamp
	Samples int64         `json:"samples"`
	Median  time.Duration `json:"p50_ns"`
	Max     time.Duration `json:"max_ns"`
	// Overlaps is how often two clients held a lock at once.
	Overlaps int `json:"overlaps,omitempty"`
	// Overloaded is set if the host stalled too much for the times to be trusted.
	Overloaded bool     `json:"overloaded,omitempty"`
	Notes      []string `json:"notes,omitempty"`
}

// load returns a card with a row for each lock. It keeps the results in rowsDir that
// are for the same release and backend, with the digest that they were measured with.
func load(root string, locks []lock) (*card, error) {
	c := &card{}
	for _, l := range locks {
		r := &row{
			ID: l.ID, Title: l.Title, Package: l.Library.Name, Version: l.Version.Number, Language: l.Library.Registry.language,
			Backend: l.Library.Backend, Adapter: l.adapterPath(), Application: l.Application != "", queue: l.Queue,
			Usage: l.Usage, Docs: l.Docs, Bugs: l.Bugs,
		}
		o, err := readRow(filepath.Join(root, rowsDir, l.ID+".json"))
		if err != nil {
			return nil, err
		}
		r.current, err = l.digest(root)
		if err != nil {
			return nil, err
		}
		if o.Package == r.Package && o.Version == r.Version && o.Backend == r.Backend {
			r.Digest, r.Probe, r.Reproduced, r.Acquire, r.Failover = o.Digest, o.Probe, o.Reproduced, o.Acquire, o.Failover
		}
		c.Rows = append(c.Rows, r)
	}
	return c, nil
}

// readRow returns the row in a file, or the zero row if there is no such file.
func readRow(file string) (r row, err error) {
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return r, fmt.Errorf("%s: %w", file, err)
	}
	return r, nil
}

// begin drops the results of a lock that has changed since it was measured, so that a row never mixes two adapters.
func (r *row) begin() {
	if r.Digest != r.current {
		r.Digest, r.Probe, r.Reproduced, r.Acquire, r.Failover = r.current, nil, nil, nil, nil
	}
}

// has reports whether the row has the whole result of a step.
func (r *row) has(step string) bool {
	switch step {
	case "probe":
		return r.Current()
	case "confirm":
		return len(r.Shown()) == len(r.Bugs)
	}
	return !r.Timed() || r.Acquire != nil && r.Failover != nil
}

func (l lock) digest(root string) (_ string, err error) {
	var adapter []byte
	if l.Subject == "" {
		adapter, err = os.ReadFile(filepath.Join(root, l.adapterPath()))
	}
	if l.Queue && err == nil {
		adapter, err = appendFiles(adapter, filepath.Join(root, filepath.Dir(queueScript), l.Application))
	}
	sum := sha256.Sum256(fmt.Appendln(adapter, l.Subject, l.Library.Name, l.Library.Requires,
		l.Library.Backend, l.Version, l.Version.Requires, l.TTL))
	return hex.EncodeToString(sum[:8]), err
}

// appendFiles appends the contents of the files in dir to data.
func appendFiles(data []byte, dir string) ([]byte, error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.Type().IsRegular() {
			text, failure := os.ReadFile(filepath.Join(dir, e.Name()))
			data, err = append(data, text...), errors.Join(err, failure)
		}
	}
	return data, err
}

// adapterPath returns the place of the lock's adapter in the repository.
func (l lock) adapterPath() string {
	switch {
	case l.Queue:
		return queueScript
	case l.Application != "":
		return applicationScript
	case l.Subject == "":
		return l.Library.adapterFile()
	case l.Subject == "reference":
		return "internal/subjects/reference"
	case l.Library.Backend == simulator:
		return "internal/subjects/models/" + l.Subject + ".go"
	}
	return "internal/servers/libraries"
}

func (c *card) row(id string) *row {
	if i := slices.IndexFunc(c.Rows, func(r *row) bool { return r.ID == id }); i >= 0 {
		return c.Rows[i]
	}
	return nil
}

func (r *row) findings(keep func(finding) bool) []finding {
	if r.Probe == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.Probe.Findings), func(f finding) bool { return !keep(f) })
}

// Current reports whether the row has a run of the probes that is not outdated.
func (r *row) Current() bool { return r.Probe != nil && !r.Probe.Outdated }

// Limitations returns the findings that are limitations.
func (r *row) Limitations() []finding {
	return r.findings(func(f finding) bool { return f.Limitation })
}

// Warnings returns the findings that are warnings.
func (r *row) Warnings() []finding {
	return r.findings(func(f finding) bool { return f.Warning })
}

// Unconfirmed returns the findings that locksim could not confirm. They do not count as violations.
func (r *row) Unconfirmed() []finding {
	return r.findings(func(f finding) bool { return f.Unconfirmed })
}

// Violations returns the violations that a bug caused.
func (r *row) Violations(b bug) []finding {
	return r.findings(func(f finding) bool { return f.violates() && slices.ContainsFunc(f.kinds(), b.shows) })
}

// Confirmed returns the bugs that both the probes and their script have shown.
func (r *row) Confirmed() []bug {
	return slices.DeleteFunc(slices.Clone(r.Bugs), func(b bug) bool { return r.Reproduced[b.Script] == "" || len(r.Violations(b)) == 0 })
}

// Missed returns the bugs that only their script has shown. Probes that were not run have missed nothing.
func (r *row) Missed() []bug {
	if r.Probe == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.Bugs), func(b bug) bool { return r.Reproduced[b.Script] == "" || len(r.Violations(b)) > 0 })
}

// Model reports whether the row is for a model of a library, and not for code that anybody uses.
func (r *row) Model() bool { return r.Backend == simulator }

// Timed reports whether the row has benchmarks. A model's times would be those of the simulator, and an
// application has no acquire to time.
func (r *row) Timed() bool { return !r.Model() && !r.Application }

// Stories returns the requests that led to each violation, as text. It is empty if there is none.
// Of an outdated run, it has only the violations that a script confirms.
func (r *row) Stories() string {
	var stories []string
	for _, f := range r.findings(finding.violates) {
		if r.Current() || r.confirms(f) {
			stories = append(stories, fmt.Sprintf("%s\nprobe %s\n\n%s\n", f.Title, f.Probe, strings.Join(f.Story, "\n")))
		}
	}
	return strings.Join(stories, "\n")
}

// InModel returns the violations of a model.
func (r *row) InModel() []finding {
	return r.findings(func(f finding) bool { return r.Current() && r.Model() && f.violates() })
}

// WithoutScript returns the violations of a current run that belong to no confirmed bug. Each may have a listed cause
// or a new one, or be false.
func (r *row) WithoutScript() []finding {
	return r.findings(func(f finding) bool { return r.Current() && !r.Model() && f.violates() && !r.confirms(f) })
}

// confirms reports whether f belongs to a confirmed bug. The probes fold the failures of one cause into one finding,
// which belongs to a bug if any of them does.
func (r *row) confirms(f finding) bool {
	return slices.ContainsFunc(r.Confirmed(), func(b bug) bool { return slices.ContainsFunc(f.kinds(), b.shows) })
}

// shows reports whether the script of b demonstrates a kind of violation.
func (b bug) shows(kind string) bool { return slices.Contains(b.Findings, kind) }

// kinds returns the kind of f, such as "release/late/two-holders", and of the findings folded into it.
func (f finding) kinds() (all []string) {
	for _, id := range append([]string{f.ID}, f.Also...) {
		all = append(all, kindOf(id))
	}
	return all
}

// kindOf returns the kind of the finding with the given ID.
func kindOf(id string) string {
	kind, _, _ := strings.Cut(id, ":")
	return kind
}

// probeIn returns the name of the probe that the ID of a finding contains, or "" if it contains none.
func probeIn(id string) string {
	parts := strings.Split(id, ":")
	if len(parts) > 1 && strings.Contains(parts[1], "/") {
		return parts[1]
	}
	if name, _, ok := strings.Cut(id, "/no-fault/"); ok && (script.Probe{Script: name}).Validate() == nil {
		return name
	}
	return ""
}

func (f finding) violates() bool { return !f.Limitation && !f.Warning && !f.Unconfirmed }
