package linearizability

import (
	"bufio"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
)

const fullParams = `TTL=1 MaxClockDriftPPM=2 HealAt=3 End=4 LivenessTTLs=5 RoundTrip=6 PollEvery=7 NoticeSlack=8 Clients=9 Lateness=10
	StoreContractBroken Holders=1 ShortestLease=11 ShortestBelief=12 Release=held NoRetake EndIsFinal LossNotice Tokens KeepsTrying
	GrantsFree CallLimit=13 RenewEvery=14 WaitGrants=15 FairAfter=16 RenewalOff FencedOnly Acquire=17 Renew=18 Requests.Release=19
	Wait=20 Contention=21 HandOff=22 Exact TasksEnd=23;
	paused c1 1-2; paused c2 3-4; disturbed c3 5-6; disturbed c-1 7-8; stall c-1 9-10; stall c-1 11-12`

func TestParamsJSON(t *testing.T) {
	want, _ := script(fullParams)
	var got Params
	if b, err := json.Marshal(want); err != nil || json.Unmarshal(b, &got) != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s became %+v, error %v", b, got, err)
	}
	var promises Promises
	if b, err := json.Marshal(want.Promises); err != nil || json.Unmarshal(b, &promises) != nil || promises != want.Promises {
		t.Errorf("%s became %+v, error %v", b, promises, err)
	}
	if b, _ := json.Marshal(Promises{}); string(b) != `{"release":"nothing"}` {
		t.Errorf("no promises are %s", b)
	}
	for text, into := range map[string]any{
		`{"ttl":"soon"}`: &got, `{"promises":{},"tokens":true}`: &got, `{"promises":{},"promises_notice":true}`: &got,
		`{"release":"all"}`: &promises, `{"holders":-1}`: &promises, `{"all":1}`: &promises, `"fine"`: new(Status),
	} {
		if json.Unmarshal([]byte(text), into) == nil {
			t.Errorf("accepted %s", text)
		}
	}
	for _, v := range []any{Status(4), ReleaseProof(3)} {
		if b, err := json.Marshal(v); err == nil {
			t.Errorf("wrote %s", b)
		}
	}
}

// TestEventJSON reads every field with both decoders.
func TestEventJSON(t *testing.T) {
	const numbers = "At=109 Client=12 Process=13 Op=1 Phase=2 Lock=a Token=14 Grant=5 Holder=6 Value=-123456789012345678 "
	for fields, fast := range map[string]bool{
		numbers + "Requests=2147483647 Fenced Held Refused Unsure Limit Try Renews": true,
		numbers + "Requests=-2147483648 Value=-1 Client=0 Lock=~":                   true,
		numbers + "Since=7 Until=8 Mode=1 Detail=x":                                 false,
	} {
		var want Event
		for _, field := range strings.Fields(fields) {
			setField(field, &want)
		}
		want.Lock += " b"
		line := appendEvent(nil, &want)
		var d decoder
		if got, ok := d.fastEvent(line); ok != fast || ok && got != want {
			t.Errorf("%s: fast path %v, %#v", line, ok, got)
		}
		var j eventJSON
		if err := strictJSON(line, &j); err != nil {
			t.Fatal(err)
		}
		if got, err := d.fromJSON(&j); err != nil || got != want {
			t.Errorf("%s: %#v, error %v", line, got, err)
		}
		if fast && testing.AllocsPerRun(1, func() { d.fastEvent(line) }) > 0 {
			t.Errorf("%s: the fast path allocates", line)
		}
	}
	e := Event{Op: OpCrash, Phase: Info, Detail: "\" \\\n\x1f\x7fé"}
	if got, want := string(appendEvent(nil, &e)), `{"at":0,"client":0,"process":0,"op":"crash","phase":"info","detail":"\" \\\n\u001f\u007fé"}`; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// TestFastPathRefusesDamagedLines truncates a line, and removes or repeats each part of it.
func TestFastPathRefusesDamagedLines(t *testing.T) {
	const line = `{"at":10,"client":2,"process":3,"op":"ask","phase":"ok","lock":"a","grant":4,"holder":5,"token":0,"value":-6,"requests":7,"try":true}`
	damaged := []string{line + "x"}
	for i := range len(line) {
		damaged = append(damaged, line[:i], line[:i]+line[i+1:], line[:i]+"x"+line[i+1:])
		for _, insert := range []string{"0", "-", "\\", "\x1f", "\xff", "9999999999", "999999999999999999"} {
			damaged = append(damaged, line[:i]+insert+line[i:])
		}
	}
	for field := range strings.SplitSeq(line[1:len(line)-1], ",") {
		key, _, _ := strings.Cut(field, ":")
		damaged = append(damaged, "{"+field+","+line[1:], strings.Replace(line, field+",", "", 1),
			strings.Replace(line, field, key+":", 1), strings.Replace(line, field, key+":-1", 1))
	}
	for _, text := range damaged {
		var d decoder
		var j eventJSON
		if got, ok := d.fastEvent([]byte(text)); ok {
			syntax := strictJSON([]byte(text), &j)
			if want, err := d.fromJSON(&j); syntax != nil || err != nil || got != want {
				t.Errorf("%q was read as %#v: %v, %v", text, got, syntax, err)
			}
		}
	}
}

func TestReadLimits(t *testing.T) {
	header := func(fields string) string { return `{"schema":"lockproof.history/v1",` + fields + "}\n" }
	const tamper = `{"at":2,"op":"tamper","phase":"info","lock":"a"}` + "\n"
	with := func(fields string) string { return goodHeader + strings.Replace(tamper, `"a"`, fields, 1) }
	for text, want := range map[string]string{
		header(`"end":"2ns","events":1`) + tamper:                          "",
		header(`"end":"1ns"`) + tamper:                                     "line 2: the event is at 2ns",
		header(`"events":0`) + tamper:                                      "line 2: the header announces 0",
		header(`"events":2`) + tamper:                                      "line 2: truncated",
		header(`"clients":-1`):                                             "line 1: clients",
		header(`"stalls":[{"to":"1s"},{"to":"1s"}],"ttl":"1s","end":"1s"`): "",
		header(`"stalls":[{"to":"1s","TO":"1s"}]`):                         "duplicate key",
		header(`"stalls":[],"promises":{},"stalls":[]`):                    "duplicate key",
		goodHeader + tamper + "{":                                          "line 3: truncated",
		goodHeader + "{\n":                                                 "line 2: not a complete",
		goodHeader + "\n":                                                  "line 2: not a complete",
		with(`"a","client":0`):                                             "process is missing",
		with(`"a","process":0`):                                            "client is missing",
		with(`"a","mode":"any"`):                                           "unknown mode",
		with(`"a","mode":"exclusive"`):                                     "",
		with(`7`):                                                          "lock: json",
		with(`"\\ud800\n\ud83d\ude00\td800"`):                              "",
		with(`"\ud83d\ude00\ud800"`):                                       "lone surrogate",
		with(`"\ud83dxude00"`):                                             "lone surrogate",
		strings.Replace(with(`"a"`), "tamper", "crash", 1):                 "client is missing",
	} {
		_, h, err := Read(strings.NewReader(text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) || len(h) > 0 && h[0].Client != 0 {
			t.Errorf("%s: %v, error %v, want %q", text, h, err, want)
		}
	}
	if _, _, err := Read(io.MultiReader(strings.NewReader(goodHeader+"{"), iotest.ErrReader(io.ErrClosedPipe))); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a failed read: %v", err)
	}
}

func TestReadLongLine(t *testing.T) {
	line := strings.Repeat("x", maxLine-1) + "\n"
	if got, err := readLine(bufio.NewReader(strings.NewReader(line))); err != nil || string(got)+"\n" != line {
		t.Errorf("read %d of %d bytes, error %v", len(got), len(line), err)
	}
	endless := strings.NewReader(strings.Repeat("x", 2*maxLine))
	if _, err := readLine(bufio.NewReader(endless)); err == nil || endless.Len() == 0 {
		t.Errorf("error %v with %d bytes left", err, endless.Len())
	}
}

func TestWriteErrors(t *testing.T) {
	r, closed := io.Pipe()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	p, h := script("acquire c0 1-2")
	if err := Write(closed, p, h); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a short history: %v", err)
	}
	if err := Visualize(closed, p, h, "a"); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a picture: %v", err)
	}
	h[1].Detail = strings.Repeat("x", 1<<16)
	if err := Write(closed, p, h); !errors.Is(err, io.ErrClosedPipe) || !strings.Contains(err.Error(), "line 3") {
		t.Errorf("a long history: %v", err)
	}
	if p.Promises.Release = 3; Write(io.Discard, p, h) == nil {
		t.Error("an invalid header was written")
	}
}
