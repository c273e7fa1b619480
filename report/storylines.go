package report

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/script"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
	"github.com/lockproof/lockproof/wire"
)

// A storyBuilder turns the events and requests of a result into the lines of a story.
type storyBuilder struct {
	*harness.Result
	short *abbreviator
	calls []*storyCall // by event
	// faults are those that may have delayed or lost a message.
	faults fault.Plan
	// victim is the client that a probe tests, or noVictim.
	victim int
}

// noVictim is neither a client nor fault.Store.
const noVictim = math.MinInt

// slowMessage returns the time from which a message counts as delayed.
func slowMessage(r *harness.Result) time.Duration { return r.Scenario.TTL.D() / 10 }

// storyCall is a call of the lock's API.
type storyCall struct {
	op              history.Op
	name            string
	client, process int
	from, to        time.Duration
	// sent reports that a request was attributed to the call, and abandoned that its caller gave up.
	sent, abandoned bool
}

func (c *storyCall) starts() string { return c.name + " starts" }

// callsOf returns for each event the call that it begins or ends, or nil.
func callsOf(events history.Events) []*storyCall {
	calls := make([]*storyCall, len(events))
	var open []*storyCall
	for i, e := range events {
		at := time.Duration(e.At)
		switch {
		case e.Op == history.OpCrash:
			open = slices.DeleteFunc(open, func(c *storyCall) bool {
				if c.client == e.Client {
					c.to = at
				}
				return c.client == e.Client
			})
		case e.Op == history.OpGiveUp:
			for _, c := range open {
				c.abandoned = c.abandoned || c.client == e.Client && c.process == e.Process
			}
		case !slices.Contains([]history.Op{history.OpAcquire, history.OpRenew, history.OpRelease, history.OpClose, history.OpReenter, history.OpLeave, history.OpRepeat}, e.Op):
		case e.Phase == history.Invoke:
			calls[i] = &storyCall{op: e.Op, name: callName(&e), client: e.Client, process: e.Process, from: at, to: math.MaxInt64}
			open = append(open, calls[i])
		default:
			if j := slices.IndexFunc(open, func(c *storyCall) bool { return c.op == e.Op && c.client == e.Client && c.process == e.Process }); j >= 0 {
				calls[i], open[j].to = open[j], at
				open = slices.Delete(open, j, j+1)
			}
		}
	}
	return calls
}

func callName(e *history.Event) string {
	name := e.Op.String()
	switch {
	case e.Try:
		name = "try"
	case e.Op == history.OpReenter:
		name = "reentrant acquire"
	case e.Op == history.OpLeave:
		name = "inner release"
	case e.Op == history.OpRepeat:
		name = "repeated release"
	}
	if (e.Op == history.OpAcquire || e.Op == history.OpReenter) && e.Mode == history.Shared {
		name = "shared " + name
	}
	return name
}

// callAt attributes a request to one of its client's calls in progress: to the earliest that has no request
// yet, or else to the latest. It returns nil if there is none, and reports whether there were several.
func callAt(calls []*storyCall, client int, at time.Duration) (found *storyCall, guessed bool) {
	for _, c := range calls {
		if c.client != client || at < c.from || at >= c.to {
			continue
		}
		guessed = guessed || found != nil && c != found
		if found == nil || found.sent && c.from > found.from {
			found = c
		}
	}
	if found != nil {
		found.sent = true
	}
	return found, guessed
}

// eventLine returns the line for event i. It has no text if a caller of the lock would not see the event,
// and it is no symptom.
func (b *storyBuilder) eventLine(i int, symptom bool) storyLine {
	e := &b.History[i]
	l := storyLine{kind: lineEvent, at: time.Duration(e.At), client: e.Client, call: b.calls[i], transition: true}
	switch {
	case l.call != nil && e.Phase == history.Invoke:
		l.text, l.brief, l.transition = l.call.starts(), l.call.starts(), false
	case l.call != nil:
		b.describeResult(&l, e)
	case e.Op == history.OpCancel:
		l.text = "cancels its call"
	case e.Fault != nil && b.Scenario.Probe != nil && isBare(b.Result):
		l.describeFault(e)
	case e.Op.OfProbe():
		return storyLine{} // the lines of faults and requests show it
	case e.Op == history.OpLost:
		l.text = withDetail("is told that the lock is lost", b.short.text(e.Detail))
	case e.Op == history.OpExpire:
		l.text = "sees that its lease is over"
	case e.Op == history.OpResume:
		l.text = "sees that its lease is valid again"
	case e.Op == history.OpCrash:
		l.text, l.faulted = "crashes", true
	case e.Op == history.OpGiveUp && e.Client != b.victim:
		return storyLine{} // the result of the call says so
	case e.Op == history.OpGiveUp && e.TimedOut:
		l.text = "reaches its wait limit"
	case e.Op == history.OpGiveUp:
		l.text = "cancels its acquire"
	case e.Op == history.OpAsk && e.TTL <= 0:
		return storyLine{} // an expiry follows
	case e.Op == history.OpAsk && symptom && !asksAtOnce(b.History, i):
		l.text = "is told that its lease is valid for " + humanize.Duration(e.TTL)
	case e.Op != history.OpAsk && symptom:
		l.text = b.short.text(e.Text())
	default:
		return storyLine{}
	}
	if len(b.short.locks) > 0 && e.Lock != "" && e.Lock != b.short.locks[0] {
		l.text, l.brief = l.text+" ("+b.short.text(e.Lock)+")", ""
	}
	return l
}

// describeFault describes the start or the end of a fault, for a bare history, which has no other record of it.
func (l *storyLine) describeFault(e *history.Event) {
	l.text, l.faulted = string(e.Fault.Effect)+" ends", true
	if e.Phase == history.Invoke {
		l.text = string(e.Fault.Effect) + " begins"
	}
	if e.Fault.Target == fault.Store {
		l.client = fault.Store
	}
}

// asksAtOnce reports whether event i has the time of its predecessor, which is then the one to be shown.
func asksAtOnce(events history.Events, i int) bool { return i > 0 && events[i-1].At == events[i].At }

func isSymptom(r *harness.Result, e *history.Event) bool {
	return slices.ContainsFunc(r.Verdict.Symptoms, func(s verdict.Symptom) bool { return s.Client == e.Client && int64(s.At) == e.At })
}

// describeResult describes the return of a call. Only a result without an error message has a brief form.
func (b *storyBuilder) describeResult(l *storyLine, e *history.Event) {
	switch {
	case e.Phase == history.OK && e.Op == history.OpAcquire:
		l.brief = "acquired"
		if e.Mode == history.Shared {
			l.brief += " shared"
		}
		var numbers []string
		if b.Scenario.Probe == nil { // the verdict of a run refers to grants
			numbers = append(numbers, "grant "+strconv.FormatInt(e.Grant, 10))
		}
		if e.Token != 0 {
			numbers = append(numbers, "token "+strconv.FormatUint(e.Token, 10))
		}
		if len(numbers) > 0 {
			l.brief += " (" + strings.Join(numbers, ", ") + ")"
		}
	case e.Phase == history.OK:
		l.brief = map[history.Op]string{
			history.OpRenew: "renewed", history.OpRelease: "released", history.OpClose: "closed",
			history.OpReenter: "reentered", history.OpLeave: "inner lease released", history.OpRepeat: "released",
		}[e.Op]
		l.transition = e.Op != history.OpRenew
	case l.call.abandoned && e.Client != b.victim:
		l.text, l.transition = "stops waiting", false
		return
	case e.Held && e.Phase == history.Fail:
		l.brief, l.transition = "not acquired", false
	case e.Phase == history.Fail && e.Op != history.OpAcquire && e.Detail == "":
		l.brief = l.call.name + " fails: not the holder"
	default:
		l.text, l.transition = withDetail(l.call.name+" fails", b.short.text(e.Detail)), e.Op != history.OpRenew
		return
	}
	l.text = l.brief
}

func withDetail(text, detail string) string {
	if detail == "" {
		return text
	}
	return text + ": " + detail
}

// faultLines returns the start and end of a probe's faults, except what the line of a request or an event shows.
func faultLines(r *harness.Result) []storyLine {
	var lines []storyLine
	add := func(at time.Duration, target int, text string) {
		if text != "" {
			lines = append(lines, storyLine{kind: lineFault, at: at, client: target, text: text, faulted: true})
		}
	}
	for _, f := range r.Firings {
		begins, ends := faultTexts(f.Fault)
		// A script starts and ends a fault in response to what happened at that instant.
		from, to := f.At+1, f.Until+1
		if f.Fault.Effect != fault.ClockOffset && f.Fault.Effect != fault.StoreClock {
			to = faultEnd(r, f.Fault.Target, from, to)
		}
		add(from, f.Fault.Target, begins)
		add(to, f.Fault.Target, ends)
	}
	return lines
}

// faultEnd returns when a fault ended. A live run notes that afterwards, when the target may have gone on.
func faultEnd(r *harness.Result, target int, from, noted time.Duration) time.Duration {
	end := noted
	seen := func(client int, at time.Duration) {
		if client == target && at > max((from+noted)/2, noted-slowMessage(r)) {
			end = min(end, at)
		}
	}
	for _, q := range r.Requests {
		seen(q.Client, q.Delivered)
		seen(q.Client, q.Answered)
	}
	for i := range r.History {
		if e := &r.History[i]; !e.Op.OfProbe() {
			seen(e.Client, time.Duration(e.At))
		}
	}
	return end
}

func faultTexts(f fault.Fault) (begins, ends string) {
	if f.Moment != "" {
		return "", f.Ends()
	}
	amount := humanize.Duration(time.Duration(f.Amount).Abs())
	switch f.Effect {
	case fault.Pause:
		return "is paused", "resumes"
	case fault.Partition:
		return "is cut off from the server", "can reach the server again"
	case fault.Crash: // the history has the crash
		return "", ""
	case fault.ClockJump, fault.ClockOffset, fault.StoreClock:
		direction := "ahead"
		if f.Amount < 0 {
			direction = "back"
		}
		if f.Effect != fault.ClockJump {
			return "wall clock is set " + amount + " " + direction, "wall clock is set right"
		}
		return "wall clock jumps " + amount + " " + direction, ""
	case fault.StoreRestart:
		return "stops", "is up again"
	case fault.LostWrite:
		return "", "fails over to a replica that lacks the latest writes"
	case fault.StoreFailover:
		return "fails over to a replica", ""
	}
	if fault.Describe(f.Effect).Group == fault.Message {
		return "", ""
	}
	return string(f.Effect) + " begins", string(f.Effect) + " ends"
}

// requestLines returns a line for each request, at the time at which the server got it. A request or reply
// that the fault of a probe held has two lines.
func (b *storyBuilder) requestLines(requests []wire.Request) []storyLine {
	var lines []storyLine
	probe := b.Scenario.Probe
	calls := slices.DeleteFunc(slices.Clone(b.calls), func(c *storyCall) bool { return c == nil })
	several := slices.ContainsFunc(b.Requests, func(q wire.Request) bool { return q.Server > 0 })
	for i := range requests {
		q := &requests[i]
		// Of a probe's unreadable requests, only the victim's say something: where the fault lies among them.
		if q.Opaque && probe != nil && (q.Client != b.victim || probe.Fault == "") {
			continue
		}
		l := storyLine{
			kind: lineRequest, at: max(q.Sent, q.Delivered), client: q.Client, text: b.short.request(q.Text), reply: b.short.request(q.Reply),
			sent: q.Sent, answered: q.Answered, undelivered: q.Delivered == 0, unanswered: q.Answered == 0,
		}
		l.call, l.guessed = callAt(calls, q.Client, q.Sent)
		if several {
			l.text = "@" + strconv.Itoa(q.Server+1) + " " + l.text
		}
		if l.call == nil {
			l.notes = []string{"in background"}
		}
		if q.Fault != "" && probe != nil {
			lines = append(lines, l.hit(q, b.Scenario)...)
			continue
		}
		lines = append(lines, b.plain(l, q))
	}
	return lines
}

// plain completes the line of a request that no probe's fault was aimed at.
func (b *storyBuilder) plain(l storyLine, q *wire.Request) storyLine {
	late := slowMessage(b.Result)
	disturbed := false
	for _, f := range b.faults {
		disturbed = disturbed || f.Target == q.Client && f.Start <= max(q.Delivered, q.Answered) && q.Sent <= f.End()
	}
	l.framing = !disturbed && q.Reply == q.Op && slices.Contains([]string{"BEGIN", "COMMIT", "ROLLBACK"}, q.Op)
	switch {
	case q.Delivered == 0:
		l.notes = append(l.notes, "not delivered")
	case q.Delivered-q.Sent > late:
		l.notes = append(l.notes, "sent at "+formatTime(q.Sent)+"s")
		l.pinned = b.Scenario.Probe == nil && mayChange(q)
	case q.Answered == 0 && q.Reply != "" && disturbed:
		l.notes = append(l.notes, "reply lost")
	case q.Answered-q.Delivered > late && !disturbed:
		l.at = q.Answered // the server let it wait
		l.kind = lineReply
	case q.Answered-q.Delivered > late && b.Scenario.Probe == nil:
		l.notes = append(l.notes, "reply at "+formatTime(q.Answered)+"s")
	}
	return l
}

// hit returns the lines of the request that a fault was aimed at.
func (l storyLine) hit(q *wire.Request, s scenario.Scenario) []storyLine {
	l.faulted = true
	f, _ := s.Probe.Injected(s.TTL.D())
	if f.Effect != q.Fault {
		f, _ = script.Probe{Point: s.Probe.Second.Point, Fault: s.Probe.Second.Fault}.Injected(s.TTL.D())
	}
	before := f.FiresAt() != fault.Applied
	first, second := l, l
	first.notes = append(slices.Clip(l.notes), hitNote(q.Fault, before))
	switch {
	case q.Fault == fault.ErrorReply || q.Fault == fault.ConflictReply:
		return []storyLine{first}
	case before && q.Fault != fault.RetryReply:
		first.at, first.reply, first.answered, first.undelivered, first.unanswered = q.Sent, "", 0, true, true
		second.notes = []string{"arrives"}
		if q.Delivered == 0 {
			return []storyLine{first}
		}
	default:
		first.answered, first.unanswered = 0, true
		second.kind, second.at, second.notes = lineReply, q.Answered, []string{"reply arrives"}
		if q.Answered == 0 {
			return []storyLine{first}
		}
	}
	first.held = true
	return []storyLine{first, second}
}

// hitNote says what a fault did to a request, before or after the server applied it.
func hitNote(k fault.Effect, before bool) string {
	notes, ok := map[fault.Effect][2]string{
		fault.DelayRequest:  {"delayed"},
		fault.DelayReply:    {1: "reply delayed"},
		fault.LoseRequest:   {"lost", "lost"},
		fault.LoseReply:     {"applied, reply lost", "applied, reply lost"},
		fault.ResetRequest:  {"not delivered: connection reset"},
		fault.ResetReply:    {1: "applied, then connection reset"},
		fault.ErrorReply:    {"injected error", "injected error"},
		fault.ConflictReply: {"injected error", "injected error"},
		fault.RetryReply:    {"injected error, delayed", "injected error, delayed"},
		fault.Partition:     {"not delivered: cut off", "applied, then cut off"},
		fault.Pause:         {"paused before sending", "applied, then paused"},
		fault.Crash:         {"never sent", "applied"},
	}[k]
	switch {
	case !ok:
		return string(k)
	case before:
		return notes[0]
	}
	return notes[1]
}
