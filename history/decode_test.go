package history

import (
	"bufio"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/textfile"
)

func TestEveryFieldSurvivesJSON(t *testing.T) {
	want := Event{
		At: 109, Delay: 6, Task: "t1", NotBefore: 7, NotAfter: 8, LeaseFrom: 9, Client: 12, Process: 13, Op: OpAcquire, Phase: OK, Lock: "a b", Mode: Shared,
		Token: 14, Grant: 5, Holder: new(0), OldToken: 3, Fault: &fault.Fault{Effect: fault.Pause, Target: 12}, TTL: 4, Value: -123456789012345678, Requests: 2147483647, Detail: "\" \\\n\x1f\x7fé",
		Options: Options{true, true, true, true, true, true, true, true, true, true, true}, Failure: Failure{true, true, true, true, true},
	}
	for field, value := range reflect.ValueOf(want).Fields() {
		if value.IsZero() {
			t.Errorf("the test does not set %s", field.Name)
		}
	}
	line, err := json.Marshal(want)
	var got Event
	if err != nil {
		t.Fatal(err)
	}
	if err := textfile.Unmarshal(line, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s: %#v, error %v", line, got, err)
	}
}

func TestReadLongLine(t *testing.T) {
	line := strings.Repeat("x", maxLine-1)
	longest := lineReader{text: bufio.NewReaderSize(strings.NewReader(line+"\n"), maxLine), limit: maxSize}
	if got, err := longest.next(); err != nil || string(got) != line {
		t.Errorf("read %d of %d bytes, error %v", len(got), len(line), err)
	}
	endless := strings.NewReader(strings.Repeat("x", 2*maxLine))
	if _, err := (&lineReader{text: bufio.NewReaderSize(endless, maxLine), limit: maxSize}).next(); err == nil || endless.Len() == 0 {
		t.Errorf("error %v with %d bytes left", err, endless.Len())
	}
}
