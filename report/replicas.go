package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// logLines is how many lines of each replica's other output an abridged story shows.
const logLines = 2

// replicaStory is like probeStory, for an application: the work, the lock's requests, the faults, and the last output
// since those began.
func replicaStory(r *harness.Result, symptom *verdict.Symptom, limit int) story {
	b := &storyBuilder{Result: r, short: newAbbreviator(r, r.Requests), victim: script.Victim}
	intervals, end := history.WorkIntervals(&r.Params, r.History), r.Params.End
	if symptom != nil {
		end = symptom.At
	}
	var lines []storyLine
	disturbed, logged := disturbances(r), map[int]int{}
	for _, e := range slices.Backward(r.History) {
		l := storyLine{kind: lineEvent, at: time.Duration(e.At), client: e.Client, text: b.short.text(e.Detail), transition: true}
		switch {
		case l.text == "" || l.at > end:
			continue
		case e.Op == history.OpWork:
			l.text, l.work = "works: "+l.text, true
			l.transition = slices.ContainsFunc(intervals, func(s history.WorkInterval) bool { return s.Client == e.Client && s.From == l.at })
		case e.Op == history.OpOutput:
			logged[e.Client]++
			if limit > 0 && (logged[e.Client] > logLines || len(disturbed) > 0 && l.at < disturbed[0].Start) {
				continue
			}
			l.text, l.transition, l.pinned = "prints: "+l.text, false, true
		case e.Op == history.OpStart:
			l.transition = false
		case e.Op == history.OpExit && e.Phase != history.Info: // a replica may exit again and again
			l.transition = e == r.History[slices.IndexFunc(r.History, func(o history.Event) bool { return o.Op == e.Op && o.Client == e.Client })]
		case e.Fault != nil && e.Fault.Target == fault.Store:
			l.client, l.faulted = fault.Store, true
		default:
			l.faulted = true
		}
		lines = append(lines, l)
	}
	b.faults = disturbed
	for i := range r.Requests {
		q := &r.Requests[i]
		lines = append(lines, b.plain(storyLine{
			kind: lineRequest, at: max(q.Sent, q.Delivered), client: q.Client, text: b.short.request(q.Text), reply: b.short.request(q.Reply),
			undelivered: q.Delivered == 0, unanswered: q.Answered == 0,
		}, q))
	}
	sortLines(lines)
	if symptom != nil {
		lines = endWith(lines, symptom)
	}
	for i := range lines {
		for _, s := range intervals {
			if s.From <= lines[i].at && lines[i].at <= s.To {
				lines[i].holders |= 1 << uint(s.Client)
			}
		}
	}
	s := story{name: roleName, nameWidth: len("contender")}
	s.lines, s.omitted = b.prune(b.collapse(lines), limit*3/2) // it has work and output beside the requests
	return s
}

// disturbances returns the target and the times of each fault in the history of an application.
func disturbances(r *harness.Result) (all fault.Plan) {
	open := map[history.Op]int{} // the index in all
	for _, e := range r.History {
		at := time.Duration(e.At)
		if i, ok := open[e.Op]; ok {
			all[i].Duration = at - all[i].Start
		} else if e.Phase == history.Invoke {
			open[e.Op], all = len(all), append(all, fault.Fault{Target: e.Client, Trigger: fault.Trigger{Start: at}, Duration: r.Params.End - at})
		}
	}
	return all
}

// workFacts describes an application as it was measured. declared is the lease that --ttl gave, or 0.
func workFacts(m history.Profile, declared history.Duration) []fact {
	show := func(d history.Duration) string { return humanize.Duration(d.D()) }
	lease := "not stated in any request"
	if m.Deadline {
		lease = show(m.Lease) + ", as its requests state"
	} else if declared > 0 {
		lease = show(declared) + ", as --ttl declares"
	}
	if m.Permanent {
		lease += "; nobody took over after a crash"
	} else if m.Takeover > 0 {
		lease += "; takeover " + show(m.Takeover) + " after the last request"
	}
	kind := map[[2]bool]string{{false, false}: "a service", {true, false}: "a job", {true, true}: "a job that works only once"}
	lock := "all requests but work"
	if m.Work.LockRequests != "" {
		lock = "the requests that match " + strings.TrimSpace(m.Work.LockRequests)
	}
	return []fact{
		{"work", fmt.Sprintf("%s; starts in %s, at most %s between units", kind[[2]bool{m.Work.Job, m.Work.Once > 0}], show(m.Work.Startup), show(m.Work.Every))},
		{"lease", lease}, {"lock", lock},
	}
}

// A workTimeline has a lane for each replica, and one for all of them.
type workTimeline struct {
	Lanes []workLane
	Ticks []workSpan
	end   time.Duration
}

type workLane struct {
	Name  string
	Spans []workSpan
}

// A workSpan is a part of a lane, in percent of its width. probe.css has the classes.
type workSpan struct {
	Class, Title string
	Left, Width  float64
}

func (t *workTimeline) span(class, what string, from, to time.Duration) workSpan {
	percent := func(d time.Duration) float64 { return math.Round(1e4*float64(d)/float64(t.end)) / 100 }
	return workSpan{class, what + " for " + humanize.Duration(to-from), percent(from), percent(to - from)}
}

func newWorkTimeline(r *harness.Result) *workTimeline {
	t := &workTimeline{end: max(1, r.Params.End)}
	intervals := history.WorkIntervals(&r.Params, r.History)
	for client := range script.Roles {
		if spans := t.replicaSpans(r, client, intervals); spans != nil {
			t.Lanes = append(t.Lanes, workLane{roleName(client), spans})
		}
	}
	all, covered := workLane{Name: "all"}, time.Duration(0)
	for i, s := range intervals {
		if i > 0 && s.From > covered {
			all.Spans = append(all.Spans, t.span("gap", "nobody works", covered, s.From))
		} else if i > 0 {
			all.Spans = append(all.Spans, t.span("overlap", "two work", s.From, min(covered, s.To)))
		}
		covered = max(covered, s.To)
	}
	if t.end-covered > r.Params.TTL {
		all.Spans = append(all.Spans, t.span("gap", "nobody works", covered, t.end))
	}
	t.Lanes = append(t.Lanes, all)
	const maxTicks = 8
	step := time.Second
	for i := 0; step*maxTicks < t.end; i++ {
		step = step * time.Duration([]int{4, 5, 4}[i%3]) / 2 // 1, 2, 5, 10
	}
	for at := time.Duration(0); at <= t.end; at += step {
		t.Ticks = append(t.Ticks, workSpan{Title: fmt.Sprintf("%.0fs", at.Seconds()), Left: t.span("", "", at, at).Left})
	}
	return t
}

// replicaSpans returns the spans of one replica, from the back to the front, or nil if it never ran.
func (t *workTimeline) replicaSpans(r *harness.Result, client int, intervals []history.WorkInterval) (spans []workSpan) {
	var asks []workSpan
	down, runs := time.Duration(0), false
	for _, e := range r.History {
		switch at := time.Duration(e.At); {
		case e.Client != client:
		case e.Op == history.OpStart:
			spans, runs = append(spans, t.span("down", "not running", down, at)), true
		case e.Op == history.OpExit:
			down, runs = at, false
		case e.Op == history.OpRequest:
			const resolution = 0.2 // percent
			if left := t.span("", "", at, at).Left; len(asks) == 0 || left-asks[len(asks)-1].Left > resolution {
				asks = append(asks, workSpan{Class: "asks", Left: left})
			}
		}
	}
	if spans == nil {
		return nil
	}
	if !runs {
		spans = append(spans, t.span("down", "not running", down, t.end))
	}
	for _, f := range disturbances(r) {
		if f.Target == client {
			spans = append(spans, t.span("disturbed", cmp.Or(r.Scenario.Probe.Fault, "fault"), f.Start, f.End()))
		}
	}
	for _, s := range intervals {
		if s.Client == client {
			spans = append(spans, t.span("works", "works", s.From, s.To))
		}
	}
	return append(spans, asks...)
}
