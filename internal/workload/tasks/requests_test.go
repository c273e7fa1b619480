package tasks

import (
	"fmt"
	"testing"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/limits"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/worklog"
)

func TestTaskRequestsAreMeasured(t *testing.T) {
	var requests []wire.Request
	var runs []*worklog.TaskRun
	for i := range 6 {
		at := func(ms int) time.Duration { return time.Duration(1000*i+ms) * time.Millisecond }
		send := func(ms int, op, arguments, reply string) {
			requests = append(requests, wire.Request{Op: op, Text: op + " " + arguments, Reply: reply, Sent: at(ms), Answered: at(ms + 1)})
		}
		for ms := 0; ms < 300; ms += 100 {
			send(ms, "EVALSHA 12ab", "jobs", "[]")
		}
		// The log may not know a script, and the fields of a reply come in any order.
		send(300, "EVALSHA 12ab", []string{"(pop (one) set) jobs", "jobs"}[i%2], []string{"[name mail]", "[delay 0]"}[i%2])
		runs = append(runs, &worklog.TaskRun{Process: new(worklog.Process), From: at(310), To: at(600)})
		send(400, "EXPIRE", fmt.Sprint("job:", i+1), "1")
		send(450, "ZRANGE", "due", "[]")
		send(500, "ZRANGE", "due", "[mail]")
		send(601, "MULTI", "", "OK")
		send(602, "DEL", fmt.Sprint("job:", i+1), "QUEUED")
		send(603, "EXEC", "", "[1]")
	}
	m := history.TaskProfile{Ends: true}
	for _, late := range []time.Duration{0, limits.WorkSlack / 2} {
		for _, r := range runs {
			r.To += late
		}
		measureRequests(&m, requests, runs, redact.FromProcess())
		if m.Claim != "ZRANGE: due\nEVAL 12ab: jobs" || m.Ack != "EXEC: , after DEL: job:#" {
			t.Errorf("with ends recorded %v late, got the claim %q and the acknowledgment %q", late, m.Claim, m.Ack)
		}
	}
}
