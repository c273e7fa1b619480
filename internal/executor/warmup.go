package executor

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
)

// ErrSetup is wrapped by the error of a run or sweep whose adapter or settings do not fit the lock, for
// example because a table does not exist. Such a run has no verdict.
var ErrSetup = errors.New("set-up error")

// ErrBypassed means that a lock does not depend on the requests that pass through its client's proxy.
var ErrBypassed = errors.New("the lock is granted without the client's proxy, so no fault reaches it; " +
	"connect only to the server address that the harness gives, or use the backend none")

// warmUpTime is how long a client may need for its first turn, which includes the start of its process.
const warmUpTime = 2 * limits.StartupTime

// WarmUp lets each given client acquire and release a lock of its own, so that it is connected and has loaded
// what it needs. If one cannot, the error wraps ErrSetup. If all can but one bypasses its proxy, it also wraps
// ErrBypassed. outage is for how long faults may keep a client from the server.
func (d *Driver) WarmUp(outage time.Duration, clients ...int) error {
	from, limit := d.Now(), outage+warmUpTime+time.Duration(len(clients))*time.Second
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

// firstTurn awaits and releases a. If disturbed is set, the release may fail. A process that starts is slow, so a
// lease can expire, or a request time out and leave one behind. It then takes a new lock: whether the old one
// becomes free is for a script to show.
func (d *Driver) firstTurn(a *Acquisition, limit time.Duration, disturbed bool) error {
	const attempts = 3
	for attempt := 1; ; attempt, a = attempt+1, d.Acquire(a.status.Client, d.NewLock()) {
		// A process that starts on a busy host gets the time back for which it was stalled.
		if from := d.Now(); !a.Wait(limit) && !a.Wait(d.Stalled(from)) {
			if works, err := d.whyNoGrant(a); !works || attempt == attempts {
				return err
			}
			continue
		}
		switch err := a.Release(limit); {
		case err == nil, disturbed, attempt == attempts && errors.Is(err, lock.ErrLost): // a script shows what the loss does
			return nil
		case errors.Is(err, errNoReturn):
			return errors.New("a release does not return, even without faults")
		case attempt == attempts:
			return fmt.Errorf("every release fails, even without faults: %w", err)
		}
	}
}

// whyNoGrant returns the error for a first acquire that failed, and whether a try of a new lock works. A waiting
// acquire may hide the store's error behind its retries, and the try does not.
func (d *Driver) whyNoGrant(a *Acquisition) (works bool, _ error) {
	const text = "a single client cannot acquire the lock without faults"
	err := a.Err()
	_ = a.Release(limits.StartupTime) // the try shows whether it hangs
	try := d.Start(a.status.Client, d.NewLock(), subjects.Options{Try: true})
	d.Until(limits.StartupTime, func() bool { return try.Status().Phase != Waiting })
	tryErr := try.Err()
	works = try.Granted() && try.Release(limits.StartupTime) == nil
	for _, err := range []error{tryErr, err} {
		if err != nil && !errors.Is(err, lock.ErrHeld) {
			return works, fmt.Errorf("%s: %w", text, err)
		}
	}
	if tryErr != nil {
		return false, errors.New("a lock that nobody has used is refused as held; check that the adapter passes the lock's name to the library")
	}
	return works, errors.New(text)
}

// Restart replaces the process of each given client, and warms the new ones up.
func (d *Driver) Restart(outage time.Duration, clients ...int) error {
	for _, client := range clients {
		end, err := d.Inject(fault.Fault{Effect: fault.Crash, Target: client}, nil)
		if err == nil {
			err = end()
		}
		if err != nil {
			return err
		}
	}
	return d.WarmUp(outage, clients...)
}
