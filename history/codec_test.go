package history_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/unicode"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

const minimalHeader = `{"schema":"lockproof.history/v2"}` + "\n"

func TestReadErrors(t *testing.T) {
	const event = `{"at":1,"client":0,"process":0,"op":"acquire","phase":"invoke","lock":"a"}`
	for _, test := range []struct{ name, file, says string }{
		{"empty", "", "line 1: empty: no header"},
		{"not JSON", "at,client\n", "line 1: not a header"},
		{"another version", `{"schema":"lockproof.history/v1"}` + "\n", `line 1: schema "lockproof.history/v1" is not supported; this version reads "lockproof.history/v2"`},
		{"no schema", `{"ttl":"1s"}` + "\n", `line 1: not a header: the first line needs "schema":"lockproof.history/v2"`},
		{"unknown parameter", `{"schema":"lockproof.history/v2","lease":"1s"}` + "\n", `line 1: unknown field "lease"`},
		{"invalid duration", `{"schema":"lockproof.history/v2","ttl":"soon"}` + "\n", "line 1: "},
		{"negative ttl", `{"schema":"lockproof.history/v2","ttl":"-1s"}` + "\n", "line 1: ttl -1s is out of range"},
		{"bound overflows", `{"schema":"lockproof.history/v2","ttl":"87600h","liveness_ttls":999999}` + "\n", "line 1: liveness_ttls 999999 is out of range"},
		{"pause ends before it starts", `{"schema":"lockproof.history/v2","paused":[{"client":0,"from":"2s","to":"1s"}]}` + "\n", "line 1: invalid interval: 2s to 1s"},
		{"truncated inside a line", minimalHeader + event[:30], "line 2: truncated: the file ends inside a line"},
		{"truncated between lines", `{"schema":"lockproof.history/v2","events":3}` + "\n" + event + "\n", "line 2: truncated: the header declares 3 events, but the file ends after 1"},
		{"more than announced", `{"schema":"lockproof.history/v2","events":0}` + "\n" + event + "\n", "the header declares 0 events, but the file has 1"},
		{"only blank lines", "\n \r\n", "line 1: empty: no header"},
		{"truncated header", minimalHeader[:20], "line 1: not a header: truncated"},
		{"truncated before a line break", minimalHeader + "\n" + event[:30] + "\n", "line 3: not a complete JSON object: it is truncated"},
		{"truncated at the end of a line", `{"schema":"lockproof.history/v2","events":2}` + "\n" + event, "line 2: truncated: the header declares 2"},
		{"negative number of events", `{"schema":"lockproof.history/v2","events":-1}`, "line 1: events -1 is out of range"},
		{"surplus event after a blank line", `{"schema":"lockproof.history/v2","events":0}` + "\n\n" + event, "line 3: the header declares 0"},
		{"lines end with CR", strings.TrimSpace(minimalHeader) + "\r" + event, "end with LF or CRLF"},
		{"two histories", minimalHeader + minimalHeader, `line 2: unknown field "schema"; a file has only one header`},
		{"ttl is a number", `{"schema":"lockproof.history/v2","ttl":10}`, "line 1: ttl must be a string, not a number"},
		{"null in a list", `{"schema":"lockproof.history/v2","lost_writes":[null]}`, "line 1: lost_writes.0 needs a value, and cannot be null"},
		{"null for a line", minimalHeader + "null\n", "line 2: the JSON must be an object, not null"},
		{"null for the client of a span", `{"schema":"lockproof.history/v2","outages":[{"client":null,"from":"1s","to":"2s"}]}`, "line 1: outages.0.client needs a value"},
		{"null for the start of a stall", `{"schema":"lockproof.history/v2","stalls":[{"From":null,"to":"2s"}]}`, "line 1: stalls.0.From needs a value"},
		{"UTF-16LE without a mark", "{\x00}\x00\n\x00", "line 1: the file has NUL bytes, as UTF-16 without a byte order mark"},
		{"UTF-16BE without a mark", "\x00{\x00}\x00\n", "line 1: the file has NUL bytes, as UTF-16 without a byte order mark"},
		{"cut in a character of UTF-16", "\xff\xfe{\x00}", "line 1: truncated: the file ends in the middle of a character"},
		{"cut in a character of UTF-8", minimalHeader + "{\"lock\":\"\xe2\x82", "line 2: truncated: the file ends in the middle of a character"},
		{"nanoseconds since the epoch", minimalHeader + strings.Replace(event, ":1,", ":1799500000000001200,", 1), "not since the epoch"},
		{"the same as a float", minimalHeader + strings.Replace(event, ":1,", ":1.7995e+18,", 1), "not since the epoch"},
		{"seconds since the epoch", minimalHeader + strings.Replace(event, ":1,", ":1799500000.25,", 1), "line 2: at: 1799500000.25 is not a whole number; times are nanoseconds"},
		{"no op", minimalHeader + strings.Replace(event, `"acquire"`, "null", 1), "line 2: op is missing"},
		{"no phase", minimalHeader + strings.Replace(event, `"invoke"`, "null", 1), "line 2: phase is missing"},
		{"unknown field", minimalHeader + `{"at":1,"op":"acquire","phase":"invoke","lock":"a","color":"red"}` + "\n", `line 2: unknown field "color"`},
		{"unknown op", minimalHeader + event + "\n" + strings.Replace(event, "acquire", "steal", 1) + "\n", `line 3: op: unknown op "steal"`},
		{"unknown phase", minimalHeader + strings.Replace(event, "invoke", "begin", 1) + "\n", `line 2: phase: unknown phase "begin"`},
		{"unknown mode", minimalHeader + strings.Replace(event, `"lock"`, `"mode":"upgrade","lock"`, 1) + "\n", `line 2: mode: unknown mode "upgrade"`},
		{"negative time", minimalHeader + strings.Replace(event, `"at":1`, `"at":-1`, 1) + "\n", "line 2: time -1 is out of range"},
		{"time too large", minimalHeader + strings.Replace(event, `"at":1`, `"at":9000000000000000000`, 1) + "\n", "line 2: time 9000000000000000000 is out of range"},
		{"client too large", minimalHeader + strings.Replace(event, `"client":0`, `"client":99999999`, 1) + "\n", "line 2: client 99999999 is out of range"},
		{"time is text", minimalHeader + strings.Replace(event, `"at":1`, `"at":"1"`, 1) + "\n", "line 2: at must be a number, not a string"},
		{"two values", minimalHeader + event + event + "\n", "line 2: not valid JSON: invalid character '{' after top-level value"},
		{"no lock", minimalHeader + strings.Replace(event, `"lock":"a"`, `"lock":""`, 1) + "\n", "line 2: lock is missing"},
		{"grant on an invoke", minimalHeader + strings.Replace(event, `"lock"`, `"grant":1,"lock"`, 1) + "\n", "line 2: acquire invoke with grant 1"},
		{"holder on an invoke", minimalHeader + strings.Replace(event, `"lock"`, `"holder":1,"lock"`, 1) + "\n", "line 2: acquire invoke: holder must not be set"},
		{"no time", minimalHeader + strings.Replace(event, `"at":1,`, "", 1) + "\n", "line 2: at is missing"},
		{"null time", minimalHeader + strings.Replace(event, `"at":1`, `"at":null`, 1) + "\n", "line 2: at is missing"},
		{"no client", minimalHeader + strings.Replace(event, `"client":0,`, "", 1) + "\n", "line 2: client is missing"},
		{"no process", minimalHeader + strings.Replace(event, `"process":0,`, "", 1) + "\n", "line 2: process is missing"},
		{"duplicate key", minimalHeader + strings.Replace(event, `"client":0`, `"client":0,"client":1`, 1) + "\n", `line 2: duplicate field "client"`},
		{"duplicate key in another case", minimalHeader + strings.Replace(event, `"at":1`, `"at":1,"AT":2`, 1) + "\n", `line 2: duplicate field "AT"`},
		{"duplicate parameter", `{"schema":"lockproof.history/v2","ttl":"1s","ttl":"2s"}` + "\n", `duplicate field "ttl"`},
		{"duplicate nested key", `{"schema":"lockproof.history/v2","paused":[{"client":0,"from":"1s","from":"2s","to":"3s"}]}` + "\n", `duplicate field "paused.0.from"`},
		{"end before the last event", `{"schema":"lockproof.history/v2","end":"1ns"}` + "\n" + event + "\n" + strings.Replace(event, `"at":1,"client":0,"process":0`, `"at":2,"client":1,"process":1`, 1) + "\n",
			"line 3: the event is at 2ns, after the end of the run in the header, 1ns"},
		{"lock is not UTF-8", minimalHeader + event + "\n" + strings.Replace(event, `"lock":"a"`, "\"lock\":\"a\xff\"", 1) + "\n", `line 3: lock name is not UTF-8`},
		{"lock has a lone surrogate", minimalHeader + strings.Replace(event, `"lock":"a"`, `"lock":"a\ud800"`, 1) + "\n", `line 2: lock name is not UTF-8`},
		{"surrogates in the wrong order", minimalHeader + strings.Replace(event, `"lock":"a"`, `"lock":"\udc00\ud800"`, 1) + "\n", "line 2: lock name is not UTF-8"},
		{"unknown proof", `{"schema":"lockproof.history/v2","promises":{"release":"maybe"}}` + "\n", `line 1: promises.release: unknown release proof "maybe"`},
		{"negative promise", `{"schema":"lockproof.history/v2","promises":{"release":"held","shortest_hold":"-1s"}}` + "\n", "line 1: promises: shortest_hold -1s is out of range"},
		{"stall ends before it starts", `{"schema":"lockproof.history/v2","stalls":[{"from":"2s","to":"1s"}]}` + "\n", "line 1: invalid stall: 2s to 1s"},
		{"line too long", minimalHeader + `{"detail":"` + strings.Repeat("x", 1<<20) + `"}` + "\n", "line 2: longer than 1048576 bytes"},
	} {
		_, _, err := history.Read(strings.NewReader(test.file))
		if err == nil || !strings.Contains(err.Error(), test.says) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v\nwant %s", test.name, err, test.says)
		}
	}
}

func TestReadLimits(t *testing.T) {
	header := func(fields string) string { return `{"schema":"lockproof.history/v2",` + fields + "}\n" }
	const tamper = `{"at":2,"op":"tamper","phase":"info","lock":"a"}` + "\n"
	const pause = `{"at":2,"client":0,"process":0,"op":"fault","phase":"ok","fault":"pause c0"}` + "\n"
	with := func(fields string) string { return minimalHeader + strings.Replace(tamper, `"a"`, fields, 1) }
	for text, want := range map[string]string{
		header(`"end":"2ns","events":1`) + tamper:                          "",
		header(`"end":"1ns"`) + tamper:                                     "line 2: the event is at 2ns",
		header(`"events":0`) + tamper:                                      "line 2: the header declares 0",
		header(`"events":2`) + tamper:                                      "line 2: truncated",
		header(`"clients":-1`):                                             "line 1: clients",
		header(`"stalls":[{"to":"1s"},{"to":"1s"}],"ttl":"1s","end":"1s"`): "",
		header(`"stalls":[{"to":"1s","TO":"1s"}]`):                         "duplicate field",
		header(`"stalls":[],"promises":{},"stalls":[]`):                    "duplicate field",
		minimalHeader + tamper + "{":                                       "line 3: truncated",
		minimalHeader + "{\n":                                              "line 2: not a complete",
		with(`"a","client":0`):                                             "process is missing",
		with(`"a","process":0`):                                            "client is missing",
		with(`"a","mode":"any"`):                                           "unknown mode",
		with(`"a","mode":"exclusive"`):                                     "",
		with(`"a","fault":"pause c0"`):                                     "fault must not be set",
		minimalHeader + pause:                                              "",
		minimalHeader + strings.Replace(pause, "c0", "c1", 1):              "not the target",
		minimalHeader + strings.Replace(pause, "pause c0", "", 1):          "fault is missing",
		with(`7`):                                          "lock must be a string",
		with(`"\\ud800\n\ud83d\ude00\td800"`):              "",
		with(`"\ud83d\ude00\ud800"`):                       "not UTF-8",
		with(`"\ud83dxude00"`):                             "not UTF-8",
		strings.Replace(with(`"a"`), "tamper", "crash", 1): "client is missing",
	} {
		_, h, err := history.Read(strings.NewReader(text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) || len(h) > 0 && h[0].Client != 0 {
			t.Errorf("%s: %v, error %v, want %q", text, h, err, want)
		}
	}
	if _, _, err := history.Read(io.MultiReader(strings.NewReader(minimalHeader+"{"), iotest.ErrReader(io.ErrClosedPipe))); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a failed read: %v", err)
	}
}

func TestReadReturnsWhatWasWritten(t *testing.T) {
	p, h := historytest.Contended(3, 2000, 7)
	_, got, err := history.Read(strings.NewReader(historytest.Encode(p, h)))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(h, got); diff != "" {
		t.Fatal(diff)
	}
}

func TestReadOtherForms(t *testing.T) {
	const plain = `{"schema":"lockproof.history/v2","ttl":"10s","clients":2,"events":2}
{"at":1200,"client":1,"process":1,"op":"acquire","phase":"invoke","lock":"é"}
{"at":5300,"client":1,"process":1,"op":"acquire","phase":"ok","lock":"é","grant":1,"token":33}
`
	wantParams, wantEvents, err := history.Read(strings.NewReader(plain))
	if err != nil || len(wantEvents) != 2 {
		t.Fatal(wantEvents, err)
	}
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(plain)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"byte order mark":  "\uFEFF" + plain,
		"UTF-16":           utf16,
		"CRLF":             strings.ReplaceAll(plain, "\n", "\r\n"),
		"blank lines":      "\n" + strings.ReplaceAll(plain, "\n", "\n \t\n"),
		"no final newline": strings.TrimSpace(plain),
		"floats":           regexp.MustCompile(`:\d+`).ReplaceAllString(plain, "${0}.0"),
		"exponent":         strings.Replace(plain, "1200", "1.2e3", 1),
		"capitals":         strings.ReplaceAll(plain, `"client"`, `"Client"`),
		"null in events":   strings.ReplaceAll(plain, `"op"`, `"detail":null,"holder":null,"mode":null,"ttl":null,"fault":null,"try":null,"op"`),
		"null in header":   strings.Replace(plain, `"ttl"`, `"promises":null,"oracle":null,"profile":null,"end":null,"paused":null,"ttl"`, 1),
	} {
		p, h, err := history.Read(strings.NewReader(text))
		if diff := cmp.Diff(wantParams, p) + cmp.Diff(wantEvents, h); err != nil || diff != "" {
			t.Errorf("%s: error %v\n%s", name, err, diff)
		}
	}
}

func TestReadNoticesEveryCutOfACountedHistory(t *testing.T) {
	whole := strings.TrimSpace(historytest.Encode(historytest.Parse("acquire c0 1-2")))
	for n := 1; n < len(whole); n++ {
		if _, _, err := history.Read(strings.NewReader(whole[:n])); err == nil || !strings.Contains(err.Error(), "truncated") {
			t.Errorf("%s: error %v", whole[:n], err)
		}
	}
}

func TestReadSurrogatePairs(t *testing.T) {
	for _, test := range []struct{ escaped, want string }{
		{`\ud83d\udd12`, "\U0001f512"}, {`\\ud800`, `\ud800`}, {`x\ud83d\udd12\ud83d\udd13`, "x\U0001f512\U0001f513"},
	} {
		line := `{"at":1,"client":0,"process":0,"op":"acquire","phase":"invoke","lock":"` + test.escaped + `"}` + "\n"
		_, h, err := history.Read(strings.NewReader(minimalHeader + line))
		if err != nil || h[0].Lock != test.want {
			t.Errorf("%s: %v, %v", test.escaped, h, err)
		}
	}
}

// A header without promises implies LeasePromises.
func TestReadHeaderWithoutPromises(t *testing.T) {
	expire := `{"at":1,"client":0,"process":0,"op":"acquire","phase":"invoke","lock":"a"}
{"at":2,"client":0,"process":0,"op":"acquire","phase":"ok","lock":"a","grant":1}
{"at":3,"client":0,"process":0,"op":"expire","phase":"info","lock":"a","grant":1}
`
	plain := history.Promises{ShortestLease: 9900 * time.Millisecond, ShortestHold: 9800 * time.Millisecond,
		Release: history.ReleaseProvesHeld, NoRetake: true, EndIsFinal: true}
	told := plain
	told.LossNotice = true
	for _, test := range []struct {
		name, header, events string
		want                 history.Promises
	}{
		{"ttl alone", `"ttl":"10s","max_clock_drift_ppm":10000`, "", plain},
		{"expiry implies loss notice", `"ttl":"10s","max_clock_drift_ppm":10000`, expire, told},
		{"no ttl", `"clients":3`, "", history.Promises{Release: history.ReleaseProvesHeld, NoRetake: true, EndIsFinal: true}},
		{"none", `"ttl":"10s","promises":{"release":"nothing"}`, expire, history.Promises{}},
	} {
		p, _, err := history.Read(strings.NewReader(`{"schema":"lockproof.history/v2",` + test.header + "}\n" + test.events))
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(test.want, p.Promises); diff != "" {
			t.Errorf("%s: %s", test.name, diff)
		}
	}
}

// Replacing invalid bytes could merge two locks.
func TestWriteRejectsInvalidLockName(t *testing.T) {
	h := history.Events{{Client: 1, Op: history.OpAcquire, Phase: history.Invoke, Lock: "a\xff"}}
	var b bytes.Buffer
	if err := history.Write(&b, history.Params{}, h); err == nil || !strings.Contains(err.Error(), "line 2: lock name is not UTF-8") {
		t.Errorf("%v", err)
	}
}

func TestWriteReplacesInvalidUTF8InDetail(t *testing.T) {
	h := history.Events{{Client: 1, Op: history.OpCrash, Phase: history.Info, Detail: "a\xffb\x00\u2028\"\\\n"}}
	_, got, err := history.Read(strings.NewReader(historytest.Encode(history.Params{}, h)))
	if err != nil {
		t.Fatal(err)
	}
	if want := "a\ufffdb\x00\u2028\"\\\n"; got[0].Detail != want {
		t.Errorf("detail %q, want %q", got[0].Detail, want)
	}
}

func TestWriteErrors(t *testing.T) {
	r, closed := io.Pipe()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	p, h := historytest.Parse("acquire c0 1-2")
	if err := history.Write(closed, p, h); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a short history: %v", err)
	}
	h[1].Detail = strings.Repeat("x", 1<<16)
	if err := history.Write(closed, p, h); !errors.Is(err, io.ErrClosedPipe) || !strings.Contains(err.Error(), "line 3") {
		t.Errorf("a long history: %v", err)
	}
	if p.Promises.Release = 3; history.Write(io.Discard, p, h) == nil {
		t.Error("an invalid header was written")
	}
}

func BenchmarkWrite(b *testing.B) {
	p, h := historytest.Contended(5, 100_000, 1)
	for b.Loop() {
		if err := history.Write(io.Discard, p, h); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(len(h))*float64(b.N)/b.Elapsed().Seconds(), "events/s")
}

func BenchmarkRead(b *testing.B) {
	p, h := historytest.Contended(5, 100_000, 1)
	var buf bytes.Buffer
	if err := history.Write(&buf, p, h); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if _, _, err := history.Read(bytes.NewReader(buf.Bytes())); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(len(h))*float64(b.N)/b.Elapsed().Seconds(), "events/s")
}

// Earlier versions wrote the guarantees of the reference lock among its promises.
func TestReadMovesFormerPromises(t *testing.T) {
	const head = `{"schema":"lockproof.history/v2","ttl":"1s","promises":{"tokens":true,"hand_off":"2s",%s}}` + "\n"
	p, _, err := history.Read(strings.NewReader(fmt.Sprintf(head, `"exact":true`)))
	if err != nil || p.Promises != (history.Promises{Tokens: true}) || string(p.Oracle) != `{"exact":true,"hand_off":"2s"}` {
		t.Errorf("got %+v and %s, error %v", p.Promises, p.Oracle, err)
	}
	for _, extra := range []string{`"exakt":true`, `"hand_off":"3s"`} {
		if _, _, err := history.Read(strings.NewReader(fmt.Sprintf(head, extra))); err == nil {
			t.Errorf("%s: no error", extra)
		}
	}
}
