// Package historytest builds histories for the tests of packages history and linearizability.
package historytest

import (
	"bytes"
	"cmp"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/oracle"
)

// Parse builds a history from items separated by semicolons. Times are in nanoseconds, and
// events are sorted by time, then by their order in the script. It panics on a syntax error.
//
//	TTL=100 Tokens NoRetake=0     fields of Params, Promises or oracle.Guarantees
//	acquire c0 1-2                a call of client 0 that returns ok; "1-" never returns
//	acquire c1 3-4 fail Holder=0  another phase, and fields of Event
//	expire c0 9                   a single event
//	paused c0 5-7                 also "disturbed c0 5-7", "outage c0 5-7", "denied c0 5-7" and "stall c-1 5-7"
//	unanswered c0 5-7             an element of Params.Unanswered
//	round-trip c0 5               the next element of Params.RoundTrips
//	cut! c0 5-7                   a fault (see [Fault]), or an event that occurs only in probes
//	lost-writes c-1 5-5           an element of Params.LostWrites
//
// By default the lock is "a", each item has its own process, grants and their tokens count from
// 1, a call sends one request, and an item refers to its client's last acquire in the script.
func Parse(text string) (history.Params, history.Events) {
	s := scriptState{grant: map[int]history.Event{}, acquire: map[int]history.Event{}}
	var guarantees oracle.Guarantees
	for process, item := range strings.Split(text, ";") {
		words := strings.Fields(item)
		if len(words) > 0 && words[0][0] >= 'a' {
			s.item(process, words)
			continue
		}
		for _, w := range words {
			SetField(w, &s.p, &s.p.Promises, &guarantees, &s.p.Contract)
		}
	}
	if guarantees != (oracle.Guarantees{}) {
		s.p.Oracle = guarantees.Encode()
	}
	return s.p, Sort(s.h)
}

// Fault returns a fault of a client or the server for a name such as "cut!", or nil if the name is unknown.
func Fault(name string, client int) *fault.Fault {
	return map[string]*fault.Fault{
		"delay!":       {Effect: fault.Hold, Target: client},
		"late!":        {Effect: fault.DelayRequest, Target: client, Trigger: fault.Trigger{Nth: 1}},
		"reset!":       {Effect: fault.ResetRequest, Target: client, Trigger: fault.Trigger{Nth: 1}},
		"kill-main!":   {Effect: fault.KillMain, Target: client},
		"cut!":         {Effect: fault.Partition, Target: client},
		"pause!":       {Effect: fault.Pause, Target: client},
		"half-open!":   {Effect: fault.HalfOpen, Target: client},
		"terminate!":   {Effect: fault.Terminate, Target: client},
		"slow!":        {Effect: fault.SlowTask, Target: client},
		"task-error!":  {Effect: fault.TaskError, Target: client},
		"restart!":     {Effect: fault.StoreRestart, Target: fault.Store},
		"skew!":        {Effect: fault.ClockOffset, Target: client, Amount: 1},
		"jump!":        {Effect: fault.ClockJump, Target: client, Amount: 1},
		"outage!":      {Effect: fault.StoreDown, Target: fault.Store},
		"store-clock!": {Effect: fault.StoreClock, Target: fault.Store, Amount: int64(time.Hour)},
		"lost-write!":  {Effect: fault.LostWrite, Target: fault.Store, Amount: 1},
	}[name]
}

// Sort sorts h by time, keeping the order of simultaneous events, and returns it.
func Sort(h history.Events) history.Events {
	slices.SortStableFunc(h, func(a, b history.Event) int { return cmp.Compare(a.At, b.At) })
	return h
}

type scriptState struct {
	p              history.Params
	h              history.Events
	grants         int64
	grant, acquire map[int]history.Event // the last of each client
}

func (s *scriptState) item(process int, words []string) {
	client := int(number(words[1][1:]))
	from, to, isCall := strings.Cut(words[2], "-")
	op, isOp := Named(words[0], history.OpStore)
	if name, ofProbe := strings.CutSuffix(words[0], "!"); ofProbe {
		op, isOp = Named(name, history.OpExpect)
	}
	injected := Fault(words[0], client)
	if injected != nil {
		op, isOp, client = history.OpFault, true, max(0, injected.Target)
	}
	if !isOp {
		to = cmp.Or(to, from)
		s.interval(words[0], history.Interval{Client: client, From: time.Duration(number(from)), To: time.Duration(number(to))})
		return
	}
	e := s.defaults(history.Event{At: number(from), Client: client, Process: process, Op: op, Phase: history.OK, Lock: "a", Fault: injected})
	for _, w := range words[3:] {
		if phase, ok := Named(w, history.Info); ok {
			e.Phase = phase
		} else if mode, ok := Named(w, history.Shared); ok {
			e.Mode = mode
		} else {
			SetField(w, &e)
		}
	}
	if !isCall {
		s.h = append(s.h, e)
		return
	}
	invoke := history.Event{At: e.At, Client: client, Process: e.Process, Op: op, Phase: history.Invoke,
		Lock: e.Lock, Task: e.Task, Mode: e.Mode, Grant: e.Grant, Fault: e.Fault, Try: e.Try, HasLimit: e.HasLimit, Background: e.Background, Slow: e.Slow}
	switch op {
	case history.OpStore:
		invoke.Value = e.Value
	case history.OpAcquire:
		s.acquire[client] = e
	}
	s.h = append(s.h, invoke)
	if to == "" {
		return
	}
	e.At, e.Options = number(to), history.Options{AutoRenew: e.AutoRenew, Fenced: e.Fenced}
	if op == history.OpAcquire && e.Phase == history.OK {
		s.grants++
		e.Grant = s.grants
		if e.Token == 0 && !slices.Contains(words, "Token=0") {
			e.Token = uint64(s.grants)
		}
		s.grant[client] = e
	}
	s.h = append(s.h, e)
}

func (s *scriptState) defaults(e history.Event) history.Event {
	switch e.Op {
	case history.OpAcquire, history.OpRenew, history.OpRelease, history.OpInspect:
		e.Requests = 1
	case history.OpExpire, history.OpLost, history.OpResume, history.OpCrash, history.OpGiveUp, history.OpTamper,
		history.OpStart, history.OpRequest, history.OpCancel, history.OpSubmit, history.OpSkip:
		e.Phase = history.Info
	}
	switch e.Op {
	case history.OpAcquire, history.OpInspect, history.OpTamper, history.OpRequest:
	case history.OpCrash, history.OpClose, history.OpFault, history.OpStall, history.OpStart, history.OpSkip, history.OpExpect,
		history.OpExit, history.OpSubmit, history.OpTask, history.OpDrain:
		e.Lock = ""
	case history.OpGiveUp:
		e.Process, e.Lock = s.acquire[e.Client].Process, s.acquire[e.Client].Lock
	default:
		e.Grant, e.Lock = s.grant[e.Client].Grant, s.grant[e.Client].Lock
	}
	return e
}

func (s *scriptState) interval(kind string, i history.Interval) {
	switch kind {
	case "paused":
		s.p.Paused = append(s.p.Paused, i)
	case "disturbed":
		s.p.Disturbed = append(s.p.Disturbed, i)
	case "outage":
		s.p.Outages = append(s.p.Outages, i)
	case "unanswered":
		s.p.Unanswered = append(s.p.Unanswered, i)
	case "denied":
		s.p.Denials = append(s.p.Denials, i)
	case "round-trip":
		s.p.RoundTrips = append(s.p.RoundTrips, i.From)
	case "lost-writes":
		s.p.LostWrites = append(s.p.LostWrites, i.From)
	case "stall":
		s.p.Stalls = append(s.p.Stalls, history.Stall{From: i.From, To: i.To})
	default:
		panic("script: unknown item " + kind)
	}
}

// SetField applies "Name=value", or "Name" for true, to the first struct that has the field.
// "Requests.Release" names a field of a field.
func SetField(word string, structs ...any) {
	path, value, _ := strings.Cut(word, "=")
	for _, s := range structs {
		f := reflect.ValueOf(s).Elem()
		for name := range strings.SplitSeq(path, ".") {
			if f.IsValid() {
				f = f.FieldByName(name)
			}
		}
		switch {
		case !f.IsValid():
			continue
		case f.Type() == reflect.TypeFor[*int]():
			f.Set(reflect.ValueOf(new(int(number(value)))))
		case f.CanInt():
			f.SetInt(number(value))
		case f.CanUint():
			f.SetUint(uint64(number(value)))
		case f.Kind() == reflect.Bool:
			f.SetBool(value != "0")
		default:
			f.SetString(value)
		}
		return
	}
	panic("script: unknown field " + word)
}

// Named returns the constant, up to last, whose String method returns name.
func Named[T interface {
	~uint8
	String() string
}](name string, last T) (T, bool) {
	for v := range last + 1 {
		if v.String() == name {
			return v, true
		}
	}
	return 0, false
}

// number parses an integer, "forever", or the name of a ReleaseProof.
func number(text string) int64 {
	if proof, ok := Named(text, history.ReleaseProvesHeld); ok {
		return int64(proof)
	}
	if text == "forever" {
		return int64(history.Forever)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		panic(err)
	}
	return n
}

// Contended returns a valid history of one contended lock. Each client waits for it, renews it a
// few times and releases it. Occasionally a holder crashes, its lease expires, its release has an
// unknown outcome, or a waiter is refused.
func Contended(clients, operations int, seed uint64) (history.Params, history.Events) {
	p := history.Params{TTL: 10 * time.Second, NoticeSlack: time.Second, LivenessTTLs: 5}
	p.Promises = history.LeasePromises(p.TTL, 0)
	p.Promises.Tokens, p.Promises.LossNotice = true, true
	r := rand.New(rand.NewPCG(seed, 1))
	h := make(history.Events, 0, 2*operations+16)
	now, grants, next := int64(0), int64(0), clients
	process := make([]int, clients)
	waiting := make([]bool, clients)
	for c := range process {
		process[c] = c
	}
	pass := func(most time.Duration) { now += 1 + r.Int64N(int64(most)) }
	add := func(c int, op history.Op, phase history.Phase, grant int64) *history.Event {
		h = append(h, history.Event{At: now, Client: c, Process: process[c], Lock: "a", Op: op, Phase: phase, Grant: grant})
		return &h[len(h)-1]
	}
	for len(h) < 2*operations {
		holder := r.IntN(clients)
		for c := range clients {
			if !waiting[c] && (c == holder || r.IntN(2) == 0) {
				pass(time.Millisecond)
				add(c, history.OpAcquire, history.Invoke, 0)
				waiting[c] = true
			}
		}
		pass(10 * time.Millisecond)
		grants++
		add(holder, history.OpAcquire, history.OK, grants).Token = uint64(grants)
		waiting[holder] = false
		for range r.IntN(4) {
			pass(3 * time.Second)
			add(holder, history.OpRenew, history.Invoke, grants)
			pass(5 * time.Millisecond)
			add(holder, history.OpRenew, history.OK, grants)
		}
		for c := range clients {
			if c != holder && waiting[c] && r.IntN(4) == 0 {
				add(c, history.OpAcquire, history.Fail, 0).Holder = &holder
				waiting[c] = false
			}
		}
		pass(time.Second)
		switch r.IntN(20) {
		case 0:
			add(holder, history.OpCrash, history.Info, 0)
			process[holder] = next
			next++
			now += int64(p.TTL)
		case 1:
			now += int64(p.TTL)
			add(holder, history.OpExpire, history.Info, grants)
			add(holder, history.OpLost, history.Info, grants)
		case 2:
			add(holder, history.OpRelease, history.Invoke, grants)
			pass(time.Second)
			add(holder, history.OpRelease, history.Info, grants)
			process[holder] = next
			next++
			now += int64(p.TTL)
		default:
			add(holder, history.OpRelease, history.Invoke, grants)
			pass(5 * time.Millisecond)
			add(holder, history.OpRelease, history.OK, grants)
		}
	}
	p.End = time.Duration(now)
	return p, h
}

// Encode returns the history file for p and h, or the error message if it cannot be written.
func Encode(p history.Params, h history.Events) string {
	var b bytes.Buffer
	if err := history.Write(&b, p, h); err != nil {
		return err.Error()
	}
	return b.String()
}
