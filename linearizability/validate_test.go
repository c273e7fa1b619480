package linearizability

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// validEvents returns the simplest event for each operation in each of its phases, by "op phase".
func validEvents() map[string]Event {
	all := map[string]Event{}
	for ops, phases := range map[string][]Phase{
		"acquire renew release inspect close tasks": {Invoke, Ok, Fail, Info},
		"expire lost resume crash give-up tamper":   {Info},
		"ask load": {Ok}, "store": {Invoke, Ok}, "read write": {Ok, Fail},
	} {
		for _, name := range strings.Fields(ops) {
			for _, phase := range phases {
				e := Event{At: 5, Lock: "a", Phase: phase}
				e.Op, _ = opNamed(name)
				if !slices.Contains(strings.Fields("acquire inspect close tasks crash give-up tamper"), name) || e.Op == OpAcquire && phase == Ok {
					e.Grant = 1
				}
				all[name+" "+phase.String()] = e
			}
		}
	}
	return all
}

func TestValidatePhasesAndGrants(t *testing.T) {
	valid := validEvents()
	for op := range OpStore + 2 {
		for phase := range Info + 2 {
			for grant := range int64(2) {
				e := Event{At: 5, Lock: "a", Op: op, Phase: phase, Grant: grant}
				known, ok := valid[fmt.Sprint(op, " ", phase)]
				if err := e.check(); (err == nil) != (ok && (known == e || op == OpCrash)) {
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
		"Lock=":          "crash,close,tasks",
		"Holder=1":       "acquire fail,inspect ok",
		"Since=1":        "acquire ok,renew ok,ask,lost",
		"Until=1":        "acquire info,renew info,release info",
		"Fenced":         "read,write",
		"Value=1":        "read,write,ask,load,store,acquire fail",
		"Value=1 Mode=1": "read,write,ask,load,store,acquire fail,acquire ok",
		"Requests=1":     calls("ok") + calls("fail") + calls("info"),
		"Refused":        calls("fail") + calls("info"),
		"Held":           "acquire fail",
		"Unsure":         "acquire fail",
		"Limit":          "give-up,acquire fail,acquire info",
		"Try":            "acquire invoke",
		"Renews":         "acquire ok,renew invoke",
	} {
		for name, e := range validEvents() {
			for _, field := range strings.Fields(fields) {
				setField(field, &e)
			}
			list := strings.Split(allowed, ",")
			if err := e.check(); (err == nil) != (slices.Contains(list, name) || slices.Contains(list, e.Op.String())) {
				t.Errorf("%s with %s: error %v", name, fields, err)
			}
		}
	}
}

// checkRange checks that exactly the values from lo to hi are accepted.
func checkRange(t *testing.T, format string, lo, hi int64, check func(string) error) {
	t.Helper()
	for _, n := range []int64{lo - 1, lo, hi, hi + 1} {
		text := strings.ReplaceAll(format, "#", fmt.Sprint(n))
		if err := check(text); (err == nil) != (lo <= n && n <= hi) {
			t.Errorf("%s: error %v", text, err)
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
		{"crash info", "Grant", 0, 1<<31 - 1}, {"inspect ok", "Holder", 0, 1 << 20}, {"acquire ok", "Token", 0, 1<<63 - 1},
		{"read ok", "Value", -1 << 60, 1 << 60}, {"acquire ok", "Mode", 0, 1}, {"acquire ok", "Since", 0, 5},
		{"acquire info", "Until", -1, 1 << 60}, {"acquire ok", "Requests", 0, 1<<31 - 1},
	} {
		checkRange(t, c.field+"=#", c.lo, c.hi, func(field string) error {
			e := valid[c.event]
			setField(field, &e)
			return e.check()
		})
	}
	for name, want := range map[string]bool{strings.Repeat("x", 1024): true, strings.Repeat("x", 1025): false, "\xff": false} {
		if err := Validate(History{{Op: OpTamper, Phase: Info, Lock: name}}); (err == nil) != want {
			t.Errorf("a name of %d bytes: error %v", len(name), err)
		}
	}
}

func TestValidateParams(t *testing.T) {
	check := func(text string) error {
		p, _ := script(text)
		return new(Checker).load(&p, nil)
	}
	for fields, hi := range map[string]int64{
		"TTL HealAt End RoundTrip PollEvery NoticeSlack Lateness ShortestLease ShortestBelief CallLimit RenewEvery HandOff FairAfter TasksEnd": 1 << 60,
		"Clients Holders WaitGrants Acquire Renew Requests.Release Wait Contention":                                                            1 << 20,
		"MaxClockDriftPPM": 999_999, "LivenessTTLs": 1_000_000, "Release": 2,
	} {
		for _, field := range strings.Fields(fields) {
			checkRange(t, field+"=#", 0, hi, check)
		}
	}
	checkRange(t, "LivenessTTLs=2 TTL=#", 0, 1<<59, check)
	checkRange(t, "FencedOnly ShortestLease=#", 1, 1<<60, check)
	checkRange(t, "FencedOnly Tokens Holders=#", 0, 1, check)
	checkRange(t, "paused c0 0-0; paused c# 1-2", 0, 1<<20-1, check)
	checkRange(t, "disturbed c0 0-0; disturbed c# 1-2", -1, 1<<20-1, check)
	for _, kind := range []string{"paused", "disturbed", "stall"} {
		checkRange(t, kind+" c0 0-0;"+kind+" c0 5-#", 5, 1<<60, check)
	}
	for _, p := range []Params{{Faulty: []Interval{{From: -1}}}, {Disturbed: []Interval{{From: -1}}}, {Stalls: []Stall{{From: -1}}}} {
		if p.check() == nil {
			t.Errorf("accepted %+v", p)
		}
	}
}

// TestValidateSequences also checks each history in parts, where earlier events are forgotten.
func TestValidateSequences(t *testing.T) {
	const later = "; acquire c2 20-21; release c2 22-23; acquire c2 24-25; release c2 26-27; inspect c2 28-29;"
	for _, c := range readCases(t, "malformed") {
		p, h := script(strings.ReplaceAll(c.script, "...", later))
		whole := Check(t.Context(), p, h)
		if c.want == "valid" && whole.Malformed != "" || c.want != "valid" && !strings.Contains(whole.Malformed, c.want) {
			t.Errorf("%s: %q, want %q", c.where, whole.Malformed, c.want)
		}
		parts, _, _ := eventByEvent(p, h)
		if parts.Malformed != whole.Malformed || whole.Malformed != "" && fmt.Sprint(parts) != fmt.Sprint(whole) {
			t.Errorf("%s: in parts %+v, whole %+v", c.where, parts, whole)
		}
	}
}
