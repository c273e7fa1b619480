package reference

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// A mutation gives package lock a bug. The lock has no hook for that, so a mutation replaces what the
// lock is built from, and makes it see or store something other than it should.
type mutation func(*parts)

// parts are what a client is built from.
type parts struct {
	store lock.Store
	cfg   lock.Config
	wrap  func(refLease) subject.Lease
	env   subject.Env // as it is without the mutation
}

// A mutant describes the reference lock with one mutation.
type mutant struct {
	name, summary string
	breaks        string
	mutate        mutation
}

// The properties that several mutants break.
const (
	exclusion    = "mutual-exclusion"
	tokenOrder   = "token-order"
	linearizable = "lock-linearizability"
	fairness     = "fairness"
	handOff      = "hand-off"
)

// portableMutants need nothing but a store and a configuration; see Mutate.
var portableMutants = []mutant{
	{"lease-from-reply", "counts its lease from the reply instead of the request", exclusion, leaseFromReply},
	{"no-local-end", "relies on its lease until the store says otherwise", exclusion, noLocalEnd},
	{"no-drift-margin", "assumes that all clocks run at the same rate", exclusion, noDriftMargin},
	{"early-takeover", "takes over after half a lease", exclusion, earlyTakeover},
	{"beat-ignored", "does not notice that a holder renews", exclusion, beatIgnored},
	{"token-not-raised", "takes over with the old token", tokenOrder, tokenNotRaised},
}

var plainMutants = []mutant{
	{"data-remembered", "returns the data that its client stored last, ignoring other writers", "data-kept", dataRemembered},
	{"deletion-ignored", "goes on renewing a lock whose record was deleted", "recovery", deletionIgnored},
	{"reader-token-not-raised", "reads with the token of the writer before it", tokenOrder, readerTokenNotRaised},
	{"reader-joins-writer", "lists itself as a reader while another client writes", exclusion, readerJoinsWriter},
	{"writer-joins-readers", "writes without waiting for the readers", exclusion, writerJoinsReaders},
	{"release-drops-readers", "frees the lock when one of several readers leaves", exclusion, releaseDropsReaders},
	{"evicted-by-read", "drops a reader whose key a read misses (fault stale-read)", exclusion, evictedByRead},
	{"acquire-not-undone", "does not undo the write of a failed acquire", handOff, acquireNotUndone},
	{"unanswered-is-failure", "treats a lost reply as a failure", linearizable, guessOutcome(lock.ErrRefused)},
	{"unanswered-is-success", "treats a lost reply as a success", exclusion, guessOutcome(nil)},
	{"heartbeat-not-joined", "sends one more heartbeat after its release", linearizable, renewAfterRelease},
	{"renewals-fail", "sends its renewals, but none succeeds", "lease-renewed", renewalsFail},
	{"wall-clock", "measures leases with the wall clock", exclusion, func(p *parts) { p.setClock(p.env.Wall) }},
	{"clock-stops-in-suspend", "measures leases with a clock that stops during suspend", exclusion, func(p *parts) { p.setClock(p.env.Monotonic) }},
}

// blindMutants need Subject.Raw.
var blindMutants = []mutant{
	{"takeover-blind", "takes over even if the record has changed", exclusion,
		blind(func(next record, acquiring bool) bool { return next.holder() != nil && acquiring })},
	{"renew-blind", "renews even if the record has changed", exclusion,
		blind(func(next record, acquiring bool) bool { return next.holder() != nil && !acquiring })},
	{"release-blind", "releases even if another client holds the lock", exclusion,
		blind(func(next record, acquiring bool) bool { return next.holder() == nil && !acquiring })},
}

// fairMutants have Config.Fair.
var fairMutants = []mutant{
	{"waiter-token-not-raised", "takes the lock in its turn with the old token", tokenOrder, waiterTokenNotRaised},
	{"queue-ignored", "waits without a place in the queue", fairness, func(p *parts) { p.cfg.Fair = false }},
	{"try-ignores-queue", "lets a try pass those that wait", fairness, ticketsIgnored(func(o subject.Options) bool { return o.Try })},
	{"reader-passes-writer", "lets readers in while a writer waits", fairness, ticketsIgnored(func(o subject.Options) bool { return o.Shared })},
	{"ticket-left-behind", "keeps its place in the queue when it gives up", handOff, ticketLeftBehind},
}

// Mutants returns variants of the reference lock, and of RWLock, with one injected bug each.
func Mutants() []subjects.Subject {
	all := []subjects.Subject{
		mutantOf(Semaphore(), "extra-permit", "a semaphore with one permit too many", exclusion,
			semaphore{permits: semaphoreHolders + 1}.open),
		mutantOf(Semaphore(), "permit-leaked", "a semaphore whose clients leak a second permit", "progress",
			semaphore{permits: semaphoreHolders, leaks: true}.open),
		skewMutant(),
	}
	add := func(base subjects.Subject, fair bool, mutants []mutant) {
		for _, m := range mutants {
			all = append(all, mutantOf(base, m.name, m.summary, m.breaks, setup{fair: fair, mutate: m.mutate}.open))
		}
	}
	raw := Subject()
	raw.Raw = true
	add(Subject(), false, portableMutants)
	add(Subject(), false, plainMutants)
	add(raw, false, blindMutants)
	add(Fair(), true, fairMutants)
	return append(all, downgradeMutants()...)
}

// mutantOf returns a mutant that promises what s does.
func mutantOf(s subjects.Subject, name, summary, breaks string, open func(subject.Env) (subject.Locker, error)) subjects.Subject {
	s.Name = name
	s.Summary = "mutant: " + summary
	s.Source += ", with one rule broken"
	s.Breaks = breaks
	s.New = open
	return s
}

// Mutate returns a store and a configuration with which package lock has the bug of the named mutant.
// cfg must have an Owner that no other client has. Mutate panics if the mutant needs the harness.
func Mutate(name string, store lock.Store, cfg lock.Config) (lock.Store, lock.Config) {
	i := slices.IndexFunc(portableMutants, func(m mutant) bool { return m.name == name })
	if i < 0 {
		panic(fmt.Sprintf("reference: no mutant %q runs outside the harness", name))
	}
	p := &parts{store: store, cfg: cfg.WithDefaults()}
	portableMutants[i].mutate(p)
	return p.store, p.cfg
}

// A call is one acquire. It travels in the context, so that a mutant's store can tell what a request is for.
type call struct {
	subject.Options
	granted atomic.Bool
	queued  atomic.Bool // set only by the mutants that need it
	entered atomic.Bool // likewise: it has tried to write the lock's record
}

type callKey struct{}

func withCall(ctx context.Context, o subject.Options) context.Context {
	return context.WithValue(ctx, callKey{}, &call{Options: o})
}

// callOf returns the acquire that ctx derives from. If there is none, it returns one that was granted.
func callOf(ctx context.Context) *call {
	c, ok := ctx.Value(callKey{}).(*call)
	if !ok {
		c = new(call)
		c.granted.Store(true)
	}
	return c
}

// acquiring reports whether a request belongs to an acquire that has not been granted, or has failed.
func acquiring(ctx context.Context) bool { return !callOf(ctx).granted.Load() }
