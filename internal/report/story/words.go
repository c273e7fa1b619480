package story

import (
	"cmp"
	"fmt"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
)

// calls has the name of each call of a lock's API, and the word for its success.
var calls = map[history.Op]struct{ name, done string }{
	history.OpAcquire:   {"acquire", "acquired"},
	history.OpRenew:     {"renewal", "renewed"},
	history.OpExtend:    {"manual renewal", "renewed manually"},
	history.OpRelease:   {"release", "released"},
	history.OpRepeat:    {"repeated release", "released again"},
	history.OpReenter:   {"reentrant acquire", "reentered"},
	history.OpLeave:     {"inner release", "inner hold released"},
	history.OpDowngrade: {"downgrade", "downgraded"},
	history.OpInspect:   {"inspection", "inspected"},
	history.OpClose:     {"close", "closed"},
}

// phrases describe the events whose fields need no mention.
var phrases = map[history.Op]string{
	history.OpExpire:  "sees that it no longer holds the lock",
	history.OpLost:    "is told that the lock is lost",
	history.OpResume:  "considers itself the holder again",
	history.OpCrash:   "crashes",
	history.OpGiveUp:  "cancels its acquire",
	history.OpCancel:  "cancels its call",
	history.OpTamper:  "has the lock's record changed from outside",
	history.OpRequest: "sends a request",
	history.OpWork:    "works",
	history.OpOutput:  "prints",
}

// Name returns the name of a client or of fault.Store, as it heads a line or a lane.
func Name(client int) string {
	if client == fault.Store {
		return "server"
	}
	return fmt.Sprint("c", client)
}

// Time formats a time since the start of the run, to the millisecond.
func Time(t time.Duration) string { return fmt.Sprintf("%.3fs", t.Seconds()) }

// Describe says what happened in an event, without its time and client. The text is untrusted, and may have secrets.
func Describe(e *history.Event) string {
	var text string
	switch {
	case e.Fault != nil && e.Phase == history.Invoke:
		return "fault: " + cmp.Or(e.Detail, e.Fault.DescribeStart())
	case e.Fault != nil:
		return cmp.Or(e.Detail, e.Fault.DescribeEnd(), string(e.Fault.Effect)+" ends")
	case e.Op == history.OpStart, e.Op == history.OpExit:
		return cmp.Or(e.Detail, e.Op.String()+"s")
	case e.Op == history.OpExpect:
		return e.Detail
	case e.Claims:
		return "claims task " + e.Task
	case e.Acknowledges && e.NotApplied:
		return "fails to acknowledge task " + e.Task
	case e.Acknowledges:
		return "has acknowledged task " + e.Task
	case e.Op == history.OpSubmit:
		return "gets task " + e.Task + " from the load"
	case e.Op == history.OpTask:
		return taskPhrases[e.Phase] + " task " + e.Task
	case e.Op == history.OpGiveUp && e.TimedOut:
		text = "reaches its wait limit"
	case calls[e.Op].name != "":
		text = describeCall(e)
	default:
		text = cmp.Or(phrases[e.Op], describeValue(e))
	}
	if e.Holder != nil {
		text += ", held by " + Name(*e.Holder)
	}
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	return text
}

var taskPhrases = map[history.Phase]string{
	history.Invoke: "begins", history.OK: "is done with", history.Fail: "fails in", history.Info: "breaks off",
}

func describeCall(e *history.Event) string {
	name, done := calls[e.Op].name, calls[e.Op].done
	if e.Try {
		name = "try"
	}
	if e.Mode == history.Shared {
		name, done = "shared "+name, done+" shared"
	}
	switch {
	case e.Phase == history.Invoke:
		return name + " starts"
	case e.Phase == history.OK:
		return done
	case e.Held:
		return "not acquired"
	case e.Phase == history.Info && e.Detail == "":
		return name + " ends with an unknown outcome"
	}
	return name + " fails"
}

// describeValue describes an event that reads or writes a value.
func describeValue(e *history.Event) string {
	switch e.Op {
	case history.OpAsk:
		if e.TTL <= 0 {
			return "is told that it does not hold the lock"
		}
		if e.TTL == 1 { // for an unknown time; see history.OpAsk
			return "is told that it holds the lock"
		}
		return "is told that it holds the lock for " + humanize.Duration(e.TTL)
	case history.OpClaim:
		if e.TTL == 0 {
			return "marks the lock as free"
		}
		return "takes a lease of " + humanize.Duration(e.TTL)
	case history.OpRead, history.OpWrite:
		if e.Phase == history.Fail {
			return fmt.Sprintf("has a %s rejected by the resource", e.Op)
		}
		return fmt.Sprintf("%ss %d at the resource", e.Op, e.Value)
	case history.OpLoad:
		return fmt.Sprintf("finds %d in the lock's data", e.Value)
	case history.OpStore:
		if e.Phase == history.Invoke {
			return fmt.Sprintf("changes the lock's data to %d", e.Value)
		}
		return fmt.Sprintf("has stored %d in the lock's data", e.Value)
	}
	return e.Op.String() + " " + e.Phase.String()
}
