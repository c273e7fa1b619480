package history

import (
	"bufio"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestEveryFieldSurvivesJSON(t *testing.T) {
	want := Event{
		At: 109, Since: 7, Until: 8, Client: 12, Process: 13, Op: OpAcquire, Phase: OK, Lock: "a b", Mode: Shared,
		Token: 14, Grant: 5, Holder: 6, Value: -123456789012345678, Requests: 2147483647, Detail: "\" \\\n\x1f\x7fé",
		Fenced: true, Held: true, Refused: true, Unsure: true, Limit: true, Try: true, Renews: true,
	}
	for field, value := range reflect.ValueOf(want).Fields() {
		if value.IsZero() {
			t.Errorf("the test does not set %s", field.Name)
		}
	}
	line, err := json.Marshal(want.toJSON())
	var j eventJSON
	if err := errors.Join(err, unmarshalStrict(line, &j)); err != nil {
		t.Fatal(err)
	}
	if got, err := j.event(); err != nil || got != want {
		t.Errorf("%s: %#v, error %v", line, got, err)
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
