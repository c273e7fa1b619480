package live

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/wire"
)

// Inject starts f now, or arms it if it is targeted. Start and Duration are ignored: the fault lasts
// until end is called, which disarms it if it has not fired and has no effect the second time. fired,
// if not nil, is called once, before the client can notice the fault; it must not block or call end.
// If the targets cannot inject f, the error says why and wraps errors.ErrUnsupported.
//
// A targeted fault needs a client whose proxies or store log its requests. It fires there when the
// Nth matching request since Inject reaches the moment, and acts on that request or its reply:
//
//	delay                 it is held until end, with the rest of its stream; a held request is
//	                      delivered even if its client has gone
//	pause                 it is held likewise, and the process is stopped
//	lose-request, -reply  it is dropped, with the rest of its stream; end resets its connection
//	crash, partition      it never arrives; only the partition at Answered begins after it
//	reset                 its connection is reset instead
//	reject                it gets a transient error; if its protocol has none, the fault does not fire
//	conflict              likewise, with the error for contention; see [wire.Conn.Conflict]
//
// Before is the same as Sent, and Answered otherwise the same as Applied. Background requests do not
// count. A store call whose request or reply is dropped blocks until its context ends.
func (t Targets) Inject(f fault.Fault, fired func()) (end func() error, err error) {
	return t.InjectAtEach(f, nil, fired)
}

// InjectAtEach is like Inject. If selects is not nil, a targeted fault acts on every request for which that returns
// true, and fired is called at the first. selects must not block.
func (t Targets) InjectAtEach(f fault.Fault, selects func(wire.Request) bool, fired func()) (end func() error, err error) {
	f.Start, f.Duration = 0, 0
	if fault.Describe(f.Kind).Duration == fault.Lasting {
		f.Duration = time.Nanosecond // any valid one
	}
	if err := fault.Validate(fault.Plan{f}, fault.Limits{Clients: len(t.Clients), End: never}); err != nil {
		return nil, fmt.Errorf("live: %w", err)
	}
	if f.Kind == fault.Partition && t.Clients[f.Target].storeLogs() {
		f.Kind = fault.TargetedPartition // it begins at once, but at the store, which logs what it drops
	}
	if reason := t.whyNotInjectable(f); reason != "" {
		return nil, unsupportedError(reason)
	}
	if fired == nil {
		fired = func() {}
	}
	if targeted(f) {
		armed := t.Clients[f.Target].arm(f, selects, fired)
		return func() error { armed.end(); return nil }, nil
	}
	fired()
	i := newInjector(fault.Plan{f}, t)
	i.apply(action{})
	end = sync.OnceValue(func() error {
		if hasEnd(f) {
			i.apply(action{ends: true})
		}
		return i.failure()
	})
	if i.failure() != nil {
		return nil, end()
	}
	return end, nil
}

// whyNotInjectable returns why Inject does not support the valid fault f, or "" if it does.
func (t Targets) whyNotInjectable(f fault.Fault) string {
	if ok, reason := fault.Injectable(f.Kind, t.world()); !ok {
		return reason
	}
	return t.missing(f)
}

// unsupportedError is the reason why a fault cannot be injected.
type unsupportedError string

func (e unsupportedError) Error() string { return string(e) }

func (unsupportedError) Unwrap() error { return errors.ErrUnsupported }
