package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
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
	p.scale = scale{from: p.ViewFrom, to: p.ViewTo, width: plotWidth}
	p.addLanes(r, t, foci)
	p.Ticks = p.scale.ticks()
	p.drawFaults(r)
	p.drawTrack(r, t, foci)
	for i := range foci {
		p.drawRegion(&foci[i])
	}
	p.hideLabels()
	p.Overview = p.overview(r, t, foci)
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
			return int(min(1, max(-1, r.History[at].At-from)))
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
			humanize.Count(int64(limit)), humanize.Count(int64(len(t.events))), where, formatTime(p.From, false), formatTime(p.To, false)))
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
	for _, f := range r.Scenario.Plan {
		p.hasStore = p.hasStore || f.Target == fault.Store
	}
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
	var clients []int
	for c := range busy {
		clients = append(clients, c)
	}
	slices.Sort(clients)
	if len(clients) <= maxLanes {
		return clients
	}
	p.Notes = append(p.Notes, fmt.Sprintf("%d of %s clients are shown: those involved, then the busiest.",
		maxLanes, humanize.Count(int64(len(clients)))))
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
		if a.Row != b.Row {
			if a.Row < b.Row {
				return -1
			}
			return 1
		}
		return int(min(1, max(-1, a.A-b.A)))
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
