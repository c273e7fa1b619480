package executor

// This file has the warm-up, in which each new client acquires and releases a lock once before a
// run begins. The warm-up keeps the cost of starting and connecting out of the run, and finds locks
// that do not work at all.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability/limits"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// ErrSetup is wrapped by the error of a run that cannot test the lock because the adapter or the
// settings are wrong, for example because a table that the lock needs does not exist. Such a run
// has no verdict.
var ErrSetup = errors.New("set-up error")

// ErrBypassed means that a client was granted the lock without sending requests through its proxy.
// Network faults are injected at the proxy, so none of them would reach the lock.
var ErrBypassed = errors.New("the lock is granted without the client's proxy, so no fault reaches it; " +
	"connect only to the server address that Lockproof gives, or use the backend none")

// warmUpTime is how long a client may take to be granted its first lock, including the time to
// start its process.
const warmUpTime = 2 * limits.StartupTime

// WarmUp makes each of the given clients acquire and release a lock of its own, so that the client
// has connected and loaded its code. The outage argument says for how much longer active faults
// may keep a client from the server. It is 0 if no fault is active.
//
// If the warm-up of a client fails (see firstTurn), the error wraps ErrSetup. If the backend has a
// server, each client must also have sent a request through its proxy. Otherwise the error wraps
// both ErrSetup and ErrBypassed.
func (d *Driver) WarmUp(outage time.Duration, clients ...int) error {
	from := d.Now()
	// The clients start at the same time and compete for the CPU, so the time limit grows by a
	// second for each client.
	limit := outage + warmUpTime + time.Duration(len(clients))*time.Second
	var all []*Acquisition
	for _, client := range clients {
		all = append(all, d.Acquire(client, d.NewLock()))
	}
	for i, a := range all {
		if err := d.firstTurn(a, limit, outage > 0); err != nil || d.Err() != nil {
			return cmp.Or(d.Err(), fmt.Errorf("%w: %w", ErrSetup, err))
		}
		d.Note(history.Event{Op: history.OpStart, Phase: history.Info, Client: clients[i]})
	}
	if d.HasServer() && slices.ContainsFunc(clients, func(client int) bool { return len(d.Requests(client, from)) == 0 }) {
		return fmt.Errorf("%w: %w", ErrSetup, ErrBypassed)
	}
	return nil
}

// firstTurn completes the warm-up of one client: it waits until the given Acquisition is granted,
// and then releases the lease. The parameter limit is how long the acquire and the release may each
// take. If the parameter disturbed is true, faults may be active, so a failed release is not an
// error.
//
// firstTurn makes up to three attempts, because a process is slow while it starts. Even with a
// correct lock, the first lease may expire, or a request may time out.
func (d *Driver) firstTurn(a *Acquisition, limit time.Duration, disturbed bool) error {
	const attempts = 3
	for attempt := 1; ; attempt++ {
		if attempt > 1 {
			// Use a new lock, because a request that timed out may have left the previous lock
			// held.
			a = d.Acquire(a.status.Client, d.NewLock())
		}
		// If the host stalled during the wait, wait again for as long as the stalls lasted.
		if from := d.Now(); !a.Wait(limit) && !a.Wait(d.Stalled(from)) {
			if works, err := d.whyNoGrant(a); !works || attempt == attempts {
				return err
			}
			continue
		}
		switch err := a.Release(limit); {
		// A release that reports a lost lease is normally followed by another attempt. If that
		// happens in the last attempt too, let the run go ahead. A lock that loses leases may be
		// faulty rather than wrongly set up, and the run's history will show what harm that does.
		case err == nil, disturbed, attempt == attempts && errors.Is(err, lock.ErrLost):
			return nil
		case errors.Is(err, errNoReturn):
			return errors.New("a release does not return, even without faults")
		case attempt == attempts:
			return fmt.Errorf("every release fails, even without faults: %w", err)
		}
	}
}

// whyNoGrant looks for the reason why a client's first acquire was not granted, and returns that
// reason as an error that is never nil. It cancels the given Acquisition, and makes the client try
// a new lock without waiting. An acquire that waits may retry forever and so hide the store's
// error, whereas a try returns the error.
//
// It reports whether the try and its release succeeded. Another attempt at the warm-up
// is then worthwhile.
func (d *Driver) whyNoGrant(a *Acquisition) (works bool, _ error) {
	const text = "a single client cannot acquire the lock without faults"
	err := a.Err()
	// Release cancels an acquire that is still waiting. Its error can be ignored, because a client
	// that hangs will also fail the try below.
	_ = a.Release(limits.StartupTime)
	try := d.Start(a.status.Client, d.NewLock(), subject.Options{Try: true})
	d.Until(limits.StartupTime, func() bool { return try.Status().State != Waiting })
	tryErr := try.Err()
	works = try.Granted() && try.Release(limits.StartupTime) == nil
	// Prefer an error other than lock.ErrHeld, because ErrHeld does not say what is wrong.
	for _, err := range []error{tryErr, err} {
		if err != nil && !errors.Is(err, lock.ErrHeld) {
			return works, fmt.Errorf("%s: %w", text, err)
		}
	}
	if tryErr != nil {
		return false, errors.New("a lock that nobody has used is refused as held; " +
			"check that the adapter passes the lock's name to the library")
	}
	return works, errors.New(text)
}

// Restart crashes each of the given clients, starts a new process for it, and warms the new
// processes up. The argument outage has the same meaning as for WarmUp.
func (d *Driver) Restart(outage time.Duration, clients ...int) error {
	for _, client := range clients {
		end, err := d.Inject(fault.Fault{Effect: fault.Crash, Target: client}, nil)
		if err == nil {
			err = end() // the end of a crash restarts the client
		}
		if err != nil {
			return err
		}
	}
	return d.WarmUp(outage, clients...)
}
