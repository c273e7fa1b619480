package report

import (
	"bytes"
	"cmp"
	"embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// The parts of the pages. The styles and the script are not escaped, and contain no run data.
var (
	//go:embed assets/*.tmpl
	templates embed.FS
	//go:embed assets/report.css
	reportCSS template.CSS
	//go:embed assets/probe.css
	probeCSS template.CSS
	//go:embed assets/report.js
	reportJS template.JS
)

// HTMLOptions holds the page contents that are not part of the result.
type HTMLOptions struct {
	// Replay is the command that repeats the run. If it is empty and the run is seeded,
	// ReplayLine is used.
	Replay string
	// Visualization is the relative URL of porcupine's visualization, or "".
	Visualization string
}

// Limits on the size of a page: the events drawn of the first lock and of each
// other lock, and the number of locks drawn.
const (
	maxEvents      = 6000
	maxOtherEvents = 1500
	maxTimelines   = 8
)

// page is the data of report.html.tmpl.
type page struct {
	Title, Subject, Backend string
	Verdict, Class          string
	Headline                string
	Warnings                []string
	Facts                   []fact
	Replay                  string
	Properties              []propertyGroup
	HasViolation            bool   // ignoring informational properties
	Focus                   string // label of the initial focus; "" for the whole run
	Notes                   []string
	Timelines               []*timeline
	Legend                  []legendItem
	RowsTitle               string
	RowsOmitted             int
	Rows                    []eventRow
	Coverage                []fact
	Latency                 []quantileRow
	Faults                  []string
	Visualization           string
	Scenario                string
	CSS                     template.CSS
	JS                      template.JS
}

type fact struct{ Name, Value string }

type propertyGroup struct {
	Class string
	Rows  []propertyRow
}

type propertyRow struct {
	Name, Verdict, Class, Detail string
	Informational, Jump          bool
	Timeline                     int
	A, B                         int64
}

type legendItem struct{ Class, Mark, Text string }

type quantileRow struct {
	Name   string
	Values []string
}

// HTML writes the report of one run as a single self-contained page.
func HTML(w io.Writer, r *harness.Result, o HTMLOptions) error {
	if isProbe(r) {
		p := Section{Result: r}.view().probes
		p.replay, p.visualization = o.Replay, o.Visualization
		return p.html(w)
	}
	return execute(w, "report.html.tmpl", newPage(r, o))
}

// execute renders a template. It writes nothing if the template fails.
func execute(w io.Writer, name string, page any) error {
	t, err := template.ParseFS(templates, "assets/"+name)
	if err != nil {
		return fmt.Errorf("report template: %w", err)
	}
	var b bytes.Buffer
	if err := t.Execute(&b, page); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	_, err = w.Write(b.Bytes())
	return err
}

func newPage(r *harness.Result, o HTMLOptions) *page {
	tracks, end := tracksOf(r.Params, r.History)
	foci, latencies := fociOf(r), search.LatenciesOf(&r.Coverage)
	p := &page{
		Subject: cmp.Or(r.Scenario.Subject, "recorded history"), Backend: worldName(r.Scenario.Backend),
		Verdict: r.Verdict.Verdict.String(), Class: statusClass(r.Verdict.Verdict),
		Headline: resultHeadline(r).String(), Warnings: resultWarnings(r), Facts: headerFacts(r),
		Replay: o.Replay, Visualization: o.Visualization, CSS: reportCSS, JS: reportJS,
		Coverage: coverageFacts(&r.Coverage), Latency: latencyRows(&latencies, r.Params.TTL),
	}
	if len(foci) > 0 {
		p.HasViolation, p.Focus = !foci[0].informational, foci[0].name()
		p.addEventTable(r, tracks, &foci[0])
	}
	if p.Replay == "" && r.Seeded {
		p.Replay = ReplayLine(r.Scenario)
	}
	p.Title = p.Verdict + ": " + p.Subject
	if p.Backend != "" {
		p.Title += fmt.Sprintf(" on %s, %s", p.Backend, r.Scenario.Label())
	}
	p.Timelines = p.drawTimelines(r, tracks, foci, end)
	p.Properties = p.propertyGroups(r, foci)
	p.Legend = legend(r, p.Timelines)
	for _, f := range r.Scenario.Plan {
		p.Faults = append(p.Faults, describeFault(f))
	}
	if p.Backend == "" {
		return p // a bare history has no scenario
	}
	if text, err := r.Scenario.Encode(); err == nil {
		p.Scenario = string(text)
	} else {
		p.Scenario = err.Error()
	}
	return p
}

// drawTimelines draws the locks with a violation first, then the others in history order.
func (p *page) drawTimelines(r *harness.Result, tracks []*track, foci []focus, end int64) []*timeline {
	var order []*track
	for _, f := range foci {
		if i := slices.IndexFunc(tracks, func(t *track) bool { return t.lock == f.lock }); i >= 0 {
			order = appendNew(order, tracks[i])
		}
	}
	for _, t := range tracks {
		if len(order) < maxTimelines {
			order = appendNew(order, t)
		}
	}
	if left := len(tracks) - len(order); left > 0 {
		p.Notes = append(p.Notes, fmt.Sprintf("%s of %d are not drawn; history.jsonl has them.",
			humanize.Counted(left, "lock"), len(tracks)))
	}
	var all []*timeline
	limit := maxEvents
	for i, t := range order {
		all = append(all, drawTimeline(i, r, t, foci, end, limit))
		limit = maxOtherEvents
	}
	return all
}

func (p *page) propertyGroups(r *harness.Result, foci []focus) []propertyGroup {
	var all []propertyGroup
	for _, g := range byClass(r.Verdict.Properties) {
		group := propertyGroup{Class: string(g.class)}
		for _, property := range g.properties {
			group.Rows = append(group.Rows, p.propertyRow(property, foci, int64(r.Params.TTL)))
		}
		all = append(all, group)
	}
	return all
}

func (p *page) propertyRow(property verdict.Property, foci []focus, ttl int64) propertyRow {
	row := propertyRow{Name: property.Name, Verdict: property.Verdict.String(), Class: statusClass(property.Verdict),
		Detail: property.Detail, Informational: property.Informational}
	if property.Informational && property.Verdict == verdict.Violation {
		row.Class = "noted" // not shown as an error
	}
	for i := range foci {
		if foci[i].property != property.Name {
			continue
		}
		for _, tl := range p.Timelines {
			if tl.Lock == foci[i].lock {
				row.Jump, row.Timeline = true, tl.Index
				row.A, row.B = foci[i].window(ttl, tl.End)
			}
		}
	}
	return row
}

func headerFacts(r *harness.Result) []fact {
	s := &r.Scenario
	var facts []fact
	if s.Backend != "" {
		facts = append(facts, fact{"seed", strings.TrimPrefix(s.Label(), "seed ")})
	}
	if r.Server != "" && s.Backend != scenario.BackendSim {
		facts = append(facts, fact{"server", r.Server})
	}
	if s.Clients > 0 {
		facts = append(facts, fact{"clients", strconv.Itoa(s.Clients)}, fact{"locks", strconv.Itoa(s.Locks)})
	}
	if r.Params.TTL > 0 {
		facts = append(facts, fact{"ttl", leaseSetting(s, r.Params.TTL, func(l scenario.LeaseSettings) scenario.Duration { return l.TTL })})
	}
	if s.RenewEvery > 0 {
		facts = append(facts, fact{"renewed every", leaseSetting(s, s.RenewEvery.D(), func(l scenario.LeaseSettings) scenario.Duration { return l.RenewEvery })})
	}
	if s.MaxClockDriftPPM > 0 {
		facts = append(facts, fact{"clock drift allowed", humanize.Count(s.MaxClockDriftPPM) + " ppm"})
	}
	facts = append(facts, fact{"events", humanize.Count(len(r.History))})
	if s.Backend != "" {
		facts = append(facts, fact{"faults", strconv.Itoa(len(s.Plan))})
	}
	if r.TraceHash != 0 {
		facts = append(facts, fact{"trace hash", hexHash(r.TraceHash)})
	}
	return facts
}

func legend(r *harness.Result, timelines []*timeline) []legendItem {
	items := []legendItem{{Class: "hold", Text: "believes it holds the lock"}}
	seen := map[string]bool{}
	for _, p := range timelines {
		for _, b := range slices.Concat(p.Holds, p.Waits) {
			for word := range strings.FieldsSeq(b.Class) {
				seen[word] = true
			}
		}
		seen["open"] = seen["open"] || seen["unclear"]
		for _, m := range p.Marks {
			seen["m-"+m.Symbol()] = true
		}
		for _, b := range p.Regions {
			seen["noted"] = seen["noted"] || strings.Contains(b.Class, "informational")
			seen["region"] = seen["region"] || !strings.Contains(b.Class, "informational")
		}
		for _, b := range p.Bands {
			seen["heal"] = seen["heal"] || b.Class == "heal"
		}
	}
	for _, f := range r.Scenario.Plan {
		seen["g-"+string(fault.Describe(f.Effect).Group)] = true
	}
	add := func(key string, item legendItem) {
		if seen[key] {
			items = append(items, item)
		}
	}
	add("shared", legendItem{Class: "shared", Text: "believes it holds it in shared mode"})
	add("witness", legendItem{Class: "witness", Text: "part of the violation"})
	items = append(items, legendItem{Class: "wait", Text: "waits for the lock"})
	add("open", legendItem{Class: "open", Text: "waits, unknown outcome"})
	add("region", legendItem{Class: "region", Text: "where a property was violated"})
	add("noted", legendItem{Class: "noted", Text: "informational violation"})
	for _, m := range []struct{ mark, text string }{
		{"expire", "lease expired by its own clock"}, {"lost", "notified of a lost lease"}, {"released", "released"},
		{"crash", "crash"}, {"refused", "not granted"}, {"failed", "renewal or release failed"},
		{"unclear", "unknown outcome"}, {"renewed", "renewed"}, {"read", "read of the resource"},
		{"write", "write"}, {"rejected", "rejected because of its token"},
	} {
		add("m-"+m.mark, legendItem{Mark: m.mark, Text: m.text})
	}
	for _, g := range fault.Groups() {
		add("g-"+string(g), legendItem{Class: string(g), Text: string(g) + " fault"})
	}
	add("heal", legendItem{Class: "heal", Text: "faults healed"})
	return items
}

// Symbol returns the marker's shape, without modifiers.
func (s marker) Symbol() string {
	name, _, _ := strings.Cut(s.Kind, " ")
	return name
}

func statusClass(s verdict.Status) string {
	if s == verdict.NotApplicable {
		return "na"
	}
	return s.String()
}

// leaseSetting formats the range of a setting if each client has its own, and common otherwise.
func leaseSetting(s *scenario.Scenario, common time.Duration, of func(scenario.LeaseSettings) scenario.Duration) string {
	if len(s.Leases) == 0 {
		return humanize.Duration(common)
	}
	shortest, longest := of(s.Leases[0]), of(s.Leases[0])
	for _, l := range s.Leases {
		shortest, longest = min(shortest, of(l)), max(longest, of(l))
	}
	return humanize.Duration(shortest.D()) + " to " + humanize.Duration(longest.D()) + ", by client"
}
