package history_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

// validEvents returns the simplest event for each operation in each of its phases, by "op phase".
func validEvents() map[string]history.Event {
	all := map[string]history.Event{}
	for ops, phases := range map[string][]history.Phase{
		"acquire renew release inspect close":          {history.Invoke, history.OK, history.Fail, history.Info},
		"expire lost resume crash give-up tamper":      {history.Info},
		"fault stall task drain":                       {history.Invoke, history.OK},
		"extend reenter leave downgrade repeat":        {history.Invoke, history.OK, history.Fail, history.Info},
		"claim exit":                                   {history.OK, history.Fail, history.Info},
		"start request cancel work output submit skip": {history.Info},
		"ask load": {history.OK}, "store": {history.Invoke, history.OK}, "read write expect": {history.OK, history.Fail},
	} {
		for name := range strings.FieldsSeq(ops) {
			for _, phase := range phases {
				e := history.Event{At: 5, Lock: "a", Phase: phase}
				e.Op, _ = historytest.Named(name, history.OpExpect)
				if !slices.Contains(strings.Fields("acquire inspect close crash give-up tamper expect "+ofWorld), name) || e.Op == history.OpAcquire && phase == history.OK {
					e.Grant = 1
				}
				if e.Op == history.OpFault {
					e.Fault = historytest.Fault("cut!", 0)
				}
				if name == "task" || name == "submit" {
					e.Task = "t1"
				}
				all[name+" "+phase.String()] = e
			}
		}
	}
	return all
}

func TestValidatePhasesAndGrants(t *testing.T) {
	valid := validEvents()
	for op := range history.OpExpect + 2 {
		for phase := range history.Info + 2 {
			for grant := range int64(2) {
				e := history.Event{At: 5, Lock: "a", Op: op, Phase: phase, Grant: grant}
				known, ok := valid[fmt.Sprint(op, " ", phase)]
				e.Fault, e.Task = known.Fault, known.Task
				if err := e.Validate(); (err == nil) != (ok && (known == e || op == history.OpCrash)) {
					t.Errorf("%v %v with grant %d: error %v", op, phase, grant, err)
				}
			}
		}
	}
}

func TestValidateOptionalFields(t *testing.T) {
	calls := func(phase string) string {
		return strings.ReplaceAll("acquire P,renew P,release P,inspect P,close P,", "P", phase)
	}
	for fields, allowed := range map[string]string{
		"Lock=":                       "crash,close,extend,reenter,leave,downgrade,repeat,cancel,expect," + strings.ReplaceAll(ofWorld, " ", ","),
		"Holder=0":                    "acquire fail,inspect ok",
		"Task=t1":                     "submit,task",
		"Claims":                      "",
		"Task=t1 Claims":              "request",
		"Task=t1 Acknowledges":        "request",
		"Task=t1 Claims Acknowledges": "",
		"Delay=1":                     "work",
		"NoRenewal":                   "request",
		"NoRenewal TTL=1":             "",
		"NotBefore=1":                 "acquire ok,renew ok,ask,lost",
		"NotAfter=1":                  "acquire info,renew info,release info",
		"LeaseFrom=1":                 "acquire ok",
		"Fenced":                      "read,write",
		"Value=1":                     "read,write,load,store",
		"TTL=1":                       "ask,request,claim,acquire fail",
		"OldToken=1":                  "",
		"OldToken=1 Mode=1":           "acquire ok",
		"NotApplied":                  "acquire info,renew info,release info",
		"NotApplied NotAfter=1":       "",
		"HasLimit":                    "acquire invoke",
		"Confirmed":                   "ask ok",
		"Background":                  "renew invoke",
		"Requests=1":                  calls("ok") + calls("fail") + calls("info"),
		"Refused":                     calls("fail") + calls("info") + "request info,exit fail",
		"Held":                        "acquire fail,acquire info,exit fail",
		"Unsure":                      "acquire fail",
		"TimedOut":                    "give-up,acquire fail,acquire info,exit fail",
		"Try":                         "acquire invoke",
		"AutoRenew":                   "acquire ok",
	} {
		for name, e := range validEvents() {
			for field := range strings.FieldsSeq(fields) {
				historytest.SetField(field, &e)
			}
			list := strings.Split(allowed, ",")
			if err := e.Validate(); (err == nil) != (slices.Contains(list, name) || slices.Contains(list, e.Op.String())) {
				t.Errorf("%s with %s: error %v", name, fields, err)
			}
		}
	}
}

func TestValidateRanges(t *testing.T) {
	valid := validEvents()
	for _, c := range []struct {
		event, field string
		lo, hi       int64
	}{
		{"crash info", "At", 0, 1 << 60}, {"crash info", "Client", 0, 1<<20 - 1}, {"crash info", "Process", 0, 1<<31 - 1},
		{"crash info", "Grant", 0, 1<<31 - 1}, {"inspect ok", "Holder", 0, 1<<20 - 1}, {"acquire ok", "Token", 0, 1<<63 - 1},
		{"read ok", "Value", -1 << 60, 1 << 60}, {"acquire ok", "Mode", 0, 1}, {"acquire ok", "NotBefore", 0, 5},
		{"acquire info", "NotAfter", 0, 1 << 60}, {"acquire ok", "Requests", 0, 1<<31 - 1},
	} {
		checkRange(t, c.field+"=#", c.lo, c.hi, func(field string) error {
			e := valid[c.event]
			historytest.SetField(field, &e)
			return e.Validate()
		})
	}
	for name, want := range map[string]bool{strings.Repeat("x", 1024): true, strings.Repeat("x", 1025): false, "\xff": false} {
		if err := (&history.Event{Op: history.OpTamper, Phase: history.Info, Lock: name}).Validate(); (err == nil) != want {
			t.Errorf("a name of %d bytes: error %v", len(name), err)
		}
	}
}

func TestEventString(t *testing.T) {
	for item, want := range map[string]string{
		"acquire c0 1 fail Detail=busy": "c0 acquire fail a: busy",
		"lost c0 1":                     "c0 lost info a (grant 1)",
		"crash c0 1":                    "c0 crash info",
		"pause! c1 1":                   "c1 fault ok pause c1",
	} {
		if _, h := historytest.Parse("acquire c0 0-0;" + item); h[len(h)-1].String() != "1ns "+want {
			t.Errorf("%s: %s, want %s", item, h[len(h)-1], want)
		}
	}
}

func TestConstantStrings(t *testing.T) {
	got := fmt.Sprint(history.OpExpect, history.OpExpect+1, history.Info, history.Info+1, history.Exclusive, history.Shared, history.ReleaseProvesHeld, history.ReleaseProvesHeld+1)
	if want := "expect op(36) info phase(5) exclusive shared held proof(3)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// ofWorld lists the operations of probes that are no calls.
const ofWorld = "fault stall start request skip work output claim exit submit task drain"
