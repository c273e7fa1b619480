package reference

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Mutate returns a runtime on which package lock has the bug of the named mutant. It panics unless
// that bug is in one of the lock's rules.
func Mutate(rt lock.Runtime, name string) lock.Runtime {
	m := mutatingRuntime{rt, mutations[name]}
	if m.rules == nil {
		panic(fmt.Sprintf("reference: no mutant %q replaces a rule", name))
	}
	if t, ok := rt.(timeouter); ok {
		return struct {
			mutatingRuntime
			timeouter
		}{m, t}
	}
	return m
}

// timeouter is the optional part of a lock.Runtime.
type timeouter interface {
	WithTimeoutCause(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc)
}

type mutatingRuntime struct {
	lock.Runtime
	rules []replacement
}

// ReplaceLockRules is called by package lock with a pointer to each of its rules.
func (r mutatingRuntime) ReplaceLockRules(rules ...any) {
	for _, replace := range r.rules {
		if !slices.ContainsFunc(rules, replace) {
			panic("reference: a mutant replaces a rule that package lock does not have")
		}
	}
}

// A replacement overwrites *rule if that has its type, and reports whether it did.
type replacement = func(rule any) bool

// wrap replaces the rule of type F with one that is made from the correct rule.
func wrap[F any](broken func(correct F) F) replacement {
	return func(rule any) bool {
		f, ok := rule.(*F)
		if ok {
			*f = broken(*f)
		}
		return ok
	}
}

// set replaces the rule of type F.
func set[F any](broken F) replacement { return wrap(func(F) F { return broken }) }

type leaseEnd = func(sentAt, learnedAt, ttl time.Duration, driftPPM int64) time.Duration

// forever is longer than any run.
const forever = 366 * 24 * time.Hour

// mutations are the broken rules by the name of their mutant. Mutants describes each.
var mutations = map[string][]replacement{
	"lease-from-reply": {wrap(func(correct leaseEnd) leaseEnd {
		return func(_, learnedAt, ttl time.Duration, driftPPM int64) time.Duration {
			return correct(learnedAt, learnedAt, ttl, driftPPM)
		}
	})},
	"no-local-end": {set(func(sentAt, _, _ time.Duration, _ int64) time.Duration { return sentAt + forever })},
	"no-drift-margin": {
		set(func(sentAt, _, ttl time.Duration, _ int64) time.Duration { return sentAt + ttl }),
		set(func(seenAt, ttl time.Duration, _ int64) time.Duration { return seenAt + ttl }),
	},
	"early-takeover":       {set(func(seenAt, ttl time.Duration, _ int64) time.Duration { return seenAt + ttl/2 })},
	"beat-ignored":         {set(func(_, _ uint64) bool { return true })},
	"downgrade-blind":      {set(func(_, _ string) bool { return true })},
	"reader-joins-writer":  {set(func(_, want lock.Mode) bool { return want == lock.Shared })},
	"writer-joins-readers": {set(func(held, _ lock.Mode) bool { return held == lock.Shared })},
	"several-not-sorted":   {set(slices.Clone[[]string])},

	"token-not-raised":        {keepToken((*write).takesOver)},
	"waiter-token-not-raised": {keepToken((*write).servesTicket)},
	"downgrade-same-token":    {keepToken((*write).downgrades)},
	"reader-token-not-raised": {keepToken((*write).admitsReader)},
	"release-drops-readers":   {rewrite(dropReaders)},
}

// record is the part of a lease record that mutants read and change.
type record struct {
	Token   uint64    `json:"token"`
	Mode    lock.Mode `json:"mode"`
	Holders []entry   `json:"holders"`
	Served  uint64    `json:"served"`
}

// entry is a holder. It is a map, so that it keeps the fields that no mutant knows.
type entry map[string]any

// parse returns the record in value, or the zero record if value is not one.
func parse(value []byte) (r record) {
	d := json.NewDecoder(bytes.NewReader(value))
	d.UseNumber()
	_ = d.Decode(&r)
	return r
}

// write is a change that owner is about to make to a record.
type write struct {
	owner         string
	before, after record
}

// has reports whether one of the entries is the writer's.
func (w *write) has(entries []entry) bool {
	return slices.ContainsFunc(entries, func(e entry) bool { return e["owner"] == w.owner })
}

// These tell apart the writes that raise the token.
func (w *write) takesOver() bool    { return len(w.before.Holders) > 0 && !w.has(w.before.Holders) }
func (w *write) servesTicket() bool { return w.after.Served > w.before.Served }
func (w *write) admitsReader() bool { return w.after.Mode == lock.Shared && !w.downgrades() }

func (w *write) downgrades() bool {
	return w.before.Mode == lock.Exclusive && w.after.Mode == lock.Shared &&
		w.has(w.before.Holders) && w.has(w.after.Holders)
}

// rewrite lets edit change every record before it is written. edit reports whether it did.
func rewrite(edit func(*write) bool) replacement {
	return set(func(owner string, before, after []byte) []byte {
		w := &write{owner, parse(before), parse(after)}
		if !edit(w) {
			return after
		}
		var fields map[string]json.RawMessage
		edited, _ := json.Marshal(w.after)
		_ = json.Unmarshal(after, &fields)
		_ = json.Unmarshal(edited, &fields) // keeps the other fields
		edited, _ = json.Marshal(fields)
		return edited
	})
}

// keepToken makes a grant repeat the last token, if when returns true.
func keepToken(when func(*write) bool) replacement {
	return rewrite(func(w *write) bool {
		if w.before.Token == 0 || w.after.Token == w.before.Token || !when(w) {
			return false
		}
		w.after.Token = w.before.Token
		return true
	})
}

// dropReaders makes a reader that leaves remove the other readers too.
func dropReaders(w *write) bool {
	if !w.has(w.before.Holders) || w.has(w.after.Holders) {
		return false
	}
	w.after.Mode, w.after.Holders = "", nil
	return true
}
