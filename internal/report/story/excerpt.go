package story

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore/finding"
	"github.com/lockproof/lockproof/internal/intervals"
	"github.com/lockproof/lockproof/internal/live/lastwords"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// An excerpt is the part of a run in which a finding came about.
type excerpt struct {
	*executor.Result
	cited    []int
	from, to time.Duration
	// locks are the locks of the excerpt, with that of the finding first. If clients is not empty, it has those
	// that are followed closely.
	locks   []string
	clients []int
	spans   []*Span
	// lockNumbers has the position of each of locks, from 1.
	lockNumbers map[string]int
	// spansOf has the spans of each client and kind, and holding those that make a client a holder.
	spansOf map[lane]intervals.Index[*Span]
	holding intervals.Index[*Span]
	// processOf has, by client, the process of all its calls and holds, or -1 if it has several.
	processOf map[int]int
	// waits are the acquires that were in progress while the lock made no progress, if that is the finding.
	waits    []*Span
	requests []wire.Request
	short    *abbreviator
	// bases has the wrong writes, and the reads on which they rested.
	bases map[requestKey]bool
	// taskNames, if not nil, matches the names that requests have for the task of the finding.
	taskNames *regexp.Regexp
	// failsAnew reports whether a request has got an error that did not occur before the first fault.
	failsAnew func(*wire.Request) bool
	// slow is the time from which a message counts as delayed.
	slow time.Duration
}

func newExcerpt(f finding.Finding) *excerpt {
	r := f.Run
	x := &excerpt{Result: r, cited: f.Cited(), to: f.Symptom.At, spans: Spans(&r.Params, r.History), slow: cmp.Or(r.Params.TTL, time.Second) / 10}
	if f.Symptom.Kind == "" && x.to == 0 {
		x.to = End(&r.Params, r.History)
	}
	x.findLocks(f.Symptom.Lock)
	if !r.Params.Kind.IsProbe() { // A probe is short, and all of it may matter.
		x.narrow(f)
	}
	var all []wire.Request
	for _, q := range r.Requests {
		all = append(all, q.Glossed())
	}
	x.failsAnew = wire.NewErrors(all, r.FirstFault())
	x.requests = slices.DeleteFunc(slices.Clone(all), func(q wire.Request) bool { return !x.hasRequest(&q) })
	if r.Params.Kind == history.KindTasks && f.Symptom.Kind != "" {
		x.followTask(f)
	}
	x.arrangeSpans()
	x.findBases(all)
	var tasks []string
	for i := range r.History {
		if task := r.History[i].Task; task != "" {
			tasks = append(tasks, task)
		}
	}
	names := slices.Clone(x.locks)
	if r.Params.HasReplicas() { // only their requests name their lock
		for _, q := range x.requests {
			if name := probeLock.FindStringSubmatch(q.Text); name != nil && !slices.ContainsFunc(names, probeLock.MatchString) {
				names = slices.Insert(names, 0, name[1])
			}
		}
	}
	x.short = newAbbreviator(names, tasks, x.requests)
	return x
}

// findLocks sets x.locks. The excerpt of a random run has only the lock of its finding, if there is one.
func (x *excerpt) findLocks(ofFinding string) {
	x.lockNumbers = map[string]int{}
	add := func(name string) {
		if !x.hasLock(name) {
			x.locks = append(x.locks, name)
			x.lockNumbers[name] = len(x.locks)
		}
	}
	add(ofFinding)
	if ofFinding == "" || x.Params.Kind.IsProbe() {
		for i := range x.History {
			add(x.History[i].Lock)
		}
	}
}

// A lane names the spans of one client and kind.
type lane struct {
	client int
	kind   SpanKind
}

// arrangeSpans prepares x.spans, which must not change afterwards, for searches.
func (x *excerpt) arrangeSpans() {
	lanes := map[lane][]*Span{}
	var holding []*Span
	x.processOf = map[int]int{}
	for _, s := range x.spans {
		switch process, seen := x.processOf[s.Client]; {
		case s.Kind != Call && s.Kind != Hold:
		case !seen:
			x.processOf[s.Client] = s.First.Process
		case process != s.First.Process:
			x.processOf[s.Client] = -1
		}
		lanes[lane{s.Client, s.Kind}] = append(lanes[lane{s.Client, s.Kind}], s)
		if s.Kind == Work || s.Kind == Hold && x.lockNumbers[s.First.Lock] == 1 {
			holding = append(holding, s)
		}
	}
	x.spansOf, x.holding = map[lane]intervals.Index[*Span]{}, intervals.New(holding, (*Span).bounds)
	for l, spans := range lanes {
		x.spansOf[l] = intervals.New(spans, (*Span).bounds)
	}
}

// narrow limits the excerpt to the lock and the clients of a finding, from a ttl before its first event.
func (x *excerpt) narrow(f finding.Finding) {
	first, _ := f.Interval()
	x.from, x.clients = first-x.Params.TTL, f.Clients()
	if k := f.Symptom.Kind; k == verdict.Progress || k == oracle.HandOff || k == oracle.Starvation {
		x.followWait(f.Symptom)
	}
	x.spans = slices.DeleteFunc(x.spans, func(s *Span) bool { return s.From > x.to || s.To < x.from || !x.hasLock(s.First.Lock) })
}

// followWait extends the excerpt to the end of a wait that took too long, and to the clients that waited. The time
// of such a symptom is only the start of the wait, and what follows shows that a client kept asking in vain.
func (x *excerpt) followWait(s verdict.Symptom) {
	x.to = s.At + s.Size
	for _, call := range x.spans {
		asks := call.Kind == Call && call.First.Op == history.OpAcquire && x.hasLock(call.First.Lock)
		// The checker cites the one client that a hand-off or a starvation concerns.
		concerned := s.Kind == verdict.Progress || x.hasClient(call.Client)
		if asks && concerned && call.From < x.to && call.To > s.At {
			x.waits = append(x.waits, call)
			x.clients = appendNew(x.clients, call.Client)
			x.from = min(x.from, call.From)
		}
	}
}

func (x *excerpt) hasLock(name string) bool { return name == "" || x.lockNumbers[name] > 0 }

func (x *excerpt) hasClient(client int) bool {
	return len(x.clients) == 0 || client == fault.Store || slices.Contains(x.clients, client)
}

// lockName matches the names that Lockproof gives to locks.
var lockName = regexp.MustCompile(`lock-\d{1,6}\b`)

// hasRequest reports whether a request belongs to the excerpt. That of a bystander does unless it
// certainly changed nothing, since it may have removed the lock.
func (x *excerpt) hasRequest(q *wire.Request) bool {
	names := lockName.FindAllString(q.Text, -1)
	otherLock := len(names) > 0 && len(x.locks) > 0 && !slices.ContainsFunc(names, x.hasLock)
	framing := q.Reply == q.Op && slices.Contains([]string{"BEGIN", "COMMIT"}, q.Op) && q.Delivered-q.Sent < x.slow
	switch {
	case q.Sent > x.to, max(q.Sent, q.Delivered, q.Answered) < x.from:
		return false
	case (q.Fault != "" || x.failsAnew(q)) && x.hasClient(q.Client):
		return true
	case q.Background, otherLock, framing:
		return false
	case x.hasClient(q.Client):
		return true
	}
	harmless := slices.Contains([]string{"Get", "Scan", "Wait"}, q.Op) || slices.Contains([]string{"conflict", "refused", "unavailable"}, q.Reply)
	return !harmless && q.Delivered > 0 && q.Delivered <= x.to
}

// failed reports whether a request got an unusual error, or the network lost it or its reply, or held it up.
func (x *excerpt) failed(q *wire.Request) bool {
	lost := q.Delivered == 0 || q.Reply != "" && q.Answered == 0
	return x.failsAnew(q) || !q.Pushed && (lost || q.Delivered-q.Sent >= x.slow)
}

// during returns the spans of a kind that a client is in at a time.
func (x *excerpt) during(kind SpanKind, client int, at time.Duration) (found []*Span) {
	for s := range x.spansOf[lane{client, kind}].During(at, at) {
		if s.has(at) {
			found = append(found, s)
		}
	}
	return found
}

// holders returns the clients that hold the lock of the finding, or work, at a time.
func (x *excerpt) holders(at time.Duration) (clients []int) {
	listed := map[int]bool{}
	for s := range x.holding.During(at, at) {
		if s.has(at) && !listed[s.Client] {
			clients, listed[s.Client] = append(clients, s.Client), true
		}
	}
	return clients
}

// aimedAt reports whether e is a fault of the single request q.
func aimedAt(e *history.Event, q *wire.Request) bool {
	single := e.Fault != nil && e.Fault.Nth > 0
	return single && e.Client == q.Client && e.Fault.Effect == q.Fault
}

// quietOps are left out unless they are cited: they are frequent, or a request shows them better.
var quietOps = []history.Op{
	history.OpAsk, history.OpRead, history.OpWrite, history.OpLoad, history.OpStore, history.OpInspect,
	history.OpRequest, history.OpClaim, history.OpStall, history.OpSkip, history.OpDrain, history.OpExpect,
}

// hasEvent reports whether an event that is not cited belongs to the excerpt. span is its call or fault, or nil.
func (x *excerpt) hasEvent(e *history.Event, span *Span) bool {
	switch at := e.Time(); {
	case at > x.to, at == x.to && e.Phase == history.Invoke, e.Op == history.OpStart && (at == 0 || !x.Params.Kind.IsProbe()):
		return false
	case e.Fault != nil:
		return span != nil && x.hasFault(e)
	case e.Task != "" && len(x.cited) > 0: // the checker cites all that concerns its task
		return false
	case at < x.from, !x.hasLock(e.Lock), slices.Contains(quietOps, e.Op):
		return false
	}
	return x.hasClient(ClientOf(e)) || e.Op == history.OpRelease || e.Op == history.OpLost
}

// hasFault reports whether the start or end of a fault needs a line: its target is in the story, and no other
// line says the same.
func (x *excerpt) hasFault(e *history.Event) bool {
	involved := x.hasClient(ClientOf(e))
	for i := range x.requests {
		q := &x.requests[i]
		if aimedAt(e, q) && q.Fault.Info().OnMessage() {
			return false
		}
		involved = involved || q.Client == e.Client
	}
	hasWords := e.Phase == history.Invoke || e.Fault.DescribeEnd() != ""
	return involved && hasWords && e.Fault.Effect != fault.Crash
}

func (x *excerpt) eventLines() (lines []*Line) {
	spanOf := make(map[*history.Event]*Span, len(x.spans))
	for _, s := range x.spans {
		if s.Kind == Call || s.Kind == Fault {
			spanOf[s.First], spanOf[s.Last] = s, s
		}
	}
	inTrace := map[int]bool{} // by client, whether its last output was part of a stack trace
	for i := range x.History {
		e := &x.History[i]
		prints := e.Op == history.OpOutput
		if prints && e.Time() <= x.to {
			inTrace[e.Client] = lastwords.InTrace(e.Detail, inTrace[e.Client])
		}
		_, cited := slices.BinarySearch(x.cited, i)
		if !cited && (prints && inTrace[e.Client] || !x.hasEvent(e, spanOf[e])) {
			continue
		}
		l := &Line{
			Kind: Event, At: e.Time(), Client: ClientOf(e), Text: x.short.text(Describe(e) + x.qualifiers(e)),
			event: e, order: i, changes: x.changes(e),
		}
		if cited {
			l.Cited = []int{i}
		}
		if n := len(lines) - 1; n >= 0 && undoes(e, lines[n].event) {
			l.Text, l.Cited = "still considers itself the holder", append(lines[n].Cited, l.Cited...)
			lines = lines[:n]
		}
		switch {
		case e.Fault != nil:
			l.Faulted, l.effect, l.redundant = true, e.Fault.Effect, !x.hasFault(e)
			l.At = x.tookEffect(e, spanOf[e])
		case e.Op == history.OpCrash:
			l.Faulted, l.effect = true, fault.Crash
		default:
			l.call = spanOf[e]
		}
		// A random run keeps only its last requests, so the call's own count comes first.
		if l.call != nil && e.Phase == history.OK && e.Requests == 0 && x.sentNothing(l.call) {
			l.Notes = []string{"without a request"}
		}
		lines = append(lines, l)
	}
	return lines
}

// undoes reports whether e resumes a hold at the very time at which it has expired. The client has then never given it up.
func undoes(e, earlier *history.Event) bool {
	return e.Op == history.OpResume && earlier.Op == history.OpExpire && e.Grant == earlier.Grant && e.Time() == earlier.Time()
}

// tookEffect returns when a fault began or ended. The end is recorded afterwards, when its target may have gone on.
func (x *excerpt) tookEffect(e *history.Event, span *Span) time.Duration {
	at := e.Time()
	if span == nil || span.Last != e || !e.Fault.Effect.Info().Blocks {
		return at
	}
	for _, q := range x.requests {
		if q.Client == e.Client && q.Delivered > max(span.From+x.slow, span.To-x.slow) {
			at = min(at, q.Delivered)
		}
	}
	return at
}

// changes reports whether an event changes who holds or wants the lock.
func (x *excerpt) changes(e *history.Event) bool {
	switch e.Op {
	case history.OpWork:
		at := e.Time()
		return x.spansOf[lane{e.Client, Work}].Any(at, at, func(s *Span) bool { return s.From == at && s.has(at) })
	case history.OpRenew, history.OpOutput, history.OpStart, history.OpExit: // a program may restart again and again
		return false
	}
	notGranted := e.Op == history.OpAcquire && e.Phase != history.OK
	return e.Phase != history.Invoke && !notGranted && !e.Held && !slices.Contains(quietOps, e.Op)
}

// qualifiers returns what tells an event from others like it, in parentheses: its lock, thread, grant and token.
func (x *excerpt) qualifiers(e *history.Event) string {
	var words []string
	if x.lockNumbers[e.Lock] > 1 {
		words = append(words, e.Lock)
	}
	at := e.Time()
	other := func(s *Span) bool {
		next := e.Phase != history.Invoke && s.From == at // in the simulator, a call begins at the instant that the last one returns
		return s.has(at) && !next && s.First.Lock == e.Lock && s.First.Process != e.Process
	}
	concurrent := x.processOf[e.Client] != e.Process &&
		(x.spansOf[lane{e.Client, Hold}].Any(at, at, other) || x.spansOf[lane{e.Client, Call}].Any(at, at, other))
	if e.Op == history.OpAcquire && concurrent {
		words = append(words, "another thread")
	}
	if e.Grant != 0 && (isGrant(e) || concurrent) {
		words = append(words, fmt.Sprint("grant ", e.Grant))
	}
	if e.Token != 0 && slices.Contains([]history.Op{history.OpAcquire, history.OpRead, history.OpWrite}, e.Op) {
		words = append(words, fmt.Sprint("token ", e.Token))
	}
	if len(words) == 0 {
		return ""
	}
	return " (" + strings.Join(words, ", ") + ")"
}

// sentNothing reports whether a client, whose requests were logged by then, exchanged nothing with the server during a call.
func (x *excerpt) sentNothing(call *Span) bool {
	logged := false
	for i := range x.Requests {
		if q := &x.Requests[i]; q.Client == call.Client && q.Sent <= call.To {
			if q.Sent >= call.From || q.Answered > call.From {
				return false
			}
			logged = true
		}
	}
	return logged && call.To <= x.to
}

// requestLines returns the lines of the requests, as they stood at the end of the excerpt.
func (x *excerpt) requestLines() (lines []*Line) {
	several := slices.ContainsFunc(x.requests, func(q wire.Request) bool { return q.Server > 0 })
	hasCalls := slices.ContainsFunc(x.spans, func(s *Span) bool { return s.Kind == Call })
	connections := x.connections()
	for _, q := range x.requests {
		failed := x.failed(&q)
		// The symptom may be a request itself, whose reply comes a moment later.
		end := x.to
		if x.isCited(&q) {
			end += x.slow
		}
		if q.Answered > end {
			q.Answered = 0
		}
		if q.Replied > end {
			q.Replied = 0
		}
		if q.Delivered > end {
			q.Delivered, q.Reply = 0, ""
		}
		l := Line{Kind: Request, Client: q.Client, Text: x.short.request(q.Text), Reply: x.short.request(q.Reply), effect: q.Fault, order: len(x.History)}
		l.failed, l.newError = failed, x.failsAnew(&q)
		l.namesTask, l.basis = x.namesTask(&q), x.bases[keyOf(&q)]
		l.frees = (q.Deletes != nil || q.Releases != wire.Hold{}) && q.Outcome() == wire.Applied
		if q.Fault != "" {
			if i := slices.IndexFunc(x.History, func(e history.Event) bool { return aimedAt(&e, &q) }); i >= 0 {
				l.Faulted, l.order = true, i // before what the clients do about the fault
			}
		}
		if several {
			l.Text = fmt.Sprintf("@%d %s", q.Server+1, l.Text)
		}
		if open := x.during(Call, q.Client, q.Sent); len(open) == 1 {
			l.call = open[0]
		} else if len(open) == 0 && hasCalls && len(x.during(Call, q.Client, q.Sent-1)) == 0 {
			l.Notes = []string{"in background"}
		}
		if own := connections[q.Client]; len(own) > 1 {
			l.Notes = append(l.Notes, fmt.Sprint("connection ", slices.Index(own, q.Connection)+1))
		}
		if q.Answered > 0 || q.Fault != "" || l.newError || x.to-q.Sent > x.slow { // or else it is merely on its way
			lines = append(lines, x.follow(l, &q)...)
		}
	}
	return lines
}

// isCited reports whether the checker cites q as a write of the lock's record.
func (x *excerpt) isCited(q *wire.Request) bool {
	return slices.ContainsFunc(x.cited, func(i int) bool {
		e := &x.History[i]
		return e.Op == history.OpClaim && e.Client == q.Client && q.Sent <= e.Time() && e.Time() <= max(q.Delivered, q.Answered)
	})
}

// connections returns the connections of each client in the order of their use, if the lock ends with its connection.
func (x *excerpt) connections() map[int][]int64 {
	if m := x.Params.Profile; m == nil || m.Takeover == 0 || !limits.Tied(*m, x.Params.TTL) {
		return nil
	}
	used := map[int][]int64{}
	for _, q := range x.requests {
		used[q.Client] = appendNew(used[q.Client], q.Connection)
	}
	return used
}

// follow completes the line of a request with what became of it. A delayed request or reply gets a second line.
func (x *excerpt) follow(l Line, q *wire.Request) []*Line {
	l.At, l.Undelivered, l.Unanswered = max(q.Sent, q.Delivered), q.Delivered == 0, q.Answered == 0
	later := l
	later.late, later.order = true, len(x.History)
	if q.Fault != "" && q.Fault.Info().OnMessage() {
		l.Notes = append(l.Notes, "fault: "+string(q.Fault))
	}
	out, back := q.Delivered-q.Sent, q.Answered-q.Delivered
	delayedBy := func(e fault.Effect) bool { return l.Faulted && q.Fault == e } // however briefly
	switch {
	case l.Undelivered:
		l.Notes = append(l.Notes, "not delivered")
	case out >= x.slow, delayedBy(fault.DelayRequest):
		l.At, l.Reply, l.Undelivered, l.Unanswered, l.frees = q.Sent, "", true, true, false
		l.Notes, later.Notes = append(l.Notes, "held up"), []string{"arrives, sent at " + Time(q.Sent)}
		return []*Line{&l, &later}
	case back >= x.slow, delayedBy(fault.DelayReply) && !l.Unanswered, x.otherFaultDuring(q):
		l.Reply, l.Unanswered = "", true
		later.order, later.At, later.Notes = -1, q.Answered, []string{"reply to the request of " + Time(l.At)}
		later.late = len(x.during(Fault, q.Client, q.Answered-back/2)) > 0 // or else the server let it wait
		return []*Line{&l, &later}
	case l.Unanswered && q.Replied-q.Delivered >= x.slow: // the server let it wait, and then the reply was lost
		l.At = q.Replied
		l.Notes = append(l.Notes, "sent at "+Time(q.Sent), "gets no reply")
	case l.Unanswered:
		l.Notes = append(l.Notes, "gets no reply")
	}
	return []*Line{&l}
}

// otherFaultDuring reports whether a fault hit another client while q waited in the server. That fault may have
// decided the reply, as a crash does that ends a transaction.
func (x *excerpt) otherFaultDuring(q *wire.Request) bool {
	return slices.ContainsFunc(x.History, func(e history.Event) bool {
		begins := e.Op == history.OpFault && e.Phase == history.Invoke
		return begins && e.Fault.Target != q.Client && q.Delivered < e.Time() && e.Time() < q.Answered
	})
}
