package backendtest

// This file lists the ways in which a connection breaks, and the calls that meet them. trial.go plays and judges
// one combination.

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// A moment is a point in a call at which its connection stops carrying bytes.
type moment struct {
	name      string // of the case
	story     string // completes "the connection was closed ..."
	direction direction
	passes    func(size int) int // as in trap; nil stands for a moment before the call
	endings   []ending
}

func nothing(int) int { return 0 }

func allButLast(size int) int { return size - 1 }

var (
	replyLost   = moment{"reply-lost", "before a reply", reply, nothing, []ending{closed, reset, relapses, down, hung}}
	requestHeld = moment{"request-delayed", "with a request on its way", request, nothing, []ending{closed, reset, down, hung}}
	requestCut  = moment{"request-cut", "before the last byte of a request", request, allButLast, []ending{closed, reset}}

	// A client library has different errors for the start of a reply, its header and its body.
	moments = []moment{
		replyLost,
		{"reply-cut-at-start", "after one byte of a reply", reply, func(int) int { return 1 }, []ending{closed, reset}},
		{"reply-cut-in-half", "in the middle of a reply", reply, func(size int) int { return size / 2 }, []ending{closed, reset}},
		{"reply-cut-at-end", "before the last byte of a reply", reply, allButLast, []ending{closed, reset, hung}},
		requestHeld,
		requestCut,
		{"idle-connection-broken", "before the call", request, nil, []ending{closed, reset, down}},
	}
)

// An operation calls one method on a key that has the version old. It returns the version that the key has
// afterwards, according to the call.
type operation func(ctx context.Context, s lock.Store, old version) (version, error)

func get(ctx context.Context, s lock.Store, old version) (version, error) {
	record, err := s.Get(ctx, old.key)
	return versionOf(old.key, record), err
}

// swappedValue is what swap writes. A rival writes it too, so that reading the key proves nothing.
const swappedValue = "second"

func swap(ctx context.Context, s lock.Store, old version) (version, error) {
	revision, err := s.CompareAndSwap(ctx, old.key, old.revision, []byte(swappedValue))
	return version{old.key, revision, swappedValue}, err
}

func remove(ctx context.Context, s lock.Store, old version) (version, error) {
	return version{key: old.key}, s.Delete(ctx, old.key, old.revision)
}

// A call is what a client does while its connection breaks.
type call struct {
	name    string
	do      operation
	reads   bool
	deletes bool
	missing bool      // the key does not exist at first
	rival   operation // if not nil, another client does this first, so that a write must fail
}

var calls = []call{
	{name: "an update", do: swap},
	{name: "a create", do: swap, missing: true},
	{name: "a Delete", do: remove, deletes: true},
	{name: "a Get after another client's update", do: get, reads: true, rival: swap},
	{name: "an update that lost to another client's", do: swap, rival: swap},
	{name: "a create that lost to another client's", do: swap, missing: true, rival: swap},
	{name: "a Delete that lost to another client's", do: remove, deletes: true, rival: remove},
	{name: "a Delete that lost to an update", do: remove, deletes: true, rival: swap},
}

// A fault is one way in which a connection breaks.
type fault struct {
	moment
	ending ending
}

const (
	// shortDeadline is that of most calls, for which a store may wait. No verdict depends on it.
	shortDeadline = 500 * time.Millisecond
	// longDeadline outlasts the usual timeouts of a client library, and its pause before a retry.
	longDeadline = 12 * time.Second
	// maxTrials is how many trials run at a time. Their connections fit PostgreSQL's default limit of 100.
	maxTrials = 24
	// maxTargets is how many of the requests or replies of one call are hit.
	maxTargets = 8
)

// breakCases returns a case for each moment.
func (s server) breakCases() []Case {
	var cases []Case
	for _, m := range moments {
		var faults []fault
		for _, how := range m.endings {
			faults = append(faults, fault{m, how})
		}
		cases = append(cases, s.faultCase(m.name, shortDeadline, faults...))
	}
	return cases
}

// patientCase gives a store the time to time out by itself, or to retry.
func (s server) patientCase() Case {
	return s.faultCase("long-deadline", longDeadline, fault{replyLost, hung}, fault{replyLost, closed}, fault{requestHeld, hung})
}

// faultCase returns a case that tries each fault at each request or reply of each call.
func (s server) faultCase(name string, deadline time.Duration, faults ...fault) Case {
	return Case{Name: name, Guarantee: definiteIsProven, Waits: deadline, run: func(e *env) {
		var trials []trial
		for _, c := range calls {
			for _, f := range faults {
				t := trial{server: s, call: c, fault: f, deadline: deadline}
				for skip := range t.countTargets(e.at("%s", c.name)) {
					t.skip = skip
					trials = append(trials, t)
				}
			}
		}
		e.runTrials(trials)
	}}
}

// runTrials runs trials concurrently, because they mostly wait. The first failure ends them all.
func (e *env) runTrials(trials []trial) {
	e, cancel := e.cancelable()
	defer cancel(nil)
	slots := make(chan struct{}, maxTrials)
	var all sync.WaitGroup
	for _, t := range trials {
		slots <- struct{}{}
		if len(e.failure) > 0 {
			break
		}
		all.Go(func() {
			defer func() {
				if len(e.failure) > 0 {
					cancel(errCanceled)
				}
				<-slots
			}()
			t.run(e)
		})
	}
	all.Wait()
	if len(e.failure) > 0 {
		runtime.Goexit()
	}
}
