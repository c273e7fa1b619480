package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// The dimensions of a timeline, in viewBox units.
const (
	timelineWidth = 1200
	gutterWidth   = 56
	axisHeight    = 22
	storeHeight   = 22
	plotWidth     = timelineWidth - gutterWidth
	maxLanes      = 30
	maxBands      = 1000
)

// timeline is the drawing of one lock's history.
type timeline struct {
	Index int
	Lock  string
	// Badge annotates the lock in the menu if it has a violation.
	Badge  string
	Height int
	Plot   int
	Gutter int
	Width  int
	Axis   int
	// From and To bound what is drawn; ViewFrom and ViewTo are the initial viewport.
	From, To, ViewFrom, ViewTo, End int64

	Lanes    []lane
	Ticks    []tick
	Bands    []box
	Waits    []box
	Holds    []box
	Regions  []box
	Labels   []label
	Marks    []marker
	Overview overview
	Notes    []string

	scale scale
	// laneOf maps a client to the index of its lane, if it has one.
	laneOf   map[int]int
	hasStore bool
}

type lane struct {
	Name  string
	Y, H  int
	TextY int
	Class string
}

// box is a rectangle for the interval from A to B.
type box struct {
	Class string
	A, B  int64
	X, W  string
	Y, H  int
	Tip   string
}

// label is text at the left end of the interval from A to B.
type label struct {
	Class string
	A, B  int64
	X     string
	Y     int
	// Text is shown if it fits, else Short, else nothing.
	Text, Short string
	Shown       string
	Row         string
	Hidden      bool
}

// marker is a symbol at an instant.
type marker struct {
	Kind string
	A    int64
	X    string
	Y    int
	Tip  string
}

// drawTimeline draws one track, with at most limit events.
func drawTimeline(index int, r *harness.Result, t *track, all []focus, end int64, limit int) *timeline {
	p := &timeline{Index: index, Lock: t.lock, Width: timelineWidth, Gutter: gutterWidth, Plot: plotWidth, Axis: axisHeight,
		End: max(end, 1)}
	var foci []focus
	for _, f := range all {
		if f.lock == t.lock || f.lock == "" {
			foci = append(foci, f)
		}
	}
	if len(foci) > 0 {
		p.Badge = strings.TrimPrefix(foci[0].name(), "the ")
	}
	p.chooseRange(r, t, foci, limit)
	p.scale = scale{from: p.ViewFrom, to: p.ViewTo}
	p.addLanes(r, t, foci)
	p.Ticks = p.scale.ticks()
	p.drawFaults(r)
	p.drawTrack(r, t, foci)
	for i := range foci {
		p.drawRegion(&foci[i])
	}
	p.hideLabels()
	p.Overview = p.overview(t, foci)
	return p
}

// chooseRange selects the time range to draw and the initial viewport.
func (p *timeline) chooseRange(r *harness.Result, t *track, foci []focus, limit int) {
	ttl := clampTime(int64(r.Params.TTL))
	p.To = p.End
	center := 0
	if len(foci) > 0 {
		p.ViewFrom, p.ViewTo = foci[0].window(ttl, p.End)
		center, _ = slices.BinarySearchFunc(t.events, foci[0].from, func(at int, from int64) int {
			return cmp.Compare(r.History[at].At, from)
		})
	} else {
		p.ViewTo = p.End
		if ttl > 0 && p.End > ttl*40 {
			p.ViewTo = ttl * 20
		}
	}
	if len(t.events) > limit {
		first := min(max(0, center-limit/2), len(t.events)-limit)
		p.From, p.To = clampTime(r.History[t.events[first]].At), clampTime(r.History[t.events[first+limit-1]].At)
		p.ViewFrom, p.ViewTo = max(p.From, p.ViewFrom), min(p.To, p.ViewTo)
		where := "the start of the run"
		if len(foci) > 0 {
			where = foci[0].name()
			if foci[0].informational {
				where = foci[0].property
			}
		}
		p.Notes = append(p.Notes, fmt.Sprintf(
			"%s of %s events are drawn, around %s, from %s s to %s s; history.jsonl has all.",
			humanize.Count(limit), humanize.Count(len(t.events)), where, formatTime(p.From), formatTime(p.To)))
	}
	if p.To <= p.From {
		p.To = p.From + 1
	}
	if p.ViewTo <= p.ViewFrom {
		p.ViewFrom, p.ViewTo = p.From, p.To
	}
}

// addLanes gives each client a lane. If there are too many, it prefers those involved in a
// violation, then the busiest.
func (p *timeline) addLanes(r *harness.Result, t *track, foci []focus) {
	clients := p.chosenClients(r, t, foci)
	height := 44
	switch {
	case len(clients) > 16:
		height = 30
	case len(clients) > 9:
		height = 36
	}
	y := axisHeight
	p.hasStore = slices.ContainsFunc(r.Scenario.Plan, func(f fault.Fault) bool { return f.Target == fault.Store })
	if p.hasStore {
		p.Lanes = append(p.Lanes, lane{Name: "store", Y: y, H: storeHeight, TextY: y + storeHeight/2 + 4, Class: "store"})
		y += storeHeight
	}
	p.laneOf = map[int]int{}
	for i, c := range clients {
		class := "even"
		if i%2 == 1 {
			class = "odd"
		}
		p.laneOf[c] = len(p.Lanes)
		p.Lanes = append(p.Lanes, lane{Name: clientName(c), Y: y, H: height, TextY: y + height/2 + 4, Class: class})
		y += height
	}
	p.Height = y + 4
}

func (p *timeline) chosenClients(r *harness.Result, t *track, foci []focus) []int {
	busy := map[int]int{}
	for i := range min(r.Scenario.Clients, 1<<10) {
		busy[i] = 0
	}
	for _, at := range t.events {
		if e := &r.History[at]; e.At >= p.From && e.At <= p.To {
			busy[e.Client]++
		}
	}
	for _, f := range foci {
		for _, c := range f.clients {
			busy[c] += 1 << 40
		}
	}
	clients := slices.Sorted(maps.Keys(busy))
	if len(clients) <= maxLanes {
		return clients
	}
	p.Notes = append(p.Notes, fmt.Sprintf("%d of %s clients are shown: those involved, then the busiest.",
		maxLanes, humanize.Count(len(clients))))
	slices.SortStableFunc(clients, func(a, b int) int { return busy[b] - busy[a] })
	clients = clients[:maxLanes]
	slices.Sort(clients)
	return clients
}

// box returns the rectangle for the interval from a to b. minWidth is in tenths of a pixel.
func (p *timeline) box(class string, a, b int64, y, h int, minWidth int64, tip string) box {
	return box{Class: class, A: a, B: b, X: p.scale.x(a), W: p.scale.w(a, b, minWidth), Y: y, H: h, Tip: tip}
}

// labelWidth returns an upper estimate of the width of text, in tenths of a pixel.
func labelWidth(text string) int64 { return int64(len([]rune(text)))*62 + 80 }

// hideLabels hides labels that do not fit or would overlap. report.js does the same after each zoom.
func (p *timeline) hideLabels() {
	slices.SortStableFunc(p.Labels, func(a, b label) int {
		return cmp.Or(cmp.Compare(a.Row, b.Row), cmp.Compare(a.A, b.A))
	})
	row, free := "", int64(0)
	for i := range p.Labels {
		l := &p.Labels[i]
		if l.Row != row {
			row, free = l.Row, -1
		}
		left := max(0, p.scale.tenths(l.A))
		right := min(plotWidth*10, p.scale.tenths(l.B))
		l.X, l.Shown, l.Hidden = tenthsText(left+30), l.Text, true
		for _, words := range []string{l.Text, l.Short} {
			need := labelWidth(words)
			tight := l.Class == "on-hold" && right-left < need
			if words == "" || right <= 0 || left+need > plotWidth*10 || left < free || tight {
				continue
			}
			l.Shown, l.Hidden = words, false
			free = left + need
			break
		}
	}
}

func rowName(kind string, y int) string { return kind + strconv.Itoa(y) }

// bar returns the vertical extent of the lane's bars. From top to bottom, a lane has:
//
//	fault labels
//	|=== hold ===|   or   --- wait ---
//	renewals, accesses
func (l *lane) bar() (y, h int) {
	top, bottom := 13, 11
	if l.H < 40 {
		top, bottom = 10, 8
	}
	return l.Y + top, l.H - top - bottom
}

// drawFaults shades each fault's lane for its duration. A store fault shades all lanes.
func (p *timeline) drawFaults(r *harness.Result) {
	drawn := 0
	for _, f := range r.Faults() {
		from, to := int64(f.Start), int64(f.End())
		if to < p.From || from > p.To {
			continue
		}
		drawn++
		if drawn > maxBands {
			p.Notes = append(p.Notes, "Only the first "+humanize.Count(maxBands)+" faults are drawn.")
			break
		}
		at, shown := p.laneOf[f.Target]
		if f.Target == fault.Store {
			at, shown = 0, true
		}
		if !shown {
			continue
		}
		l := &p.Lanes[at]
		info := fault.Describe(f.Effect)
		tip := describeFault(f)
		class := "fault " + string(info.Group)
		p.Bands = append(p.Bands, p.box(class, from, to, l.Y, l.H, 20, tip))
		if f.Target == fault.Store && len(p.Lanes) > 1 {
			last := &p.Lanes[len(p.Lanes)-1]
			p.Bands = append(p.Bands, p.box(class+" wide", from, to, l.Y+l.H, last.Y+last.H-l.Y-l.H, 20, tip))
		}
		y := l.Y + 9
		if f.Target == fault.Store {
			y = l.TextY
		}
		p.Labels = append(p.Labels, label{Class: "on-fault " + string(info.Group), A: from, B: max(to, from+1), Y: y,
			Text: faultLabel(f), Row: rowName("f", l.Y)})
	}
	if heal := int64(r.Params.HealAt); heal > 0 && len(r.Scenario.Plan) > 0 && heal >= p.From && heal <= p.To {
		p.Bands = append(p.Bands, p.box("heal", heal, heal, axisHeight, p.Height-axisHeight, 10,
			"all faults healed at "+formatTime(heal)+" s"))
	}
}

// faultLabel formats a fault's kind, amount and trigger.
func faultLabel(f fault.Fault) string {
	text := string(f.Effect)
	switch info := fault.Describe(f.Effect); {
	case f.Amount == 0:
	case info.Unit == fault.Nanoseconds && f.Amount > 0 && info.MinAmount < 0:
		text += " +" + humanize.Duration(time.Duration(f.Amount))
	case info.Unit == fault.Nanoseconds:
		text += " " + humanize.Duration(time.Duration(f.Amount))
	case info.Unit == fault.PartsPerMillion:
		text += fmt.Sprintf(" %+d ppm", f.Amount)
	case info.Unit == fault.PerMille:
		text += " " + humanize.Decimals(f.Amount, 10) + "%"
	}
	f.Start, f.Duration, f.Amount = 0, 0, 0
	trigger := strings.Fields(f.String())[2:]
	return strings.Join(append([]string{text}, trigger...), " ")
}

func describeFault(f fault.Fault) string {
	text := targetName(f.Target) + ": " + faultLabel(f)
	if f.Duration > 0 {
		text += formatSpan(int64(f.Start), int64(f.End()))
	} else {
		text += " at " + formatTime(f.Start) + " s"
	}
	if summary := fault.Describe(f.Effect).Summary; summary != "" {
		text += "; " + summary
	}
	return text
}

// drawTrack draws holds, waits and marks.
func (p *timeline) drawTrack(r *harness.Result, t *track, foci []focus) {
	witness := map[int]bool{}
	for i := range foci {
		if !foci[i].informational {
			for _, at := range foci[i].events {
				witness[at] = true
			}
		}
	}
	for _, w := range t.waits {
		at, shown := p.laneOf[w.client]
		if !shown || w.to < p.From || w.from > p.To {
			continue
		}
		y, h := p.Lanes[at].bar()
		class, tip := describeWait(w)
		p.Waits = append(p.Waits, p.box("wait "+class, w.from, w.to, y+h/2-1, 3, 10, tip))
	}
	for _, h := range t.holds {
		at, shown := p.laneOf[h.client]
		if !shown || h.to < p.From || h.from > p.To {
			continue
		}
		y, height := p.Lanes[at].bar()
		class := "hold " + h.mode.String()
		if witness[h.okAt] {
			class += " witness"
		}
		p.Holds = append(p.Holds, p.box(class, h.from, h.to, y, height, 15, describeHold(h)))
		p.Labels = append(p.Labels, label{Class: "on-hold", A: h.from, B: h.to, Y: y + height/2 + 4,
			Text: holdLabel(h), Short: holdNumber(h), Row: rowName("h", y)})
	}
	for _, i := range t.marks {
		p.drawMark(&r.History[i], witness[i])
	}
}

func holdLabel(h *hold) string {
	if h.token != 0 {
		return "token " + holdNumber(h)
	}
	return "grant " + holdNumber(h)
}

func holdNumber(h *hold) string {
	if h.token != 0 {
		return strconv.FormatUint(h.token, 10)
	}
	return strconv.FormatInt(h.grant, 10)
}

func (p *timeline) drawMark(e *history.Event, witness bool) {
	kind, low := markKind(e)
	when := clampTime(e.At)
	at, shown := p.laneOf[e.Client]
	if kind == "" || !shown || when < p.From || when > p.To {
		return
	}
	l := &p.Lanes[at]
	y, h := l.bar()
	place := y + h/2
	if low {
		place = l.Y + l.H - 4
	}
	if witness {
		kind += " witness"
	}
	p.Marks = append(p.Marks, marker{Kind: kind, A: when, X: p.scale.x(when), Y: place,
		Tip: formatSeconds(when, 6) + " s: " + clientName(e.Client) + " " + e.Text()})
}

// markKind returns the marker for an event, and whether it is drawn below the bar.
func markKind(e *history.Event) (kind string, low bool) {
	switch e.Op {
	case history.OpCrash, history.OpExpire, history.OpLost:
		return e.Op.String(), false
	case history.OpAcquire:
		return byOutcome(e.Phase, "", "refused"), false // a grant is drawn as a hold
	case history.OpRelease:
		return byOutcome(e.Phase, "released", "failed"), false
	case history.OpRenew:
		return byOutcome(e.Phase, "renewed", "failed"), true
	case history.OpRead, history.OpWrite:
		if e.Phase == history.Fail {
			return "rejected", true
		}
		return e.Op.String(), true
	}
	return "", false
}

// byOutcome returns the marker for the return of a call.
func byOutcome(p history.Phase, ok, fail string) string {
	switch p {
	case history.OK:
		return ok
	case history.Fail:
		return fail
	}
	return "unclear"
}

// drawRegion outlines a violation on the lanes involved.
func (p *timeline) drawRegion(f *focus) {
	if f.to < p.From || f.from > p.To || len(p.Lanes) == 0 {
		return
	}
	class := f.class()
	tip := f.label + formatSpan(f.from, f.to)
	last := &p.Lanes[len(p.Lanes)-1]
	p.Regions = append(p.Regions, p.box(class+" veil", f.from, f.to, axisHeight, last.Y+last.H-axisHeight, 30, tip))
	for c, at := range p.laneOf {
		if len(f.clients) > 0 && !slices.Contains(f.clients, c) {
			continue
		}
		l := &p.Lanes[at]
		y, h := l.bar()
		p.Regions = append(p.Regions, p.box(class+" outline", f.from, f.to, y-3, h+6, 60, tip))
	}
	slices.SortStableFunc(p.Regions, func(a, b box) int { return a.Y - b.Y })
}

// overview is the strip above a timeline that shows the holds and violations of the whole run.
type overview struct {
	Height  int
	Boxes   []box
	Windows []box // the range that the timeline covers; empty for the whole run
}

// overview draws the holds of the whole run. Holds that share a pixel are merged, so the
// size does not depend on the length of the run.
func (p *timeline) overview(t *track, foci []focus) overview {
	s := scale{from: 0, to: p.End}
	rows := max(1, len(p.laneOf))
	row := min(6, max(2, 90/rows))
	o := overview{Height: rows*row + 6}
	first := 0
	if p.hasStore {
		first = 1
	}
	last := make([]int, rows) // 1 + the index of each row's last box
	byStart := func(a, b *hold) int { return cmp.Compare(a.from, b.from) }
	for _, h := range slices.SortedStableFunc(slices.Values(t.holds), byStart) {
		at, shown := p.laneOf[h.client]
		if !shown {
			continue
		}
		at -= first
		if k := last[at]; k > 0 && s.tenths(h.from) <= s.tenths(o.Boxes[k-1].B)+10 {
			o.Boxes[k-1].B = max(o.Boxes[k-1].B, h.to)
			continue
		}
		o.Boxes = append(o.Boxes, box{Class: "hold", A: h.from, B: h.to, Y: 3 + at*row, H: row - 1})
		last[at] = len(o.Boxes)
	}
	for i := range foci {
		o.Boxes = append(o.Boxes, box{Class: foci[i].class(), A: foci[i].from, B: foci[i].to, Y: 0, H: o.Height})
	}
	for i := range o.Boxes {
		b := &o.Boxes[i]
		b.X, b.W = s.x(b.A), s.w(b.A, b.B, 12)
	}
	if p.From > 0 || p.To < p.End {
		o.Windows = append(o.Windows, box{A: p.From, B: p.To, X: s.x(p.From), W: s.w(p.From, p.To, 10), H: o.Height})
	}
	return o
}

// describeUntil describes until when an in-doubt operation may take effect.
func describeUntil(until int64) string {
	switch {
	case until < 0:
		return "; it was never applied"
	case until == 0:
		return "; it may yet be applied"
	}
	return "; it may be applied until " + formatTime(until) + " s"
}

// describeHold returns the tooltip of a hold.
func describeHold(h *hold) string {
	text := clientName(h.client) + " holds grant " + strconv.FormatInt(h.grant, 10)
	if h.token != 0 {
		text += ", token " + strconv.FormatUint(h.token, 10)
	}
	if h.mode == history.Shared {
		text += ", shared"
	}
	text += formatSpan(h.from, h.to)
	switch h.ended {
	case history.OpRelease:
		return text + ", until it releases it"
	case history.OpExpire:
		return text + ", until its lease expires by its own clock"
	case history.OpLost:
		return text + ", until it is notified of the loss"
	case history.OpCrash:
		return text + ", until it crashes"
	}
	return text + ", to the end of the run"
}

// describeWait returns the CSS class and the tooltip of a wait.
func describeWait(w *wait) (class, tip string) {
	text := clientName(w.client) + " waits for the lock"
	if w.mode == history.Shared {
		text += ", shared"
	}
	text += formatSpan(w.from, w.to)
	switch {
	case w.crashed:
		return "open", text + ", until it crashes"
	case w.end == history.OK:
		return "granted", text + ", and gets it"
	case w.end == history.Fail && w.holder > 0:
		return "refused", text + ", and is refused: " + clientName(w.holder-1) + " holds it"
	case w.end == history.Fail:
		return "refused", text + ", and does not get it"
	case w.end == history.Info:
		return "unclear", text + ", with an unknown outcome" + describeUntil(w.until)
	}
	return "open", text + ", to the end of the run"
}

func formatSpan(from, to int64) string {
	return fmt.Sprintf(" from %s s to %s s (%s)", formatTime(from), formatTime(to),
		humanize.Duration(time.Duration(to-from)))
}
