package report

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"reflect"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/executor"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
)

func TestMain(m *testing.M) {
	origin = func() (string, string) { return "v0.1.0", "2027-01-02" }
	slow.Main(m)
}

// FuzzAnyHistory checks that the rules and the reports assume nothing about a history that the
// checker does not validate. The histories are valid, but no workload would record them.
func FuzzAnyHistory(f *testing.F) {
	for seed := range uint64(60) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		g := historyGenerator{rand.New(rand.NewPCG(seed, 0))}
		p := g.params()
		text := historytest.Encode(p, g.events(p))
		defer func() {
			if r := recover(); r != nil {
				t.Errorf("%v\n%s\n%s", r, debug.Stack(), text)
			}
		}()
		if err := checkAndReport(t.Context(), text); err != nil {
			t.Errorf("%v\n%s", err, text)
		}
	})
}

// checkAndReport does with the text of a history what locksim check does, in every format.
func checkAndReport(ctx context.Context, text string) (err error) {
	r := new(executor.Result)
	if r.Params, r.History, err = history.Read(bytes.NewBufferString(text)); err != nil {
		return err
	}
	if r.Params.Kind.IsProbe() {
		explore.Check(ctx, r)
	} else {
		r.Verdict = linearizability.Check(ctx, r.Params, r.History)
	}
	r.Coverage = linearizability.CoverageOf(r.Params, r.History)
	_ = linearizability.Visualize(io.Discard, r.Params, r.History, "a") // fails if there is no hold
	s := Section{Result: r}
	if len(s.view().sampleFindings()) > 0 {
		if err := writeMarkdown(io.Discard, s); err != nil {
			return err
		}
	}
	return errors.Join(
		Terminal(io.Discard, TerminalOptions{}, s),
		Terminal(io.Discard, TerminalOptions{Verbose: true}, s),
		JSON(io.Discard, nil, s),
		JUnit(io.Discard, nil, s),
		HTML(io.Discard, s),
	)
}

// A historyGenerator makes random changes to a history, and keeps those that leave it valid. It finds
// the fields by reflection, so that it also covers those that are added later.
type historyGenerator struct{ *rand.Rand }

func pick[T any](g historyGenerator, values ...T) T { return values[g.IntN(len(values))] }

func (g historyGenerator) duration() time.Duration {
	if g.IntN(12) == 0 {
		return pick(g, 720*time.Hour, history.Forever, -1)
	}
	return pick(g, 0, 1, time.Millisecond, 100*time.Millisecond, time.Second, time.Second, 3*time.Second, time.Minute)
}

// change gives a random value to v, or to one of its fields if v is a struct.
func (g historyGenerator) change(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		g.change(v.Field(g.IntN(v.NumField())))
	case reflect.Pointer:
		if !v.IsNil() || v.Type() == reflect.TypeFor[*int]() {
			changed := reflect.New(v.Type().Elem())
			if !v.IsNil() {
				changed.Elem().Set(v.Elem())
			}
			g.change(changed.Elem())
			v.Set(changed)
		}
	case reflect.Slice:
		element := reflect.New(v.Type().Elem()).Elem()
		for range 4 {
			g.change(element)
		}
		v.Set(reflect.Append(v.Slice3(0, v.Len(), v.Len()), element))
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.String:
		v.SetString(pick(g, "", "a", "b", "(", "fixed", "renewed", "connection", "permanent", "at-most-once"))
	case reflect.Int64:
		v.SetInt(int64(g.duration()))
	case reflect.Int, reflect.Int32:
		v.SetInt(pick[int64](g, -1, 0, 1, 1, 2, 2, 3, 1000))
	case reflect.Uint8, reflect.Uint64:
		v.SetUint(g.Uint64N(5))
	}
}

func (g historyGenerator) params() history.Params {
	p := history.Params{TTL: time.Second, Clients: pick(g, 0, 3), Profile: new(history.Profile)}
	p.Kind = pick(g, history.KindRandom, history.KindLibrary, history.KindLeader, history.KindTasks, "other")
	switch p.Kind {
	case history.KindRandom:
		p.Profile = nil
	case history.KindLeader:
		p.Profile.Work.Every = history.Duration(100 * time.Millisecond)
	case history.KindTasks:
		p.Contract.Delivery = history.AtLeastOnce
	}
	for range g.IntN(100) {
		changed := p
		guarantees, _ := oracle.Decode(p.Oracle)
		g.change(reflect.ValueOf(pick[any](g, &changed, &changed, &changed.Promises, &guarantees, &changed.Profile)).Elem())
		changed.Oracle = guarantees.Encode()
		if _, err := oracle.Decode(changed.Oracle); err == nil && changed.Kind == p.Kind && changed.Validate() == nil {
			p = changed
		}
	}
	return p
}

func (g historyGenerator) events(p history.Params) (h history.Events) {
	ops := []history.Op{history.OpAcquire, history.OpAcquire, history.OpWork, history.OpTask, history.OpFault, history.OpRequest}
	for range 12 {
		ops = append(ops, history.Op(g.IntN(64)))
	}
	at := time.Duration(0)
	for range g.IntN(500) {
		e := g.event(h, ops)
		e.At = int64(at + g.duration())
		if e.Validate() != nil || e.Time() > cmp.Or(p.End, history.Forever) {
			continue
		}
		if longer := append(slices.Clip(h), e); linearizability.Validate(p, longer) == nil {
			h = longer
			at = e.Time()
			ops = append(ops, e.Op) // prefer the operations that this kind of run allows
		}
	}
	return h
}

// event returns an event that may be invalid. Most events of a valid history refer to an earlier one.
func (g historyGenerator) event(h history.Events, ops []history.Op) history.Event {
	client := g.IntN(3)
	e := history.Event{Op: pick(g, ops...), Client: client, Process: client + 3*len(h), Lock: pick(g, "a", "a", "")}
	if len(h) > 0 && g.IntN(3) > 0 {
		o := pick(g, h[max(0, len(h)-6):]...)
		e = history.Event{Op: e.Op, Client: o.Client, Process: o.Process, Lock: o.Lock, Mode: o.Mode, Grant: o.Grant}
		if o.Phase == history.Invoke {
			e.Op = o.Op
			e.Fault = o.Fault
		}
	}
	e.Phase = pick(g, history.Invoke, history.OK, history.OK, history.Fail, history.Info)
	switch {
	case e.Op == history.OpAcquire && e.Phase == history.OK:
		e.Grant = int64(len(h))
	case e.Op == history.OpTask, e.Op == history.OpSubmit:
		e.Task = pick(g, "a", "b")
	case e.Op == history.OpRequest && g.IntN(2) == 0:
		e.Task = pick(g, "a", "b")
		e.Claims = pick(g, false, true)
		e.Acknowledges = !e.Claims
	case e.Op == history.OpFault && e.Fault == nil:
		e.Fault = new(pick(g, pick(g, fault.Effects()...).Forms()...))
		e.Client = max(0, e.Fault.Target)
	}
	if e.Validate() != nil {
		return e
	}
	for range g.IntN(8) {
		changed := e
		g.change(reflect.ValueOf(&changed).Elem())
		changed.Fault = e.Fault
		if changed.Validate() == nil {
			e = changed
		}
	}
	return e
}
