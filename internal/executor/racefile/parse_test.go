package racefile

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/lockproof/lockproof/fault"
)

const renewal = `# A's renewal arrives
# after B has taken over.
#
# It must be refused.
ttl 2s
A acquire
hold A KV.Update as renewal    # waits until A sends it
B acquire
deliver renewal
A release
C try -> refused
`

func mustParse(t *testing.T, text string) *Race {
	t.Helper()
	r, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestParse(t *testing.T) {
	r := mustParse(t, renewal)
	if r.TTL != 2*time.Second || r.Clients() != 3 || r.String() != renewal {
		t.Errorf("got %+v", r)
	}
	if want := "A's renewal arrives after B has taken over.\nIt must be refused."; r.Comment != want {
		t.Errorf("comment %q, want %q", r.Comment, want)
	}
	want := Step{Line: 11, Text: "C try -> refused", Thread: Thread{2, 1}, Verb: Try, Expected: Refused}
	if got := r.Steps[5]; !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
	if !r.Steps[1].Ended || !reflect.DeepEqual(r.Steps[3].Ends, []int{1}) {
		t.Errorf("deliver ends %v", r.Steps[3].Ends)
	}
}

func TestFaults(t *testing.T) {
	for steps, want := range map[string]string{
		"hold A write":                     "delay-request c0 writes nth=1",
		"hold B reply to 2nd read as x":    "delay-reply c1 reads nth=2",
		"hold A every update leases as x":  "delay-request c0 op=update+leases every",
		"hold A any read":                  "delay-request c0 reads every",
		"hold A reply":                     "delay-reply c0 nth=1",
		"hold A":                           "hold c0",
		"drop A request":                   "lose-request c0 nth=1",
		"drop A reply to PutItem":          "lose-reply c0 op=PutItem nth=1",
		"hold A reply to Get as x\ndrop x": "lose-reply c0 op=Get nth=1",
		"error-reply A at write":           "error-reply c0 writes nth=1",
		"reset-reply A write":              "reset-reply c0 writes nth=1",
		"pause A at reply to Get":          "pause c0 op=Get applied nth=1",
		"crash A after write":              "crash c0 writes answered nth=1",
		"Partition C":                      "partition c2",
		"clock-offset A -1.5 ttl":          "clock-offset c0 -3s",
		"latency A 100ms as slow":          "latency c0 100ms",
		"clock-rate A +5%":                 "clock-rate c0 +50000ppm",
		"store-down":                       "store-down store",
	} {
		var parsed fault.Fault
		if err := parsed.UnmarshalText([]byte(want)); err != nil {
			t.Fatal(err)
		}
		if got := mustParse(t, "A acquire\n"+steps).Steps[1].FaultIn(2 * time.Second); got != parsed {
			t.Errorf("%q gives %q, want %q", steps, got, want)
		}
	}
}

func TestMistakesGetTheirLineAndTheValidWords(t *testing.T) {
	for steps, want := range map[string]string{
		"A acqire":                        `(did you mean "acquire"?); valid here: acquire, try, release`,
		"A":                               "the call is missing; valid here: acquire",
		"B try -> denied":                 "valid here: granted, refused, error",
		"A release -> refused":            "valid here: ok, lost, error",
		"B release":                       "B has not asked for the lock",
		"A await":                         `as in "A start acquire"`,
		"B start try -> refused":          `expect it at "B await"`,
		"B try now":                       `should end before "now"`,
		"c1 acquire":                      "write B for c1",
		"hlod A write":                    `(did you mean "hold"?); a line is a call`,
		"hold write":                      "want the client",
		"hold A write as":                 "want a name",
		"hold A 0th write":                "nth",
		"hold A write -> ok":              "only a call has a result",
		"hold A write as x\ndeliver y":    "valid here: x",
		"hold A write as x\nhold A as x":  "line 3 has the name x",
		"pause A as x\nheal x\nheal x":    "has ended x already",
		"pause A as x\ndrop x":            "end a fault with heal",
		"deliver x":                       `"as x"`,
		"heal B":                          "no fault",
		"pause A write":                   `want "before", "at" or "after"`,
		"suspend A at write":              "not at a request",
		"error-reply A reply to write":    "cannot begin at a reply",
		"clock-offset A":                  "want a time",
		"terminate A":                     "unmodified programs",
		"sleep":                           "want a time",
		"sleep -1":                        "more than 0",
		"sleep NaN":                       "want a time",
		"sleep 1e9":                       "at most 1000ttl",
		"ttl 2s":                          "before the first step",
		"subject exec:touch owned":        "--subject",
		"stale-read A 1s":                 "names no client",
		"A crash":                         `as in "crash A"`,
		"resume A":                        "(heal A)",
		"partition store":                 "fault of a client",
		"B acquire on":                    "name of another lock",
		"A start check":                   "cannot be started",
		"A start release\nA await -> yes": "valid here: ok, lost, error",
	} {
		text := "# Why.\nA acquire\n" + steps
		_, err := Parse([]byte(text))
		bad, ok := errors.AsType[*Error](err)
		if !ok || bad.Line != strings.Count(text, "\n")+1 || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want its last line and %q", steps, err, want)
		}
	}
}

func TestRefusedFiles(t *testing.T) {
	for text, want := range map[string]string{
		"":                                 "no client asks for the lock",
		"# only a comment\nsleep 1":        "no client asks for the lock",
		"version 2\nA frobnicate":          "reads only version 1",
		"ttl 1\nA acquire":                 "such as 1s",
		"ttl 1s\nttl 2s":                   "given twice",
		strings.Repeat("A try\n", MaxSize): "at most 64 KiB",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %q", text, err, want)
		}
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(renewal)
	if err != nil {
		t.Fatal(err)
	}
	want := mustParse(t, renewal)
	for name, text := range map[string]string{
		"byte order mark": "\ufeff" + renewal,
		"UTF-16":          utf16,
		"CRLF":            strings.ReplaceAll(renewal, "\n", "\r\n"),
		"CR":              strings.ReplaceAll(renewal, "\n", "\r"),
		"no last newline": strings.TrimSpace(renewal),
		"indented":        strings.ReplaceAll(renewal, "\n", " \n\t"),
		"from a page":     strings.NewReplacer(" ", "\u00a0", "->", "→").Replace(renewal),
	} {
		if got := mustParse(t, text); !reflect.DeepEqual(got.Steps, want.Steps) || got.Comment != want.Comment || got.TTL != want.TTL {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// A race that is accepted has only valid faults, and its text is accepted too, because a scenario stores that.
func FuzzParse(f *testing.F) {
	f.Add([]byte(renewal))
	f.Add([]byte("takeover 2 ttl\nA2 start try shared on x\npause A at reply to 2nd read as p\nheal\nA2 cancel -> error\nsleep 300ms"))
	f.Add([]byte("A try\nclock-offset A -2ttl\nhold B every write as w\ndrop w\nstore-restart"))
	f.Fuzz(func(t *testing.T, file []byte) {
		r, err := Parse(file)
		if err != nil {
			return
		}
		for _, s := range r.Steps {
			if err := s.FaultIn(time.Second).Validate(); s.Kind == Inject && err != nil {
				t.Errorf("%s: %v", s, err)
			}
		}
		if again, err := Parse([]byte(r.String())); err != nil || !reflect.DeepEqual(again.Steps, r.Steps) {
			t.Errorf("%q is read back as %+v, %v", r, again, err)
		}
	})
}
