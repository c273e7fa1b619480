package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/report/story"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// Limits on the locks and the clients that are drawn.
const maxTimelines, maxLanes = 8, 30

// A timeline shows the history of one lock, with a lane for each client. It has only times: the page's style turns
// them into positions.
type timeline struct {
	// If Task is set, other tasks are left out.
	Lock, Task string
	Lanes      []lane
	Notes      []string
	// Drawn is the time that the lanes cover, View the part that is shown at first, and Symptom that of the finding.
	Drawn, View interval
	Symptom     *interval
}

type lane struct {
	Name   string
	Shapes []shape
}

// A shape is a bar, or a mark at an instant.
type shape struct {
	interval
	Class, Label, Tip string
}

type interval struct{ From, To time.Duration }

// Ticks divides the interval into five equal parts, and returns their beginnings. They have as many digits as
// report.js gives them after a zoom.
func (i interval) Ticks() (ticks [5]string) {
	digits := 3
	if i.To-i.From < 50*time.Millisecond {
		digits = 6
	}
	for n := range ticks {
		at := i.From + (i.To-i.From)/time.Duration(len(ticks))*time.Duration(n)
		ticks[n] = fmt.Sprintf("%.*fs", digits, at.Seconds())
	}
	return ticks
}

// timelinesOf draws the lock of a finding, or else the first few locks of its run, with at most limit events.
func timelinesOf(f finding.Finding, limit int) (all []*timeline) {
	locks := map[string]bool{f.Symptom.Lock: true}
	for i := range f.Run.History {
		if e := &f.Run.History[i]; f.Symptom.Lock == "" && e.Op == history.OpAcquire {
			locks[e.Lock] = true
			delete(locks, "")
		}
	}
	spans, n := story.Spans(&f.Run.Params, f.Run.History), min(len(locks), maxTimelines)
	for _, lock := range slices.Sorted(maps.Keys(locks))[:n] {
		t := &timeline{Lock: lock, Task: f.Symptom.Task}
		t.draw(f, spans, t.frame(f, limit/n))
		all = append(all, t)
	}
	if n < len(locks) {
		all[0].Notes = append(all[0].Notes, fmt.Sprintf("%d of %d locks are drawn.", n, len(locks)))
	}
	return all
}

func (t *timeline) has(e *history.Event) bool {
	if e.Task != "" && t.Task != "" {
		return e.Task == t.Task
	}
	return e.Lock == "" || t.Lock == "" || e.Lock == t.Lock
}

// frame sets the intervals of t, and returns the events to mark: at most limit, around the symptom.
func (t *timeline) frame(f finding.Finding, limit int) (events []*history.Event) {
	r, center := f.Run, 0
	for i := range r.History {
		if e := &r.History[i]; t.has(e) && markOf(e) != "" {
			events = append(events, e)
			if e.Time() < f.Symptom.At {
				center++
			}
		}
	}
	t.Drawn.To = max(1, story.End(&r.Params, r.History))
	if total := len(events); total > limit {
		events = events[min(max(0, center-limit/2), total-limit):][:limit]
		t.Drawn = interval{events[0].Time(), events[limit-1].Time()}
		t.Notes = append(t.Notes, fmt.Sprintf("Only %s to %s is drawn; %s has all.", story.Time(t.Drawn.From), story.Time(t.Drawn.To), HistoryFile))
	}
	ttl := cmp.Or(r.Params.TTL, t.Drawn.To)
	from, to := time.Duration(0), cmp.Or(f.Symptom.At, 20*ttl)
	if f.Symptom.Kind != "" {
		from, to = f.Interval()
		t.Symptom = &interval{f.Symptom.At, min(to, f.Symptom.At+f.Symptom.Size)}
		if f.Symptom.Kind == verdict.LateWork { // which is found at its last unit
			t.Symptom = &interval{f.Symptom.At - f.Symptom.Size, f.Symptom.At}
		}
	}
	margin := cmp.Or((to-from)/3, ttl)
	t.View = interval{max(t.Drawn.From, from-margin), min(t.Drawn.To, to+margin)}
	if t.View.To <= t.View.From {
		t.View = t.Drawn
	}
	return events
}

// draw adds the lanes. If there are too many, it prefers those of the finding's clients.
func (t *timeline) draw(f finding.Finding, spans []*story.Span, marks []*history.Event) {
	shapes, cited := map[int][]shape{}, map[*history.Event]bool{}
	for _, i := range f.Cited() {
		cited[&f.Run.History[i]] = true
	}
	for _, s := range spans {
		visible := t.has(s.First) && s.To >= t.Drawn.From && s.From <= t.Drawn.To
		if visible && (s.Kind != story.Call || s.First.Op == history.OpAcquire) {
			shapes[s.Client] = append(shapes[s.Client], barOf(s, cited[s.First]))
		}
	}
	for _, e := range marks {
		at, client := e.Time(), story.ClientOf(e)
		tip := story.Time(at) + " " + clean(story.Describe(e))
		shapes[client] = append(shapes[client], shape{interval{at, at}, "mark " + markOf(e) + when(cited[e], " cited"), "", tip})
	}
	involved := f.Clients()
	others := maxLanes - len(involved)
	for _, client := range slices.Sorted(maps.Keys(shapes)) {
		if !slices.Contains(involved, client) {
			others--
			if others < 0 {
				continue
			}
		}
		t.Lanes = append(t.Lanes, lane{story.Name(client), shapes[client]})
	}
	if len(t.Lanes) < len(shapes) {
		t.Notes = append(t.Notes, fmt.Sprintf("%d of %s clients are shown.", len(t.Lanes), humanize.Count(len(shapes))))
	}
}

func barOf(s *story.Span, cited bool) shape {
	e := s.First
	bar := shape{interval: interval{s.From, s.To}, Class: string(s.Kind) + when(e.Mode == history.Shared, " shared") + when(cited, " cited")}
	bar.Tip = story.Time(s.From) + " " + clean(story.Describe(e))
	if s.Last != nil {
		bar.Tip += "; " + story.Time(s.To) + " " + clean(story.Describe(s.Last))
	}
	switch s.Kind {
	case story.Fault:
		bar.Label = string(e.Fault.Effect)
	case story.Work:
		bar.Label = clean(e.Task)
	case story.Hold:
		bar.Label = fmt.Sprint("grant ", e.Grant) + when(e.Token != 0, fmt.Sprint(", token ", e.Token))
	}
	return bar
}

// markOf returns the CSS class of the mark for an event, or "" if it has none.
func markOf(e *history.Event) string {
	switch e.Op {
	case history.OpCrash, history.OpExpire, history.OpLost:
		return e.Op.String()
	case history.OpRequest, history.OpSubmit:
		return "done"
	case history.OpTask:
		return cmp.Or(when(e.Phase == history.Fail || e.Phase == history.Info, "failed"), "done")
	case history.OpAcquire, history.OpRenew, history.OpRelease, history.OpRead, history.OpWrite:
		return map[history.Phase]string{history.OK: "done", history.Fail: "failed", history.Info: "failed"}[e.Phase]
	}
	return ""
}
