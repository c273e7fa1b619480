// Package backendtest is the conformance suite for [lock.Store]. Its cases return
// errors instead of taking a *testing.T, so a program can use them to check a real
// server. The author of a backend should call locktest.Backend instead, which runs these
// cases and then tests the store under faults. To run only the cases, loop over [Cases]:
//
//	for _, c := range backendtest.Cases() {
//		t.Run(c.Name, func(t *testing.T) {
//			if why := c.Skip(store); why != "" {
//				t.Skip(why)
//			}
//			if err := c.Run(t.Context(), store, options); err != nil {
//				t.Error(err)
//			}
//		})
//	}
//
// A case fails if it observes a broken guarantee or cannot finish; the error says
// which, and quotes the contract. Passing does not prove a store correct: races are
// provoked, not enumerated, and only [ExtendedCases] inject faults. The server must stay
// up, and nothing else may write under Options.Prefix. An indefinite error without a fault
// fails the case, because the state of the key is then unknown.
//
// The cases make no assumption about latency other than Options.Timeout. A call
// that does not return after its context is done is reported, and its goroutine is
// leaked.
//
// Begin with [Case]. The cases are in the files cases_*.go, by topic.
package backendtest

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// Options configures a run. The zero value is valid.
type Options struct {
	// Prefix is the prefix of almost every key that the cases use. Each case adds a
	// random part, so runs may share a store. The default is "backendtest".
	Prefix string
	// Other is an optional second handle on the same data, ideally with its own
	// connection. With it, the cases also check that one client sees the writes of
	// another.
	Other lock.Store
	// Parallel is the number of concurrent clients, at least 2. The default is 8.
	Parallel int
	// Rounds is how often a case repeats a step that may fail only intermittently.
	// The default is 25.
	Rounds int
	// Timeout limits each step that must complete. A whole case may take six times as
	// long, plus ten times Case.Waits. The default is 10 s.
	Timeout time.Duration
	// Log, if not nil, is called by [Run] with the outcome of each case. Its
	// arguments are those of fmt.Printf.
	Log func(format string, args ...any)
}

func (o Options) withDefaults() Options {
	o.Prefix = cmp.Or(o.Prefix, "backendtest")
	o.Parallel = cmp.Or(o.Parallel, 8)
	o.Rounds = cmp.Or(o.Rounds, 25)
	o.Timeout = cmp.Or(o.Timeout, 10*time.Second)
	if o.Log == nil {
		o.Log = func(string, ...any) {}
	}
	return o
}

func (o Options) validate() error {
	switch {
	case o.Parallel < 0 || o.Parallel == 1:
		return fmt.Errorf("backendtest: Options.Parallel %d is less than 2", o.Parallel)
	case o.Rounds < 0:
		return fmt.Errorf("backendtest: Options.Rounds %d is negative", o.Rounds)
	case o.Timeout < 0:
		return fmt.Errorf("backendtest: Options.Timeout %v is negative", o.Timeout)
	}
	return nil
}

// Case is the test of one guarantee.
type Case struct {
	// Name is short and stable, and suitable as a subtest name.
	Name string
	// Guarantee is the part of the contract that the case tests, in the words of the
	// comments of [lock.Store] and the types around it. A failure may quote another part.
	Guarantee string
	// Waits is about how long the case waits on purpose, however fast the store is.
	Waits time.Duration

	// needs returns the reason to skip a store, or "". It is nil if the case applies
	// to every store.
	needs func(lock.Store) string
	run   func(*env)
}

// Skip returns the reason why the case does not apply to store, or "" if it does.
func (c Case) Skip(store lock.Store) string {
	if c.needs == nil {
		return ""
	}
	return c.needs(store)
}

// Run runs the case and returns nil if the guarantee held or does not apply. The
// error names the case and quotes the contract. Run tries to delete the keys that the
// case created.
func (c Case) Run(ctx context.Context, store lock.Store, options Options) error {
	if err := options.validate(); err != nil {
		return err
	}
	if c.Skip(store) != "" {
		return nil
	}
	options = options.withDefaults()
	ctx, cancel := context.WithTimeoutCause(ctx, 6*options.Timeout+10*c.Waits, errCaseTimeout)
	defer cancel()
	e := &env{Options: options, store: store, id: rand.Text()[:12], ctx: ctx, guarantee: c.Guarantee,
		keys: new(sync.Map), failure: make(chan error, 1)}
	err := e.runUntil(ctx, func() { c.run(e) })
	if err != nil {
		err = quote(err, callsEnd)
	}
	e.cleanUp()
	if len(e.failure) > 0 {
		err = <-e.failure
	}
	if err != nil {
		return fmt.Errorf("%s: %w", c.Name, err)
	}
	return nil
}

// Run runs every one of [Cases] that applies to store, in sequence, and returns their errors
// joined, or nil if all passed.
func Run(ctx context.Context, store lock.Store, options Options) error {
	if err := options.validate(); err != nil {
		return err
	}
	log := options.withDefaults().Log
	var failures []error
	for _, c := range Cases() {
		if why := c.Skip(store); why != "" {
			log("skip %s: %s", c.Name, why)
			continue
		}
		if ctx.Err() != nil {
			failures = append(failures, fmt.Errorf("%s: not run: %w", c.Name, context.Cause(ctx)))
			continue
		}
		err := c.Run(ctx, store, options)
		if err != nil {
			failures = append(failures, err)
			log("FAIL %v", err)
			continue
		}
		log("ok   %s", c.Name)
	}
	return errors.Join(failures...)
}

// Cases returns the cases that need nothing but an open store. The most basic come first,
// so that the first failure is the most informative.
func Cases() []Case {
	return slices.Concat(basicCases, revisionCases, deleteCases, readCases, dataCases, contentionCases,
		contextCases, watchCases, listCases, scanCases)
}

// errCaseTimeout is the context cause when a case times out.
var errCaseTimeout = errors.New("the case took longer than Options.Timeout allows")
