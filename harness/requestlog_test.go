package harness

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/wire"
)

// Client 0's late release removes the lock of client 1, so client 2 gets it too. Clients 2 and 3 poll
// with two requests.
func TestRequestsLeadingToLateRelease(t *testing.T) {
	const ms = time.Millisecond
	acquire := func(client int, at time.Duration, phase history.Phase) history.Event {
		return history.Event{At: int64(at), Client: client, Process: client, Lock: "lock-1", Op: history.OpAcquire, Phase: phase}
	}
	r := &Result{Params: history.Params{TTL: time.Second}, History: history.Events{
		acquire(1, 1000*ms, history.Invoke), acquire(1, 1010*ms, history.OK), acquire(2, 1020*ms, history.Invoke), acquire(2, 1910*ms, history.OK),
	}}
	r.Verdict.Properties = []linearizability.Property{{
		Name: linearizability.MutualExclusion, Verdict: linearizability.Violation, At: int64(1910 * ms), Lock: "lock-1", Events: []int{1, 3},
	}}
	var now time.Duration
	log := wire.NewLog(func() time.Duration { return now }, nil)
	request := func(client int, text, reply string, sent, delivered, answered time.Duration) {
		op, _, _ := strings.Cut(text, " ")
		now = sent * ms
		id := log.Sent(wire.Request{Client: client, Op: op, Text: text, Reply: reply, Background: op == "PING"})
		now = delivered * ms
		log.Delivered(id)
		now = answered * ms
		log.Answered(id)
	}
	request(0, "GET lock-1", "a", 400, 400, 400)
	request(0, "DEL lock-1", "1", 401, 1800, 0)
	request(1, "SETNX lock-1 hunter2", "1", 1005, 1005, 1005)
	for at := time.Duration(1100); at < 1800; at += 100 {
		for client := 2; client <= 3; client++ {
			request(client, "SETNX lock-1 c", "0", at, at, at)
			request(client, "PTTL lock-1", fmt.Sprint(2005-int(at)), at+1, at+1, at+1)
		}
	}
	request(1, "PING", "PONG", 1810, 1810, 1810)
	request(1, "SETNX lock-10 b", "1", 1820, 1820, 1820)
	request(1, "PEXPIRE lock-1 1000", "", 1830, 0, 0)
	request(2, "SETNX lock-1 c", "1", 1900, 1900, 1900)
	request(2, "DEL lock-1", "1", 2000, 2000, 2000)

	var got []string
	for _, op := range requestsLeadingTo(r, log, strings.NewReplacer("hunter2", "***").Replace) {
		got = append(got, fmt.Sprint(op.To.Milliseconds(), " c", op.Client, " ", op))
	}
	want := []string{
		"1005 c1 SETNX lock-1 *** -> 1",
		"1100 c2 SETNX lock-1 c -> 0",
		"1101 c2 PTTL lock-1 -> 905",
		"1700 c2 SETNX lock-1 c -> 0 (as 6 times before)",
		"1700 c3 SETNX lock-1 c -> 0 (as 6 times before)",
		"1701 c2 PTTL lock-1 -> 305 (as 6 times before)",
		"1701 c3 PTTL lock-1 -> 305 (as 6 times before)",
		"1800 c0 DEL lock-1 -> 1, sent at 0.401s, reply never received",
		"1830 c1 PEXPIRE lock-1 1000 -> no answer, never delivered",
		"1900 c2 SETNX lock-1 c -> 1",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("requests (-want +got):\n%s", diff)
	}
}
