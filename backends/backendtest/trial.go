package backendtest

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// A trial makes one call while its connection breaks, and checks that the result of the call is true. It has its own
// key, proxy and store. The store of the env is another client, which reaches the server directly.
//
// To learn what became of a write, a trial writes too. Unlike a read, that cannot be stale.
type trial struct {
	server
	call     call
	fault    fault
	skip     int // as in trap
	deadline time.Duration

	proxy *proxy
	store lock.Store
	old   version  // what the call takes the key to be
	rival *version // what another client has made of old, if one has
	// handshakes means that a new connection may need a reply before it can carry a write.
	handshakes bool
}

// run plays the trial and judges it. A call that times out before it meets the fault tests nothing, so it gets more time.
func (t trial) run(e *env) {
	e = e.at("%s, whose connection %s %s", t.call.name, t.fault.ending, t.fault.story)
	for t.play(e) {
		if t.deadline > e.Timeout {
			e.under("").fatalf("the call did not get that far within %v", t.deadline)
		}
		t.deadline *= 2
	}
}

// setUp opens the store of t behind a proxy, and gives the key its first version. The store has then read and
// written, so it has a connection, and something in any cache. A rival that does not wait writes last.
func (t *trial) setUp(e *env) (tearDown func()) {
	t.settingUp.Lock()
	defer t.settingUp.Unlock()
	e = e.under("").at("before the fault")
	var err error
	t.proxy, err = newProxy(e.ctx, t.address)
	e.must(err, "start a proxy")
	closeStore, ready := func() {}, false
	tearDown = func() {
		t.proxy.close() // first, because the store may wait for its calls
		closeStore()
	}
	defer func() {
		if !ready {
			tearDown()
		}
	}()
	t.store, closeStore = t.connect(e, t.proxy.listener.Addr().String())
	client := e.through(t.store)
	t.old = client.create(e.key(rand.Text()), "first")
	if t.proxy.count(request) == 0 {
		e.fatalf("the store has written without a request to the address that it was opened with, so no fault can reach it")
	}
	t.handshakes = t.proxy.count(reply) > 1
	if t.call.missing {
		client.delete(t.old)
		t.old = version{key: t.old.key}
	}
	client.checkRead(0, t.old)
	if t.call.rival != nil && !t.rivalWaits() {
		v, err := t.call.rival(e.ctx, e.store, t.old)
		e.must(err, "the other client's write")
		t.rival = &v
	}
	ready = true
	return tearDown
}

// overtake lets the rival write while a request of the call is held. It loses if an earlier request has
// written the key, and times out if one has locked it. The result reports whether its outcome is known.
func (t *trial) overtake(e *env) bool {
	ctx, cancel := context.WithTimeout(e.ctx, e.Timeout/5)
	defer cancel()
	v, err := t.call.rival(ctx, e.store, t.old)
	if err == nil {
		t.rival = &v
	}
	return err == nil || lock.Definite(err)
}

// rivalWaits reports whether the rival comes during the call, so that a store cannot see it by reading first.
func (t *trial) rivalWaits() bool {
	return t.call.rival != nil && !t.call.reads && t.fault.direction == request && t.fault.passes != nil
}

// countTargets makes the call without a fault, and returns how many requests or replies the fault can hit. There are
// several if the store prepares a statement, has a transaction, or reads before or after it writes.
func (t trial) countTargets(e *env) int {
	if t.fault.passes == nil {
		return 1
	}
	defer t.setUp(e)()
	if t.fault.ending == relapses && t.handshakes {
		return 0 // a second copy would never be sent, so ErrUnavailable could be its answer
	}
	t.proxy.arm(nil)
	_, _ = t.call.do(e.ctx, t.store, t.old) // other cases judge the result
	// A call that was answered from a cache still gets a trial.
	return min(max(t.proxy.count(t.fault.direction), 1), maxTargets)
}

// arm arranges for the fault.
func (t *trial) arm(e *env) {
	if t.fault.passes != nil {
		t.proxy.arm(&trap{t.fault.direction, t.skip, t.fault.passes})
		return
	}
	t.proxy.freeze()
	t.proxy.end(t.fault.ending)
	if t.fault.ending == down { // use up the dead connection, so that the call has to dial
		ctx, cancel := context.WithTimeout(e.ctx, t.deadline)
		defer cancel()
		_ = e.mustReturn(ctx, func() error { _, err := t.store.Get(ctx, e.key("other")); return err })
	}
}

// play makes the call and judges its result. It reports whether the call ran out of time before it met the fault.
func (t trial) play(e *env) (tooSlow bool) {
	defer t.setUp(e)()
	t.arm(e)
	ctx, cancel := context.WithTimeout(e.ctx, t.deadline)
	defer cancel()
	var claimed version
	var err, hangs error
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		hangs = e.runUntil(ctx, func() { claimed, err = t.call.do(ctx, t.store, t.old) })
	}()
	known := true
	select {
	case <-returned:
		tooSlow = ctx.Err() != nil && t.fault.passes != nil
	case <-t.proxy.sprung:
		known = !t.rivalWaits() || t.overtake(e)
		tooSlow = ctx.Err() != nil && t.fault.ending != hung
		t.proxy.end(t.fault.ending)
		<-returned
	}
	e.under(callsEnd).must(hangs, "the store hangs")
	if !known {
		return false // the calls without a rival test this request
	}
	t.judge(e, claimed, err)
	return tooSlow
}

// judge checks the result of the call.
func (t *trial) judge(e *env, claimed version, err error) {
	answered := t.proxy.count(reply) > 0
	if t.rival == nil && t.fault.direction == request && errors.Is(err, lock.ErrUnavailable) {
		t.proxy.deliver()
		t.awaitChange(e)
	}
	t.proxy.close() // the server rolls back a transaction that is still open
	switch {
	case errors.Is(err, lock.ErrRefused):
		e.under(refusalIsFinal).fatalf("it returned ErrRefused, but only the connection was at fault. The error: %w", err)
	case t.call.reads:
		t.judgeRead(e.under(getIsCurrent), claimed, err)
	case t.rival != nil:
		t.judgeLoser(e, err)
	case err == nil:
		t.judgeSuccess(e.under(nilIsConfirmed), claimed)
	case lock.Definite(err):
		t.judgeDefinite(e, err, answered)
	case t.fault.name == requestCut.name:
		t.checkWhole(e.under(valuesAreBytes))
	}
}

// awaitChange gives the server a moment to apply a request that has just reached it.
func (t *trial) awaitChange(e *env) (current version) {
	for pause := time.Millisecond; pause < shortDeadline/2; pause *= 2 {
		e.sleep(pause)
		var err error
		if current, err = get(e.ctx, e.store, t.old); !errors.Is(err, lock.ErrNotFound) {
			e.under("").must(err, "get after the fault")
		}
		if current.revision != t.old.revision {
			break
		}
	}
	return current
}

// isCurrent reports whether the key still had the version v, by replacing that.
func (e *env) isCurrent(v version) bool {
	err := e.tryWrite(0, v.key, v.revision)
	if !errors.Is(err, lock.ErrConflict) {
		e.under("").must(err, "write after the fault")
	}
	return err == nil
}

func (t *trial) judgeRead(e *env, claimed version, err error) {
	switch {
	case errors.Is(err, lock.ErrNotFound):
		e.fatalf("it returned ErrNotFound, but the key exists. The error: %w", err)
	case err == nil && t.rival != nil && claimed != *t.rival:
		e.fatalf("it returned %s, but the key has %s", claimed, *t.rival)
	}
}

// judgeLoser checks a write whose condition the rival has made false.
func (t *trial) judgeLoser(e *env, err error) {
	switch {
	case !e.isCurrent(*t.rival):
		e.under(copiesKeepCondition).fatalf("it replaced the other client's write")
	case err == nil:
		e.under(nilIsConfirmed).fatalf("it returned nil, but was never applied")
	case t.call.deletes && t.rival.revision != "" && errors.Is(err, lock.ErrNotFound):
		e.under(deleteFails).fatalf("it returned ErrNotFound, but the key exists. The error: %w", err)
	}
}

func (t *trial) judgeSuccess(e *env, claimed version) {
	switch {
	case e.isCurrent(t.old):
		e.fatalf("it returned nil, but was not applied")
	case !e.isCurrent(claimed):
		e.fatalf("it returned nil and the revision %q, which the key does not have", claimed.revision)
	}
}

// judgeDefinite checks an error which says that a write was not applied. The contract allows that of an applied write
// only as the answer to a second copy. answered reports whether the server has sent the client anything since the fault.
func (t *trial) judgeDefinite(e *env, err error, answered bool) {
	applied := !e.isCurrent(t.old)
	if errors.Is(err, lock.ErrUnavailable) {
		// A second copy gets this answer only if it cannot connect. Otherwise it has reached the server.
		if applied && t.fault.ending != down {
			e.fatalf("it returned ErrUnavailable, which means \"not applied\", but the server applied it. The error: %w", err)
		}
		return
	}
	switch {
	case !applied:
		e.under(conflictIsTrue).fatalf("it says that its condition did not hold, but the key never changed. The error: %w", err)
	case !answered:
		e.fatalf("it says that its condition did not hold, but the server applied it, and answered no second copy. The error: %w", err)
	}
}

// checkWhole checks that the server has not stored a part of a value.
func (t *trial) checkWhole(e *env) {
	if v := t.awaitChange(e); v.revision != "" && v.value != t.old.value && v.value != swappedValue {
		e.fatalf("it wrote %q, but the key has %s", swappedValue, v)
	}
}
