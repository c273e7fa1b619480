package history

import (
	"bufio"
	"strings"
	"testing"
)

// TestEventJSON reads every field with both decoders.
func TestEventJSON(t *testing.T) {
	base := Event{At: 109, Client: 12, Process: 13, Op: OpAcquire, Phase: OK, Lock: "a b", Token: 14, Grant: 5, Holder: 6, Value: -123456789012345678}
	flags, negative, rare := base, base, base
	flags.Requests, flags.Fenced, flags.Held, flags.Refused = 2147483647, true, true, true
	flags.Unsure, flags.Limit, flags.Try, flags.Renews = true, true, true, true
	negative.Requests, negative.Value, negative.Client, negative.Lock = -2147483648, -1, 0, "~ b"
	rare.Since, rare.Until, rare.Mode, rare.Detail = 7, 8, Shared, "x"
	for want, fast := range map[Event]bool{flags: true, negative: true, rare: false} {
		line := appendEvent(nil, &want)
		var d decoder
		if got, ok := d.fastEvent(line); ok != fast || ok && got != want {
			t.Errorf("%s: fast path %v, %#v", line, ok, got)
		}
		var j eventJSON
		if err := unmarshalStrict(line, &j); err != nil {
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

// TestFastPathRejectsCorruptLines truncates a line, and removes or repeats each part of it.
func TestFastPathRejectsCorruptLines(t *testing.T) {
	const line = `{"at":10,"client":2,"process":3,"op":"ask","phase":"ok","lock":"a","grant":4,"holder":5,"token":0,"value":-6,"requests":7,"try":true}`
	corrupt := []string{line + "x"}
	for i := range len(line) {
		corrupt = append(corrupt, line[:i], line[:i]+line[i+1:], line[:i]+"x"+line[i+1:])
		for _, insert := range []string{"0", "-", "\\", "\x1f", "\xff", "9999999999", "999999999999999999"} {
			corrupt = append(corrupt, line[:i]+insert+line[i:])
		}
	}
	for field := range strings.SplitSeq(line[1:len(line)-1], ",") {
		key, _, _ := strings.Cut(field, ":")
		corrupt = append(corrupt, "{"+field+","+line[1:], strings.Replace(line, field+",", "", 1),
			strings.Replace(line, field, key+":", 1), strings.Replace(line, field, key+":-1", 1))
	}
	for _, text := range corrupt {
		var d decoder
		var j eventJSON
		if got, ok := d.fastEvent([]byte(text)); ok {
			syntax := unmarshalStrict([]byte(text), &j)
			if want, err := d.fromJSON(&j); syntax != nil || err != nil || got != want {
				t.Errorf("%q was read as %#v: %v, %v", text, got, syntax, err)
			}
		}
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
