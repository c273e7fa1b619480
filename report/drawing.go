package report

import (
	"slices"
	"strconv"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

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
		if drawn++; drawn > maxBands {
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
		info := fault.Describe(f.Kind)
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
			"all faults healed at "+formatTime(heal, false)+" s"))
	}
}

// faultLabel formats a fault's kind, amount and trigger.
func faultLabel(f fault.Fault) string {
	text := string(f.Kind)
	if amount := faultAmount(f); amount != "" && f.Amount != 0 {
		text += " " + amount
	}
	if aim := f.Selector.String(); aim != "" {
		text += " " + aim
	}
	return text
}

func faultAmount(f fault.Fault) string {
	switch fault.Describe(f.Kind).Unit {
	case fault.Nanoseconds:
		text := humanize.Duration(time.Duration(f.Amount))
		if f.Amount > 0 && fault.Describe(f.Kind).MinAmount < 0 {
			text = "+" + text
		}
		return text
	case fault.PartsPerMillion:
		text := strconv.FormatInt(f.Amount, 10) + " ppm"
		if f.Amount > 0 {
			text = "+" + text
		}
		return text
	case fault.PerMille:
		return humanize.Decimals(f.Amount, 10, 1) + "%"
	}
	return ""
}

func describeFault(f fault.Fault) string {
	text := targetName(f.Target) + ": " + faultLabel(f)
	if f.Duration > 0 {
		text += formatSpan(int64(f.Start), int64(f.End()))
	} else {
		text += " at " + formatTime(int64(f.Start), false) + " s"
	}
	if summary := fault.Describe(f.Kind).Summary; summary != "" {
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
	for i := range t.waits {
		w := &t.waits[i]
		at, shown := p.laneOf[w.client]
		if !shown || w.to < p.From || w.from > p.To {
			continue
		}
		y, h := p.Lanes[at].bar()
		p.Waits = append(p.Waits, p.box("wait "+waitClass(w), w.from, w.to, y+h/2-1, 3, 10, describeWait(w)))
	}
	for i := range t.holds {
		h := &t.holds[i]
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
	for _, m := range t.marks {
		p.drawMark(&r.History[m.event], m, witness[m.event])
	}
}

func waitClass(w *wait) string {
	switch {
	case w.crashed || w.end == history.Invoke:
		return "open"
	case w.end == history.Fail:
		return "refused"
	case w.end == history.Info:
		return "unclear"
	}
	return "granted"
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

func (p *timeline) drawMark(e *history.Event, m mark, witness bool) {
	at, shown := p.laneOf[m.client]
	if !shown || m.at < p.From || m.at > p.To {
		return
	}
	l := &p.Lanes[at]
	y, h := l.bar()
	kind, low := markKind(e)
	if kind == "" {
		return
	}
	place := y + h/2
	if low {
		place = l.Y + l.H - 4
	}
	if witness {
		kind += " witness"
	}
	p.Marks = append(p.Marks, marker{Kind: kind, A: m.at, X: p.scale.x(m.at), Y: place,
		Tip: formatTime(m.at, true) + " s: " + clientName(m.client) + " " + e.Text()})
}

// markKind returns the marker for an event, and whether it is drawn below the bar.
func markKind(e *history.Event) (kind string, low bool) {
	switch e.Op {
	case history.OpCrash:
		return "crash", false
	case history.OpExpire:
		return "expire", false
	case history.OpLost:
		return "lost", false
	case history.OpAcquire:
		if e.Phase == history.Fail {
			return "refused", false
		}
		return "unclear", false
	case history.OpRelease:
		return byPhase(e.Phase, "", "released", "failed", "unclear"), false
	case history.OpRenew:
		return byPhase(e.Phase, "", "renewed", "failed", "unclear"), true
	case history.OpRead, history.OpWrite:
		if e.Phase == history.Fail {
			return "rejected", true
		}
		return e.Op.String(), true
	}
	return "", false
}

// drawRegion outlines a violation on the lanes involved.
func (p *timeline) drawRegion(f *focus) {
	if f.to < p.From || f.from > p.To || len(p.Lanes) == 0 {
		return
	}
	class := "region"
	if f.informational {
		class += " informational"
	}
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
