package report

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/wire"
)

// A story tells what happened in a probe, or before the violation of a run: the requests, the results of
// the calls and the faults, in the order in which they took effect.
type story struct {
	lines []storyLine
	// omitted counts the lines that were dropped to meet the limit.
	omitted int
	// name names a client, or fault.Store, in nameWidth columns.
	name      func(client int) string
	nameWidth int
}

// storyLine is a request, a late reply, an event of the history, or the start or end of a fault.
type storyLine struct {
	kind lineKind
	// at is the time of the first of count like lines, and until that of the last.
	at, until time.Duration
	count     int
	client    int // or fault.Store
	// text is the request or event. For an event, brief replaces it if the line is merged into a request.
	text, brief string
	reply       string
	notes       []string
	// sent and answered are the times of a request; answered is 0 if the client got no reply.
	sent, answered time.Duration
	// undelivered reports that the request has not reached the server at this line, and unanswered that
	// its reply has not reached the client.
	undelivered, unanswered bool
	// framing reports that the request only began or ended a transaction, as asked and undisturbed.
	framing bool
	// held reports that the message goes on in a later line.
	held bool
	// call is the call that a request was sent in, or that an event begins or ends; nil if none.
	call *storyCall
	// event is 1 + the index in the history of the event that the line shows, or 0.
	event int
	// guessed reports that the request may belong to another call, so no event is merged into it.
	guessed bool
	// transition reports that the line changes who holds or wants the lock.
	transition, faulted bool
	// symptom reports that the line is the symptom of a probe, or an event of the violation of a run.
	symptom bool
	// pinned reports that the line is never counted as a repeat of an earlier one.
	pinned bool
	// work reports that the line is a unit of work. All of those count as repeats of each other.
	work bool
	// holders has a bit for each client that believes that it holds the lock after this line.
	holders uint
}

// lineKind also orders lines of the same instant.
type lineKind int

const (
	lineFault lineKind = iota
	lineReply
	lineEvent
	lineRequest
)

func (l *storyLine) isMessage() bool { return l.kind == lineRequest || l.kind == lineReply }

func roleName(client int) string {
	if client == fault.Store {
		return "server"
	}
	return script.RoleName(client)
}

// note returns the remarks beside the line.
func (l *storyLine) note() string {
	notes := l.notes
	if l.count > 1 {
		notes = append(slices.Clip(notes), "x"+strconv.Itoa(l.count)+" until "+formatTime(l.until)+"s")
	}
	return strings.Join(notes, ", ")
}

// probeStory returns the story of a probe in at most limit lines, or in full if limit is 0. If symptom is
// not nil, the story ends with it.
func probeStory(r *harness.Result, symptom *verdict.Symptom, limit int) story {
	if r.Scenario.Application != nil {
		return replicaStory(r, symptom, limit)
	}
	requests := probeRequests(r)
	b := &storyBuilder{Result: r, short: newAbbreviator(r, requests), calls: callsOf(r.History), victim: script.Victim}
	for _, f := range r.Firings {
		b.faults = append(b.faults, fault.Fault{Target: f.Fault.Target, Trigger: fault.Trigger{Start: f.At}, Duration: f.Until - f.At})
	}
	var lines []storyLine
	for i := range r.History {
		if l := b.eventLine(i, isSymptom(r, &r.History[i])); l.text != "" {
			lines = append(lines, l)
		}
	}
	lines = slices.Concat(lines, faultLines(r), b.requestLines(requests))
	if limit > 0 {
		lines = slices.DeleteFunc(lines, func(l storyLine) bool { return l.framing })
	}
	sortLines(lines)
	if symptom != nil {
		lines = endWith(lines, symptom)
	}
	markHolders(lines, r.History, b.short.locks)
	lines = b.mergeEvents(lines)
	// A result that was merged leaves later lines behind the symptom.
	if i := slices.IndexFunc(lines, func(l storyLine) bool { return l.symptom }); i >= 0 {
		lines = lines[:i+1]
	}
	s := story{name: roleName, nameWidth: len("contender")}
	s.lines, s.omitted = b.prune(b.collapse(lines), limit)
	return s
}

// probeRequests returns the requests that belong in the story of a probe. A client that served earlier
// probes may still keep a session for one of their locks.
func probeRequests(r *harness.Result) []wire.Request {
	return slices.DeleteFunc(slices.Clone(r.Requests), func(q wire.Request) bool {
		names := lockName.FindAllString(q.Text, -1)
		ours := func(e history.Event) bool { return slices.Contains(names, e.Lock) }
		return q.Background || len(names) > 0 && q.Fault == "" && !slices.ContainsFunc(r.History, ours)
	})
}

// lockName matches the name of any lock of a probe or a random run.
var lockName = regexp.MustCompile(`lock-\d+`)

func sortLines(lines []storyLine) {
	slices.SortStableFunc(lines, func(a, b storyLine) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.kind, b.kind)) })
}

// endWith drops what follows a symptom, and notes the symptom on its line.
func endWith(lines []storyLine, s *verdict.Symptom) []storyLine {
	lines = slices.DeleteFunc(lines, func(l storyLine) bool { return l.at > s.At || l.at == s.At && l.begins() })
	for i := len(lines) - 1; i >= 0 && lines[i].at == s.At; i-- {
		if l := &lines[i]; l.client == s.Client && l.kind == lineEvent {
			l.symptom, l.notes = true, append(l.notes, s.Note)
			return lines[:i+1]
		}
	}
	return append(lines, storyLine{kind: lineEvent, at: s.At, client: s.Client, text: s.Note, symptom: true})
}

// begins reports whether an event is the start of its call.
func (l *storyLine) begins() bool { return l.call != nil && l.brief == l.call.starts() }

// markHolders sets the holders of each line, for the first of the locks.
func markHolders(lines []storyLine, events history.Events, locks []string) {
	owner := map[int64]int{} // by grant
	for i := range lines {
		for ; len(events) > 0 && time.Duration(events[0].At) <= lines[i].at; events = events[1:] {
			switch e := &events[0]; {
			case e.Lock != "" && e.Lock != locks[0]:
			case e.Op == history.OpAcquire && e.Phase == history.OK, e.Op == history.OpResume:
				owner[e.Grant] = e.Client
			case e.Op == history.OpRelease, e.Op == history.OpLost, e.Op == history.OpExpire:
				delete(owner, e.Grant)
			case e.Op == history.OpCrash:
				maps.DeleteFunc(owner, func(_ int64, client int) bool { return client == e.Client })
			}
		}
		for _, client := range owner {
			lines[i].holders |= 1 << uint(client)
		}
	}
}

// mergeEvents turns the start of a call into a note on its first request, and its result into a note on
// its last one, if little time and nothing of importance lies between them. If a probe has a fault, the
// start of a plain acquire is noted only for the victim.
func (b *storyBuilder) mergeEvents(lines []storyLine) []storyLine {
	gap, all := b.Scenario.TTL.D()/4, b.Scenario.Probe == nil || b.Scenario.Probe.Fault == ""
	var merged []storyLine
	for i, l := range lines {
		switch {
		case l.kind != lineEvent || l.brief == "":
		case l.begins():
			if l.introduce(lines[i+1:], gap, l.client == b.victim, all || strings.HasPrefix(l.call.name, "shared")) {
				continue
			}
		default:
			last := lastLine(merged, l.client)
			if last != nil && last.isMessage() && last.call == l.call && !last.guessed && last.answered > 0 && l.at-last.answered <= gap {
				last.absorb(&l)
				continue
			}
		}
		merged = append(merged, l)
	}
	return merged
}

// introduce notes the start of a call on the first of the later lines that belongs to it. It reports whether
// that makes the line of the start redundant.
func (l *storyLine) introduce(later []storyLine, gap time.Duration, victim, noted bool) bool {
	i := slices.IndexFunc(later, func(next storyLine) bool { return next.call == l.call })
	switch {
	case i < 0:
		return l.call.name == "try" && !victim // it had no effect yet
	case !later[i].isMessage():
		return later[i].at-l.at <= gap && !slices.ContainsFunc(later[:i], func(l storyLine) bool { return l.transition || l.faulted })
	case !victim && !noted:
		return true
	case later[i].guessed || later[i].sent-l.at > gap:
		return false
	}
	later[i].notes = slices.Insert(later[i].notes, 0, l.brief)
	return true
}

// lastLine returns the last line of a client, or nil if a fault or another client's transition follows it.
func lastLine(lines []storyLine, client int) *storyLine {
	for i, l := range slices.Backward(lines) {
		if l.client == client {
			return &lines[i]
		}
		if l.transition || l.faulted {
			break
		}
	}
	return nil
}

// absorb adds the result of a call to the line of its last request.
func (l *storyLine) absorb(result *storyLine) {
	l.notes = slices.DeleteFunc(l.notes, func(note string) bool { return note == result.call.starts() })
	l.notes = append(l.notes, strings.Join(append([]string{result.brief}, result.notes...), ": "))
	l.transition, l.symptom, l.holders = l.transition || result.transition, result.symptom, result.holders
	l.event = result.event
}

// collapse counts repeated polls and renewals instead of listing them. A run of repeats ends at the
// client's next transition or fault. The victim's also ends at those of others: its requests before and
// after them may look alike, but mean different things. An event of a violation ends all runs.
func (b *storyBuilder) collapse(lines []storyLine) []storyLine {
	var kept []storyLine
	runs := map[int]map[string]int{} // by client and shape, the index in kept
	for _, l := range lines {
		if l.symptom {
			clear(runs)
		}
		if l.transition || l.faulted || l.symptom {
			delete(runs, l.client)
			delete(runs, b.victim)
			kept = append(kept, l)
			continue
		}
		key := l.shape()
		if i, ok := runs[l.client][key]; ok && !l.pinned {
			kept[i].count, kept[i].until = max(kept[i].count, 1)+1, l.at
			continue
		}
		if runs[l.client] == nil {
			runs[l.client] = map[string]int{}
		}
		runs[l.client][key] = len(kept)
		kept = append(kept, l)
	}
	return kept
}

// shape is the same for lines that differ only in counters, times and fresh ids.
func (l *storyLine) shape() string {
	if l.work {
		return ""
	}
	notes := slices.DeleteFunc(slices.Clone(l.notes), func(note string) bool { return l.call != nil && note == l.call.starts() })
	key := strings.Join(append(notes, anyID.ReplaceAllString(l.text, "#"), l.reply), "\n")
	if l.call != nil {
		key += "\n" + l.call.name
	}
	return varying.ReplaceAllString(key, "$1#")
}

var anyID = regexp.MustCompile(`\b(vic|con|obs|id)\d+`)

// varying matches the numbers of ids, and other numbers except 0 and 1, which often mean no and yes.
var varying = regexp.MustCompile(`\b(vic|con|obs|id)\d+|\bT(?:[+-][\dhms.]+)?\b|\b(?:\d[\d.]+|[2-9])(?:m?s)?\b`)

// The ranks of lines. Those of the lowest rank are dropped first.
const (
	rankOther      = iota
	rankContext    // leads up to a grant or to the symptom, or shows what the victim did after the fault
	rankTransition // also the victim's requests in the call that the fault hit
	rankEssential  // the fault, the symptom, and the grant of a lease that the symptom is about
)

// leadUp is how many requests before a grant or a symptom belong to it, such as a read before a write.
const leadUp = 2

// prune keeps the limit most important lines, or all if limit is 0. Within a rank it prefers those near a
// fault or the symptom.
func (b *storyBuilder) prune(lines []storyLine, limit int) (kept []storyLine, omitted int) {
	if limit == 0 || len(lines) <= limit {
		return lines, 0
	}
	ranks := b.rankLines(lines)
	var essential []int
	for i, rank := range ranks {
		if rank == rankEssential {
			essential = append(essential, i)
		}
	}
	order, distances := make([]int, len(lines)), make([]int, len(lines))
	for i := range order {
		order[i], distances[i] = i, len(lines)
		for _, j := range essential {
			distances[i] = min(distances[i], max(i-j, j-i))
		}
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(cmp.Compare(ranks[b], ranks[a]), cmp.Compare(distances[a], distances[b]))
	})
	kept = make([]storyLine, limit)
	for i, at := range slices.Sorted(slices.Values(order[:limit])) {
		kept[i] = lines[at]
	}
	return kept, len(lines) - limit
}

func (b *storyBuilder) rankLines(lines []storyLine) []int {
	hit := slices.IndexFunc(lines, func(l storyLine) bool { return l.faulted })
	ranks, end := make([]int, len(lines)), lines[len(lines)-1]
	beforeEnd := leadUp     // how many more lines lead up to the last one
	wanted := map[int]int{} // by client, how many earlier lines lead up to a later one
	// Between the grants to two holders lies the request that took the lock from the first.
	betweenGrants := end.symptom && end.isGrant()
	for i, l := range slices.Backward(lines) {
		victim := l.client == b.victim && hit >= 0
		betweenGrants = betweenGrants && (l.client == end.client || !l.isGrant())
		switch {
		case l.faulted || l.symptom:
			ranks[i] = rankEssential
		case l.transition, l.pinned, l.work, victim && l.call != nil && l.call == lines[hit].call && max(i-hit, hit-i) <= 2*leadUp:
			ranks[i] = rankTransition
		case l.call != nil && l.call.to > end.at && (l.begins() || slices.Contains(l.notes, l.call.starts())):
			ranks[i] = rankTransition // a wait that lasts to the end
		case l.client == end.client && beforeEnd > 0, victim && betweenGrants:
			ranks[i] = rankTransition
		case wanted[l.client] > 0, victim && i > hit:
			ranks[i] = rankContext
		}
		if l.client == end.client && !l.symptom {
			beforeEnd--
		}
		wanted[l.client]--
		if l.symptom || l.faulted || l.isGrant() {
			wanted[l.client] = leadUp
		}
	}
	if end.symptom && end.call == nil {
		for i, l := range slices.Backward(lines[:len(lines)-1]) {
			if l.client == end.client && l.transition {
				if l.isGrant() {
					ranks[i] = rankEssential
				}
				break
			}
		}
	}
	return ranks
}

func (l *storyLine) isGrant() bool {
	return l.transition && (l.work || l.call != nil && l.call.op == history.OpAcquire)
}
