package report

import (
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/wire"
)

// Story returns the requests, events and faults that led to the violation of a random run, as indented
// lines of at most 80 columns. It returns "" if r has no violation with events.
func Story(r *harness.Result) string {
	t := &terminal{TerminalOptions: TerminalOptions{Width: defaultWidth}}
	t.story(runStory(r, r.Violated(), storyLimit))
	return t.b.String()
}

// linesBefore is how many lines a story shows of the time before the first event of a violation, besides
// those that are pinned.
const linesBefore = 4

// runStory returns the story of the violation p, if any: its events, the faults that may have led to it, and at most
// limit other lines.
func runStory(r *harness.Result, p *verdict.Property, limit int) story {
	if p == nil {
		return story{}
	}
	b := &storyBuilder{Result: r, calls: callsOf(r.History), faults: r.Injected(), victim: noVictim}
	x := b.excerptOf(p)
	requests := slices.DeleteFunc(slices.Clone(r.Requests), func(q wire.Request) bool { return !x.hasRequest(&q) })
	b.short = newAbbreviator(r, requests)
	lines := slices.Concat(b.excerptEvents(x), b.requestLines(requests))
	lines = slices.DeleteFunc(lines, func(l storyLine) bool { return l.framing })
	sortLines(lines)
	lines = b.collapse(leadIn(b.mergeEvents(lines)))
	for _, l := range lines {
		if l.symptom || l.faulted {
			limit++
		}
	}
	s := story{name: targetName, nameWidth: len("store")}
	s.lines, s.omitted = b.prune(lines, limit)
	s.lines = append(b.leadingFaults(s.lines, x.to), s.lines...)
	sortLines(s.lines)
	return s
}

// An excerpt is the part of a run in which a violation came about.
type excerpt struct {
	lock     string // "" for all
	events   []int  // those of the violation, as indexes in the history
	clients  map[int]bool
	from, to time.Duration
}

// excerptOf returns the excerpt from the start of the first call in a violation to the violation. For
// one without events, it is the last ttl of all clients.
func (b *storyBuilder) excerptOf(p *verdict.Property) *excerpt {
	x := &excerpt{lock: p.Lock, events: leadingEvents(b.History, p), clients: map[int]bool{}, from: time.Duration(p.At), to: time.Duration(p.At)}
	for _, i := range x.events {
		x.clients[b.History[i].Client] = true
		x.from = min(x.from, time.Duration(b.History[i].At))
		if c := b.calls[i]; c != nil {
			x.from = min(x.from, c.from)
		}
	}
	if len(x.events) == 0 {
		x.from -= b.Params.TTL
	}
	for i, c := range b.calls {
		if c != nil && (c.to < x.from || c.from > x.to || !x.hasLock(b.History[i].Lock)) {
			b.calls[i] = nil
		}
	}
	return x
}

// leadingEvents returns the events of a violation. If it is between two grants, it adds the last
// event between them with which an earlier grant ended: that holder may have freed the lock.
func leadingEvents(h history.Events, p *verdict.Property) []int {
	grants := slices.DeleteFunc(slices.Clone(p.Events), func(i int) bool { return h[i].Op != history.OpAcquire || h[i].Phase != history.OK })
	if len(grants) != 2 {
		return p.Events
	}
	for i := grants[1]; i > grants[0]; i-- {
		e := &h[i]
		if (e.Op == history.OpRelease || e.Op == history.OpLost) && e.Lock == p.Lock && e.Grant < h[grants[0]].Grant {
			return append([]int{i}, p.Events...)
		}
	}
	return p.Events
}

func (x *excerpt) hasClient(client int) bool { return len(x.clients) == 0 || x.clients[client] }

func (x *excerpt) hasLock(name string) bool { return name == "" || x.lock == "" || name == x.lock }

// hasRequest reports whether a request belongs to the excerpt. Those of other clients do unless they
// certainly changed nothing: one of them may have removed the lock.
func (x *excerpt) hasRequest(q *wire.Request) bool {
	names := lockName.FindAllString(q.Text, -1)
	switch {
	case max(q.Sent, q.Delivered, q.Answered) < x.from, len(names) > 0 && !slices.ContainsFunc(names, x.hasLock):
		return false
	case q.Op == "Wait":
		return x.hasClient(q.Client) && 0 < q.Answered && q.Answered <= x.to
	}
	return x.hasClient(q.Client) || mayChange(q) && q.Delivered <= x.to
}

// mayChange reports whether a request may have changed the lock. Only for calls of a store is more known
// than whether they arrived.
func mayChange(q *wire.Request) bool {
	return q.Delivered > 0 && q.Op != "Get" && q.Op != "Wait" && !slices.Contains([]string{"conflict", "refused", "unavailable"}, q.Reply)
}

// excerptEvents returns the lines for the events of the violation, and for the other events of its clients.
func (b *storyBuilder) excerptEvents(x *excerpt) []storyLine {
	var lines []storyLine
	for i := range b.History {
		e := &b.History[i]
		at, symptom := time.Duration(e.At), slices.Contains(x.events, i)
		if !symptom && (!x.hasClient(e.Client) || !x.hasLock(e.Lock) || at < x.from || at > x.to) {
			continue
		}
		l := b.eventLine(i, symptom)
		if symptom && (l.call == nil || e.Op != history.OpAcquire || e.Phase != history.OK) {
			// The history's own words have the grant and the values, to which the verdict refers.
			l = storyLine{kind: lineEvent, at: at, client: e.Client, call: l.call, text: b.short.text(e.Text())}
		}
		l.symptom, l.event = symptom, i+1
		if l.text != "" {
			lines = append(lines, l)
		}
	}
	return lines
}

// leadIn pins the requests that lead up to each event of the violation, and drops most of what
// precedes the first one.
func leadIn(lines []storyLine) []storyLine {
	first := slices.IndexFunc(lines, func(l storyLine) bool { return l.symptom })
	wanted := map[int]int{} // by client, how many earlier requests lead up to a later event
	var kept []storyLine
	for i, l := range slices.Backward(lines) {
		if l.symptom {
			wanted[l.client] = leadUp
		}
		if l.isMessage() && wanted[l.client] > 0 {
			l.pinned = true
			wanted[l.client]--
		}
		if l.pinned || i >= first-linesBefore {
			kept = append(kept, l)
		}
	}
	slices.Reverse(kept)
	return kept
}

// leadingFaults returns a line for each fault that may have led to a violation at end: those on the store or
// on a client in lines that were active during those lines, changes of their wall clocks, and their pauses
// up to one ttl earlier.
func (b *storyBuilder) leadingFaults(lines []storyLine, end time.Duration) []storyLine {
	from, involved := end, map[int]bool{fault.Store: true}
	for _, l := range lines {
		involved[l.client], from = true, min(from, l.at)
		if l.isMessage() {
			from = min(from, l.sent)
		}
	}
	var faults []storyLine
	for _, f := range b.faults {
		until := f.End()
		switch f.Effect {
		case fault.Crash: // the history has it
			continue
		case fault.Pause, fault.Suspend:
			until += b.Params.TTL
		case fault.ClockJump, fault.ClockOffset:
			until = end
		}
		if involved[f.Target] && f.Start <= end && until >= from {
			l := storyLine{kind: lineFault, at: f.Start, client: f.Target, text: "fault: " + faultLabel(f), faulted: true}
			if f.Duration > 0 {
				l.text += " for " + humanize.Duration(f.Duration)
			}
			faults = append(faults, l)
		}
	}
	return faults
}
