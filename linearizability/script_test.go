package linearizability

import (
	"cmp"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// script builds a history from items separated by semicolons. Times are in nanoseconds, and
// events are sorted by time, then by their order in the script. It panics on a syntax error.
//
//	TTL=100 Tokens NoRetake=0     fields of Params, Promises or RequestBudget
//	acquire c0 1-2                a call of client 0 that returns ok; "1-" never returns
//	acquire c1 3-4 fail Holder=1  another phase, and fields of Event
//	expire c0 9                   a single event
//	paused c0 5-7                 also "disturbed c0 5-7" and "stall c-1 5-7"
//
// By default the lock is "a", each item has its own process, grants and their tokens count from
// 1, a call sends one request, and an item refers to its client's last acquire in the script.
func script(text string) (Params, History) {
	s := scriptState{grant: map[int]Event{}, acquire: map[int]Event{}}
	for process, item := range strings.Split(text, ";") {
		words := strings.Fields(item)
		if len(words) > 0 && words[0][0] >= 'a' {
			s.item(process, words)
			continue
		}
		for _, w := range words {
			setField(w, &s.p, &s.p.Promises, &s.p.Promises.Requests)
		}
	}
	return s.p, byTime(s.h)
}

func byTime(h History) History {
	slices.SortStableFunc(h, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
	return h
}

type scriptState struct {
	p              Params
	h              History
	grants         int64
	grant, acquire map[int]Event // the last of each client
}

func (s *scriptState) item(process int, words []string) {
	client := int(number(words[1][1:]))
	from, to, isCall := strings.Cut(words[2], "-")
	op, isOp := opNamed(words[0])
	if !isOp {
		s.interval(words[0], Interval{client, time.Duration(number(from)), time.Duration(number(to))})
		return
	}
	e := s.defaults(Event{At: number(from), Client: client, Process: process, Op: op, Phase: Ok, Lock: "a"})
	for _, w := range words[3:] {
		if phase, ok := phaseNamed(w); ok {
			e.Phase = phase
		} else if mode, ok := modeNamed(w); ok {
			e.Mode = mode
		} else {
			setField(w, &e)
		}
	}
	if !isCall {
		s.h = append(s.h, e)
		return
	}
	invoke := Event{At: e.At, Client: client, Process: e.Process, Op: op, Phase: Invoke, Lock: e.Lock, Mode: e.Mode, Grant: e.Grant, Try: e.Try}
	switch op {
	case OpRenew:
		invoke.Renews, e.Renews = e.Renews, false
	case OpStore:
		invoke.Value = e.Value
	case OpAcquire:
		s.acquire[client] = e
	}
	if s.h = append(s.h, invoke); to == "" {
		return
	}
	e.At, e.Try = number(to), false
	if op == OpAcquire && e.Phase == Ok {
		s.grants++
		if e.Grant = s.grants; e.Token == 0 && !slices.Contains(words, "Token=0") {
			e.Token = uint64(s.grants)
		}
		s.grant[client] = e
	}
	s.h = append(s.h, e)
}

func (s *scriptState) defaults(e Event) Event {
	switch e.Op {
	case OpAcquire, OpRenew, OpRelease, OpInspect:
		e.Requests = 1
	case OpExpire, OpLost, OpResume, OpCrash, OpGiveUp, OpTamper:
		e.Phase = Info
	}
	switch e.Op {
	case OpAcquire, OpInspect, OpTamper:
	case OpCrash, OpClose, OpTasks:
		e.Lock = ""
	case OpGiveUp:
		e.Process, e.Lock = s.acquire[e.Client].Process, s.acquire[e.Client].Lock
	default:
		e.Grant, e.Lock = s.grant[e.Client].Grant, s.grant[e.Client].Lock
	}
	return e
}

func (s *scriptState) interval(kind string, i Interval) {
	switch kind {
	case "paused":
		s.p.Faulty = append(s.p.Faulty, i)
	case "disturbed":
		s.p.Disturbed = append(s.p.Disturbed, i)
	case "stall":
		s.p.Stalls = append(s.p.Stalls, Stall{i.From, i.To})
	default:
		panic("script: unknown item " + kind)
	}
}

// setField applies "Name=value", or "Name" for true, to the first struct that has the field.
// "Requests.Release" names a field of a field.
func setField(word string, structs ...any) {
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

// number parses an integer, "forever", or the name of a ReleaseProof.
func number(text string) int64 {
	if proof := slices.Index(releaseProofNames[:], text); proof >= 0 {
		return int64(proof)
	}
	if text == "forever" {
		return int64(Forever)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		panic(err)
	}
	return n
}
