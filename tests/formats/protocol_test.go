package formats

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
)

// readMessages decodes one side of the stored conversation, and checks that no field is lost.
func readMessages[M protocol.Request | protocol.Response](t *testing.T, name string, decode func([]byte) (M, error), skip ...string) (all []M) {
	t.Helper()
	file := stored(t, "eb18968a/protocol", name)
	var again []byte
	for line := range bytes.Lines(file) {
		m, err := decode(line)
		if err == nil {
			line, err = protocol.Encode(m)
		}
		if err != nil {
			t.Fatalf("%s, line %d: %v", name, len(all)+1, err)
		}
		all, again = append(all, m), append(again, line...)
	}
	wantKept(t, file, again, skip...)
	return all
}

// An adapter has its own copy of a kit, which must go on understanding the harness.
func TestRequestsOfSubjectProtocol(t *testing.T) {
	requests := readMessages(t, "harness.jsonl", protocol.DecodeRequest)
	wantEqual(t, "version", requests[0].Protocol, protocol.Version)
	wantEqual(t, "ttl", requests[0].Settings.TTL, time.Second)
	wantEqual(t, "init", requests[1].Type, protocol.Init)
	wantEqual(t, "acquire", requests[2], protocol.Request{Type: protocol.Acquire, ID: 2, Lock: "lock-000001"})
	wantEqual(t, "release", requests[3], protocol.Request{Type: protocol.Release, ID: 3, Lease: 2})
	wantEqual(t, "check", requests[7], protocol.Request{Type: protocol.Check, ID: 7, Lease: 6})
}

func TestResponsesOfSubjectProtocol(t *testing.T) {
	responses := readMessages(t, "program.jsonl", protocol.DecodeResponse, "max_clock_skew") // it is 0, and so is left out
	d := responses[0]
	wantEqual(t, "version", d.Protocol, protocol.Version)
	wantEqual(t, "lease", d.LeaseKind, history.Fixed)
	wantEqual(t, "clock skew", d.MaxClockSkew, 0)
	wantEqual(t, "capabilities", d.Can, []protocol.Capability{protocol.CanHostMany})
	wantEqual(t, "grant", responses[2], protocol.Response{
		Type: protocol.OK, ID: 2, Started: 4194876415343, Ended: 4194957144081, At: 4194957171771, Valid: new(int64(908250866)),
	})
	refusal := slices.IndexFunc(responses, func(a protocol.Response) bool { return a.Type == protocol.Held })
	wantEqual(t, "line of the refusal", refusal+1, 24)
}
