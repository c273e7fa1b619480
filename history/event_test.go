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
		"acquire renew release inspect close":     {history.Invoke, history.OK, history.Fail, history.Info},
		"expire lost resume crash give-up tamper": {history.Info},
		"fault stall":                           {history.Invoke, history.OK},
		"extend reenter leave downgrade repeat": {history.Invoke, history.OK, history.Fail, history.Info},
		"claim exit":                            {history.OK, history.Fail, history.Info},
		"start request cancel work output skip": {history.Info},
		"ask load":                              {history.OK}, "store": {history.Invoke, history.OK}, "read write": {history.OK, history.Fail},
	} {
		for _, name := range strings.Fields(ops) {
			for _, phase := range phases {
				e := history.Event{At: 5, Lock: "a", Phase: phase}
				e.Op, _ = historytest.Named(name, history.OpSkip)
				if !slices.Contains(strings.Fields("acquire inspect close crash give-up tamper "+ofWorld), name) || e.Op == history.OpAcquire && phase == history.OK {
					e.Grant = 1
				}
				if e.Op == history.OpFault {
					e.Fault = historytest.Fault("cut!", 0)
				}
				all[name+" "+phase.String()] = e
			}
		}
	}
	return all
}

func TestValidatePhasesAndGrants(t *testing.T) {
	valid := validEvents()
	for op := range history.OpSkip + 2 {
		for phase := range history.Info + 2 {
			for grant := range int64(2) {
				e := history.Event{At: 5, Lock: "a", Op: op, Phase: phase, Grant: grant}
				known, ok := valid[fmt.Sprint(op, " ", phase)]
				e.Fault = known.Fault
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
		"Lock=":                 "crash,close,extend,reenter,leave,downgrade,repeat,cancel," + strings.ReplaceAll(ofWorld, " ", ","),
		"Holder=0":              "acquire fail,inspect ok",
		"NotBefore=1":           "acquire ok,renew ok,ask,lost",
		"NotAfter=1":            "acquire info,renew info,release info",
		"Fenced":                "read,write",
		"Value=1":               "read,write,load,store",
		"TTL=1":                 "ask,request,claim,acquire fail",
		"OldToken=1":            "",
		"OldToken=1 Mode=1":     "acquire ok",
		"NotApplied":            "acquire info,renew info,release info",
		"NotApplied NotAfter=1": "",
		"HasLimit":              "acquire invoke",
		"Background":            "renew invoke",
		"Requests=1":            calls("ok") + calls("fail") + calls("info"),
		"Refused":               calls("fail") + calls("info"),
		"Held":                  "acquire fail,acquire info",
		"Unsure":                "acquire fail",
		"TimedOut":              "give-up,acquire fail,acquire info",
		"Try":                   "acquire invoke",
		"AutoRenew":             "acquire ok",
	} {
		for name, e := range validEvents() {
			for _, field := range strings.Fields(fields) {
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
		"tamper c0 1":                  "external modification of the record of a",
		"acquire c0 1 fail":            "c0 did not acquire a",
		"acquire c0 1 info NotAfter=1": "c0 acquire of a: unknown outcome, applied by 1ns or never",
		"lost c0 1":                    "c0 was told that grant 1 is lost",
		"resume c0 1":                  "c0 considers grant 1 valid again",
		"crash c0 1":                   "c0 crashed",
		"give-up c0 1":                 "c0 gave up waiting for a",
		"close c0 1":                   "c0 closed its client",
		"inspect c0 1":                 "c0 inspected a: free",
		"inspect c0 1 Holder=0":        "c0 inspected a: held by c0",
		"ask c0 1":                     "c0 was told that grant 1 is not valid",
		"ask c0 1 TTL=1":               "c0 was told that grant 1 is valid for 1ns",
		"load c0 1 Value=12":           "c0 found 12 in the data of a (grant 1)",
		"store c0 1 Value=12":          "c0 stored 12 in the data of a",
		"read c0 1 Value=7 Token=12":   "c0 read 7 (token 12, unfenced)",
		"acquire c0 1-1 Token=12":      "c0 acquired a (grant 2, token 12)",
	} {
		if _, h := historytest.Parse("acquire c0 0-0;" + item); h[len(h)-1].String() != "1ns "+want {
			t.Errorf("%s: %s, want %s", item, h[len(h)-1], want)
		}
	}
}

func TestConstantStrings(t *testing.T) {
	got := fmt.Sprint(history.OpSkip, history.OpSkip+1, history.Info, history.Info+1, history.Exclusive, history.Shared, history.ReleaseProvesHeld, history.ReleaseProvesHeld+1)
	if want := "skip op(32) info phase(5) exclusive shared held proof(3)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEventStringByPhase(t *testing.T) {
	const at = 39_801_000_000
	for _, c := range []struct {
		e    history.Event
		want string
	}{
		{history.Event{Op: history.OpAcquire, Phase: history.Invoke}, "requests job"},
		{history.Event{Op: history.OpAcquire, Phase: history.OK, Grant: 14, Token: 9}, "acquired job (grant 14, token 9)"},
		{history.Event{Op: history.OpAcquire, Phase: history.OK, Grant: 14, Mode: history.Shared}, "acquired job, shared (grant 14)"},
		{history.Event{Op: history.OpAcquire, Phase: history.Fail, Holder: new(0)}, "did not acquire job: c0 holds it"},
		{history.Event{Op: history.OpAcquire, Phase: history.Info}, "acquire of job: unknown outcome, may still be applied"},
		{history.Event{Op: history.OpRenew, Phase: history.Info, Grant: 14, NotAfter: 41_000_000_000}, "renewal of grant 14: unknown outcome, applied by 41s or never"},
		{history.Event{Op: history.OpRelease, Phase: history.Info, Grant: 14, Failure: history.Failure{NotApplied: true}}, "release of grant 14: unknown outcome, never applied"},
		{history.Event{Op: history.OpRelease, Phase: history.Fail, Grant: 14, Detail: "lease lost"}, "failed to release grant 14: it no longer holds the lock: lease lost"},
		{history.Event{Op: history.OpExpire, Phase: history.Info, Grant: 14}, "reached the end of grant 14 on its own clock"},
		{history.Event{Op: history.OpWrite, Phase: history.OK, Grant: 14, Token: 9, Value: 7, Options: history.Options{Fenced: true}}, "wrote 7 (token 9)"},
		{history.Event{Op: history.OpRead, Phase: history.Fail, Grant: 14}, "had a read rejected (grant 14, unfenced)"},
		{history.Event{Op: history.OpAsk, Phase: history.OK, Grant: 14, TTL: 2_500_000_000}, "was told that grant 14 is valid for 2.5s"},
		{history.Event{Op: history.OpInspect, Phase: history.OK, Holder: new(2)}, "inspected job: held by c2"},
	} {
		c.e.At, c.e.Client, c.e.Lock = at, 2, "job"
		if got, want := fmt.Sprint(c.e), "39.801s c2 "+c.want; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestEventTextCoversEveryOp(t *testing.T) {
	for op := history.OpAcquire; op <= history.OpClose; op++ {
		e := history.Event{Op: op, Phase: history.Info, Lock: "job"}
		if text := e.Text(); text == fmt.Sprintf("%v %v %s", e.Op, e.Phase, e.Lock) {
			t.Errorf("%v has no text", op)
		}
	}
}

// ofWorld lists the operations of probes that are no calls.
const ofWorld = "fault stall start request skip work output claim exit"
