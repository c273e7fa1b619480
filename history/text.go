package history

import (
	"fmt"
	"strconv"

	"github.com/lockproof/lockproof/internal/humanize"
)

// String formats the event as one line with its time and client.
//
//	39.801s c2 acquired lock-0 (grant 14, token 14)
func (e Event) String() string {
	if e.Op == OpTamper { // has no client
		return humanize.Exact(e.At) + " " + e.Text()
	}
	return humanize.Exact(e.At) + " c" + strconv.Itoa(e.Client) + " " + e.Text()
}

// Text describes the event without its time and client.
func (e *Event) Text() string {
	text := e.describe()
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	return text
}

func (e *Event) describe() string {
	grant := "grant " + strconv.FormatInt(e.Grant, 10)
	switch e.Op {
	case OpAcquire:
		return e.describeAcquire()
	case OpRenew:
		return e.byPhase("renews "+grant, "renewed "+grant, "failed to renew "+grant+": it no longer holds the lock", "renewal of "+grant)
	case OpRelease:
		return e.byPhase("releases "+grant, "released "+grant, "failed to release "+grant+": it no longer holds the lock", "release of "+grant)
	case OpExpire:
		return "reached the end of " + grant + " on its own clock"
	case OpLost:
		return "was told that " + grant + " is lost"
	case OpResume:
		return "considers " + grant + " valid again"
	case OpCrash:
		return "crashed"
	case OpRead, OpWrite:
		return e.describeAccess()
	case OpGiveUp:
		return "gave up waiting for " + e.Lock
	case OpAsk:
		if e.TTL <= 0 {
			return "was told that " + grant + " is not valid"
		}
		return "was told that " + grant + " is valid for " + humanize.Time(int64(e.TTL))
	case OpLoad:
		return "found " + strconv.FormatInt(e.Value, 10) + " in the data of " + e.Lock + " (" + grant + ")"
	case OpStore:
		value := strconv.FormatInt(e.Value, 10)
		return e.byPhase("changes the data of "+e.Lock+" to "+value, "stored "+value+" in the data of "+e.Lock, "", "")
	case OpInspect:
		holder := "free"
		if e.Holder != nil {
			holder = "held by c" + strconv.Itoa(*e.Holder)
		}
		return e.byPhase("inspects "+e.Lock, "inspected "+e.Lock+": "+holder, "failed to inspect "+e.Lock, "inspection of "+e.Lock)
	case OpTamper:
		return "external modification of the record of " + e.Lock
	case OpClose:
		return e.byPhase("closes its client", "closed its client", "failed to close its client", "closing of its client")
	}
	return fmt.Sprintf("%v %v %s", e.Op, e.Phase, e.Lock)
}

func (e *Event) describeAcquire() string {
	name := e.Lock
	if e.Mode == Shared {
		name += ", shared"
	}
	granted := fmt.Sprintf("acquired %s (grant %d", name, e.Grant)
	if e.Token != 0 {
		granted += ", token " + strconv.FormatUint(e.Token, 10)
	}
	refused := "did not acquire " + name
	if e.Holder != nil {
		refused += ": c" + strconv.Itoa(*e.Holder) + " holds it"
	}
	return e.byPhase("requests "+name, granted+")", refused, "acquire of "+name)
}

// describeAccess describes an access to the protected resource.
func (e *Event) describeAccess() string {
	with := "grant " + strconv.FormatInt(e.Grant, 10)
	if e.Token != 0 {
		with = "token " + strconv.FormatUint(e.Token, 10)
	}
	if !e.Fenced {
		with += ", unfenced"
	}
	switch {
	case e.Phase == Fail:
		return fmt.Sprintf("had a %v rejected (%s)", e.Op, with)
	case e.Op == OpRead:
		return fmt.Sprintf("read %d (%s)", e.Value, with)
	}
	return fmt.Sprintf("wrote %d (%s)", e.Value, with)
}

// byPhase selects the text for the event's phase. what names the operation if its outcome is
// unknown.
func (e *Event) byPhase(invoke, ok, fail, what string) string {
	switch e.Phase {
	case Invoke:
		return invoke
	case OK:
		return ok
	case Fail:
		return fail
	}
	what += ": unknown outcome, "
	switch {
	case e.NotApplied:
		return what + "never applied"
	case e.NotAfter > 0:
		return what + "applied by " + humanize.Time(e.NotAfter) + " or never"
	}
	return what + "may still be applied"
}
