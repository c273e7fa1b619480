package linearizability

import (
	"errors"
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/lockproof/lockproof/internal/humanize"
)

// Limits of a history. They prevent overflows, and excessive memory use for a damaged
// file.
const (
	maxClients = 1 << 20
	maxLockLen = 1 << 10
)

// Validate returns an error if h is malformed. Checkers judge only valid histories, because
// a malformed one would look like a broken lock.
//
//   - Times never decrease. Phases fit their operation.
//   - Each ok, fail and info follows its invoke. A process has at most one open
//     acquire per lock, and one open renew and release per grant; while an
//     acquire of a lock is open it does not release that lock.
//   - Grants have unique numbers. Events on a grant refer to an existing one, with the
//     same client and lock.
//   - A process belongs to one client. It invokes no acquire after an acquire or release
//     that ended with info. After a crash it has no events at all, except accesses to the
//     resource that were still in progress.
func Validate(h History) error {
	var x index
	return x.build(&Params{}, h)
}

// check validates a single event.
func (e *Event) check() error {
	switch {
	case e.At < 0 || e.At > maxTime:
		return fmt.Errorf("time %d is out of range", e.At)
	case e.Client < 0 || e.Client >= maxClients:
		return fmt.Errorf("client %d is out of range", e.Client)
	case e.Process < 0 || e.Process > math.MaxInt32:
		return fmt.Errorf("process %d is out of range", e.Process)
	case e.Grant < 0 || e.Grant > math.MaxInt32:
		return fmt.Errorf("grant %d is out of range", e.Grant)
	case e.Holder < 0 || e.Holder > maxClients:
		return fmt.Errorf("holder %d is out of range", e.Holder)
	case e.Token > math.MaxInt64:
		return fmt.Errorf("token %d is out of range", e.Token)
	case e.Value < -maxTime || e.Value > maxTime:
		return fmt.Errorf("value %d is out of range", e.Value)
	case e.Mode > Shared:
		return fmt.Errorf("mode %d is unknown", e.Mode)
	case e.Lock == "" && e.Op != OpCrash && e.Op != OpClose && e.Op != OpTasks:
		return errors.New("no lock is named")
	case len(e.Lock) > maxLockLen:
		return fmt.Errorf("the lock's name is longer than %d bytes", maxLockLen)
	case !utf8.ValidString(e.Lock):
		return errors.New("the lock's name is not UTF-8")
	}
	if err := e.checkPhase(); err != nil {
		return err
	}
	return e.checkBounds()
}

func (e *Event) checkPhase() error {
	if e.Phase <= PhaseInvalid || e.Phase > Info {
		return fmt.Errorf("unknown phase %d", e.Phase)
	}
	granted := e.Grant > 0
	switch e.Op {
	case OpAcquire:
		if granted != (e.Phase == Ok) {
			return fmt.Errorf("acquire %v with grant %d: the ok must have a grant, and nothing else may", e.Phase, e.Grant)
		}
		return nil
	case OpRenew, OpRelease:
	case OpExpire, OpLost, OpResume:
		if e.Phase != Info {
			return fmt.Errorf("%v %v: it can only be info", e.Op, e.Phase)
		}
	case OpCrash, OpGiveUp, OpTamper:
		if e.Phase != Info {
			return fmt.Errorf("%v %v: it can only be info", e.Op, e.Phase)
		}
		return e.checkGrantless()
	case OpInspect, OpClose, OpTasks:
		return e.checkGrantless()
	case OpAsk, OpLoad:
		if e.Phase != Ok {
			return fmt.Errorf("%v %v: it can only be ok", e.Op, e.Phase)
		}
	case OpStore:
		if e.Phase != Invoke && e.Phase != Ok {
			return fmt.Errorf("store %v: it can only be invoke or ok", e.Phase)
		}
	case OpRead, OpWrite:
		if e.Phase != Ok && e.Phase != Fail {
			return fmt.Errorf("%v %v: it can only be ok or fail", e.Op, e.Phase)
		}
	default:
		return fmt.Errorf("unknown op %d", e.Op)
	}
	if !granted {
		return fmt.Errorf("%v without a grant", e.Op)
	}
	return nil
}

// checkBounds checks the fields that only some events may have.
func (e *Event) checkBounds() error {
	if e.Holder != 0 && (e.Op != OpAcquire || e.Phase != Fail) && (e.Op != OpInspect || e.Phase != Ok) {
		return fmt.Errorf("%v %v names a holder: only a failed acquire and the ok of an inspect can", e.Op, e.Phase)
	}
	if e.Since != 0 && e.Op != OpLost && (e.Phase != Ok || e.Op != OpAcquire && e.Op != OpRenew && e.Op != OpAsk) {
		return fmt.Errorf("%v %v has since: only the ok of an acquire, a renew or an ask, and a loss can", e.Op, e.Phase)
	}
	if e.Since < 0 || e.Since > e.At {
		return fmt.Errorf("since %d is not between 0 and the event's own time", e.Since)
	}
	if e.Until != 0 && (e.Phase != Info || e.Op != OpAcquire && e.Op != OpRelease && e.Op != OpRenew) {
		return fmt.Errorf("%v %v has until: only the info of an operation can", e.Op, e.Phase)
	}
	if e.Until > maxTime || e.Until < -1 {
		return fmt.Errorf("until %d is out of range", e.Until)
	}
	access := e.Op == OpRead || e.Op == OpWrite
	valued := access || e.Op == OpAsk || e.Op == OpLoad || e.Op == OpStore || e.Op == OpAcquire && (e.Phase == Fail || e.Phase == Ok && e.Mode == Shared)
	if e.Fenced && !access || e.Value != 0 && !valued {
		return fmt.Errorf("%v has fenced or a value: only accesses, asks, data, refusals and downgrades can", e.Op)
	}
	call := e.Op == OpAcquire || e.Op == OpRenew || e.Op == OpRelease || e.Op == OpInspect || e.Op == OpClose
	switch {
	case e.Requests < 0 || e.Requests != 0 && (!call || e.Phase == Invoke):
		return fmt.Errorf("%v %v has %d requests: only the return of a call can", e.Op, e.Phase, e.Requests)
	case e.Held && (e.Op != OpAcquire || e.Phase != Fail):
		return fmt.Errorf("%v %v is held: only a failed acquire can be", e.Op, e.Phase)
	case e.Refused && (!call || e.Phase != Fail && e.Phase != Info):
		return fmt.Errorf("%v %v is refused: only the fail or info of a call can be", e.Op, e.Phase)
	case e.Unsure && (e.Op != OpAcquire || e.Phase != Fail):
		return fmt.Errorf("%v %v is unsure: only a failed acquire can be", e.Op, e.Phase)
	case e.Limit && e.Op != OpGiveUp && (e.Op != OpAcquire || e.Phase != Fail && e.Phase != Info):
		return fmt.Errorf("%v %v has a limit: only a give-up and an acquire that was not granted can", e.Op, e.Phase)
	case e.Try && (e.Op != OpAcquire || e.Phase != Invoke):
		return fmt.Errorf("%v %v is a try: only the invoke of an acquire can be", e.Op, e.Phase)
	case e.Renews && (e.Op != OpAcquire || e.Phase != Ok) && (e.Op != OpRenew || e.Phase != Invoke):
		return fmt.Errorf("%v %v renews: only the ok of an acquire and the invoke of a renew can", e.Op, e.Phase)
	}
	return nil
}

// checkGrantless returns an error if an event has a grant but must not.
func (e *Event) checkGrantless() error {
	if e.Grant > 0 && e.Op != OpCrash {
		return fmt.Errorf("%v %v with grant %d: it must not have one", e.Op, e.Phase, e.Grant)
	}
	return nil
}

// malformedError says what is wrong with an event of a history.
type malformedError struct {
	at   int // position of the event
	what string
}

func (e *malformedError) Error() string {
	return fmt.Sprintf("event %d (line %d of its file: %s", e.at, e.at+2, e.what)
}

// malformed returns an error about event i.
func malformed(i int, e *Event, format string, args ...any) error {
	return &malformedError{i, fmt.Sprintf("%s c%d %v %v): %s", humanize.Exact(e.At), e.Client, e.Op, e.Phase, fmt.Sprintf(format, args...))}
}
