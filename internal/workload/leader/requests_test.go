package leader

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/internal/wire/wiretest"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// A conversation is some requests, with their classifier.
type conversation struct {
	*classifier
	log *wire.Log
}

// converse returns a conversation. wiretest.Converse describes the lines.
func converse(work string, lines ...string) conversation {
	secrets := new(redact.Redactor)
	c, _ := replica.NewClassifier(work, history.Work{}, secrets)
	return conversation{&classifier{Classifier: c, secrets: secrets}, wiretest.Converse(lines...)}
}

func TestReleases(t *testing.T) {
	const (
		asks    = "1 set job b nx px 9 -> $-1"
		free    = "0 eval if_redis.call('get',KEYS[1])==ARGV[1]_then_return_redis.call('del',KEYS[%d])_end 2 job other a -> :%d"
		tries   = "1 SELECT pg_try_advisory_lock(1) -> f"
		locks   = "0 SELECT pg_try_advisory_lock(1) -> t"
		unlocks = "0 SELECT pg_advisory_unlock(1) -> t"
		inserts = "1 INSERT INTO locks VALUES ('job', 'b') -> error 23505"
		deletes = "0 DELETE FROM locks WHERE name = 'job' -> DELETE 1"
	)
	for name, c := range map[string]struct {
		lines []string
		want  int64 // the line, or 0
	}{
		"a deletion":                {[]string{asks, "0 del job -> :1"}, 2},
		"of nothing":                {[]string{asks, "0 del job -> :0"}, 0},
		"of another key":            {[]string{asks, "0 del x:job -> :1"}, 0},
		"a script":                  {[]string{asks, fmt.Sprintf(free, 1, 1)}, 2},
		"a script that refuses":     {[]string{asks, fmt.Sprintf(free, 1, 0)}, 0},
		"a script for another key":  {[]string{asks, fmt.Sprintf(free, 2, 1)}, 0},
		"a script that also writes": {[]string{asks, "0 eval redis.call('del',KEYS[1])_redis.call('set',KEYS[1],1) 1 job -> :1"}, 0},
		"a transaction":             {[]string{asks, "0 multi -> +OK", "0 del job -> +QUEUED", "0 exec -> *1 :1"}, 4},
		"one that is aborted":       {[]string{asks, "0 multi -> +OK", "0 del job -> +QUEUED", "0 exec -> *-1"}, 0},
		"an unlock":                 {[]string{locks, tries, unlocks}, 3},
		"one that fails":            {[]string{locks, tries, "0 SELECT pg_advisory_unlock(1) -> f"}, 0},
		"a reentrant lock":          {[]string{locks, locks, tries, unlocks, unlocks}, 5},
		"all locks":                 {[]string{locks, locks, tries, "0 SELECT pg_advisory_unlock_all() -> SELECT 1"}, 4},
		"an inner lock":             {[]string{locks, tries, "0 SELECT pg_advisory_lock(2) -> SELECT 1", "0 SELECT pg_advisory_unlock(2) -> t"}, 0},
		"a row":                     {[]string{inserts, deletes}, 2},
		"another row":               {[]string{inserts, "0 DELETE FROM locks WHERE name = 'task' -> DELETE 1"}, 0},
		"another table":             {[]string{inserts, "0 DELETE FROM tasks WHERE name = 'job' -> DELETE 1"}, 0},
		"a commit":                  {[]string{inserts, "0 BEGIN -> BEGIN", deletes, "0 COMMIT -> COMMIT"}, 4},
		"a rollback":                {[]string{inserts, "0 BEGIN -> BEGIN", deletes, "0 ROLLBACK -> ROLLBACK"}, 0},
	} {
		w := converse("tick", c.lines...)
		events := w.leaseEvents(nil, w.log.Since(0))
		var got int64
		if i := slices.IndexFunc(events, func(e history.Event) bool { return e.Op == history.OpClaim }); i > 0 && events[i-1].At == events[i].At {
			got = events[i].At
		}
		if got != c.want {
			t.Errorf("%s: the release is at %d, want %d", name, got, c.want)
		}
	}
}

func TestDeletedGrant(t *testing.T) {
	const (
		asks    = "1 set job b nx px 9 -> $-1"
		takes   = "1 set job b nx px 9 -> +OK"
		deletes = "0 del job -> :1"
		checks  = "0 eval if_redis.call('get',KEYS[1])==ARGV[1]_then_redis.call('del',KEYS[1])_end_return_1 1 job a -> :1"
		// No lease can be read from these requests.
		scriptAsks  = "1 evalsha 7c00 1 job b 9 -> :0"
		scriptTakes = "1 evalsha 7c00 1 job b 9 -> :2"
	)
	declared := map[string]time.Duration{"by a script": 100, "expired, by a script": 1, "by another script": 100}
	for name, c := range map[string]struct {
		lines []string
		want  time.Duration // the line of the grant, or 0
	}{
		"the successor's lease":    {[]string{asks, takes, deletes}, 2},
		"after a failed renewal":   {[]string{asks, takes, "0 evalsha 3b00 1 job a -> :0", deletes}, 2},
		"a deletion of nothing":    {[]string{asks, takes, "0 del job -> :0"}, 0},
		"a deletion of two keys":   {[]string{asks, takes, "0 del job other -> :1"}, 0},
		"a script that may refuse": {[]string{asks, takes, checks}, 0},
		"its own lease":            {[]string{asks, takes, "0 set job a nx px 9 -> +OK", deletes}, 0},
		"its own, by a script":     {[]string{asks, takes, "0 evalsha 3b00 1 job a -> :1", deletes}, 0},
		"a standby sets the ttl":   {[]string{asks, "1 pexpire job 9 -> :1", deletes}, 0},
		"another key":              {[]string{asks, "1 set x:job b nx px 9 -> +OK", deletes}, 0},
		"an expired lease":         {[]string{asks, takes, deletes}, 0},
		"a cache entry":            {[]string{asks, takes, deletes}, 0},
		"by a script":              {[]string{scriptAsks, scriptTakes, deletes}, 2},
		"expired, by a script":     {[]string{scriptAsks, scriptTakes, deletes}, 0},
		"no ttl, by a script":      {[]string{scriptAsks, scriptTakes, deletes}, 0},
		"by another script":        {[]string{scriptAsks, "1 evalsha 3b00 1 job b -> :1", deletes}, 0},
	} {
		w := converse("tick", c.lines...)
		w.declaredLease = declared[name]
		w.SetLock(regexp.MustCompile("job"))
		requests := w.log.Since(0)
		for i := range requests {
			q := &requests[i]
			q.Sent, q.Delivered, q.Answered = 10*q.Sent, 10*q.Delivered, 10*q.Delivered
			if name == "an expired lease" {
				requests[i].Lease = min(requests[i].Lease, 1)
			}
		}
		h := history.Events{{At: 25, Client: 1, Op: history.OpWork}}
		if name == "a cache entry" {
			h = nil
		}
		var got time.Duration
		for _, e := range w.leaseEvents(h, requests) {
			if e.Op == history.OpClaim && e.Client == 1 && e.TTL > 0 {
				got = e.Time() / 10
			}
		}
		if got != c.want {
			t.Errorf("%s: the grant is at %d, want %d", name, got, c.want)
		}
	}
}

func TestWorkExcludesRollbacks(t *testing.T) {
	for end, want := range map[string]int{"0 COMMIT -> COMMIT": 1, "0 COMMIT -> ROLLBACK": 0, "0 ROLLBACK -> ROLLBACK": 0} {
		w := converse("results", "0 BEGIN -> BEGIN", "0 INSERT INTO results VALUES (1) -> INSERT 0 1", end)
		if got := w.withoutFalseWork(history.Events{{At: 2, Op: history.OpWork}}, w.log.Since(0)); len(got) != want {
			t.Errorf("%s leaves %d units", end, len(got))
		}
	}
}

// The text of a request to etcd has only its size, which tells the reader of a story nothing.
func TestWorkSaysWhatItsRequestDoes(t *testing.T) {
	w := converse("KV/Txn")
	q := wire.Request{Text: "KV/Txn (102 bytes)", Reply: "42 bytes", Gloss: "KV/Txn put plan=7", ReplyGloss: "OK", Sent: 1, Delivered: 3}
	h := history.Events{{At: 1, Op: history.OpWork, Detail: q.Text}, {At: 2, Op: history.OpWork, Detail: "a line"}}
	w.completeWork(h, []wire.Request{q})
	if h[0].Detail != "KV/Txn put plan=7 -> OK" || h[0].Delay != 2 || h[1].Detail != "a line" {
		t.Errorf("got %+v", h)
	}
}

func TestRenewalInterval(t *testing.T) {
	const began, last = 10, 100
	for want, times := range map[history.Duration][]int64{0: {5, 8, 101}, 40: {5, 45, 70, 95}, 89: {9, 11, 101}} {
		var h history.Events
		for _, at := range times {
			h = append(h, history.Event{At: at, Op: history.OpRequest})
		}
		if got := renewalInterval(h, 0, began, last); got != want {
			t.Errorf("%v: got %d, want %d", times, got, want)
		}
	}
}

func TestRefusedRequestStatesNoLease(t *testing.T) {
	c := converse("tick", "0 set job a nx px 9 -> +OK", "0 set job a nx px 9 -> $-1")
	c.SetLock(regexp.MustCompile("job"))
	if got := c.leaseEvents(nil, c.log.Since(0)); len(got) != 2 || got[0].TTL == 0 || got[1].TTL != 0 {
		t.Errorf("got %+v", got)
	}
}

// A lease of 10 is taken at time 1, and another request for the Lease arrives at time 4.
func TestUnchangedLeaseIsNotRenewed(t *testing.T) {
	const created = "201 Created version 7 holder=a"
	const update = "update leases job if version 7 holder=a"
	for _, c := range []struct {
		firstReply, text, reply string
		want                    string // the events at time 4
	}{
		{created, update, "200 OK version 70 holder=a", "request 10ns, claim 10ns"},
		{created, update, "", "request 10ns, claim 10ns"}, // it may have been renewed
		{created, update, "error Timeout", "request 0s"},
		{created, update, "error Conflict", "no renewal"},
		{created, update, "200 OK version 7 holder=a", "no renewal"},
		{"", update, "200 OK version 7 holder=a", "no renewal"},
		{created, "update leases job if version 8 holder=a", "200 OK version 8 holder=a", "no renewal"},
		{created, "patch leases job holder=a", "200 OK version 8 holder=a", "request 10ns, claim 10ns"},
		{created, "patch leases job holder=a", "200 OK version 7 holder=a", "no renewal"},
		{created, "get leases job", "200 OK version 7 holder=a", "no renewal"},
		{created, "get leases job", "", "no renewal"},
	} {
		w := converse("tick")
		w.SetLock(regexp.MustCompile("job"))
		events := w.leaseEvents(nil, []wire.Request{
			{Delivered: 1, Lease: 10, Op: "create leases", Text: "create leases job holder=a", Reply: c.firstReply},
			{Delivered: 4, Lease: 10, Op: strings.Fields(c.text)[0] + " leases", Text: c.text, Reply: c.reply},
		})
		var got []string
		for _, e := range events {
			switch {
			case e.At != 4:
			case e.NoRenewal && e.TTL == 0:
				got = append(got, "no renewal")
			default:
				got = append(got, e.Op.String()+" "+e.TTL.String())
			}
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s -> %s: got %q, want %s", c.text, c.reply, got, c.want)
		}
	}
}

// A client sends one patch several times. Only the copy that arrives first changes the Lease.
func TestRepeatedPatchRenewsOnce(t *testing.T) {
	patch := func(arrival time.Duration, reply string) wire.Request {
		return wire.Request{Delivered: arrival, Op: "patch leases", Text: "patch leases job holder=a", Reply: reply}
	}
	const ok = "200 OK version 7 holder=a"
	for name, c := range map[string]struct {
		log  []wire.Request
		want []bool
	}{
		"a copy overtakes the original": {[]wire.Request{patch(2, ok), patch(1, ok)}, []bool{true, false}},
		"a copy fails in between":       {[]wire.Request{patch(1, ok), patch(2, "error InternalError"), patch(3, ok)}, []bool{false, false, true}},
	} {
		if got := unchangedLeases(c.log); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestSlowReadOfLeaseIsNoGrant(t *testing.T) {
	c := converse("tick")
	c.SetLock(regexp.MustCompile("job"))
	h := history.Events{{At: int64(9 * time.Second), Op: history.OpWork}}
	for text, want := range map[string]int{"get leases job": 0, "patch leases job holder=a": 1} {
		q := wire.Request{Delivered: time.Second, Replied: 6 * time.Second, Text: text, Reply: "200 OK version 7 holder=a"}
		q.Op, _, _ = strings.Cut(text, " job")
		if got := c.lateGrants(&history.Params{}, h, []wire.Request{q}); len(got) != want {
			t.Errorf("%s: got %d grants, want %d", text, len(got), want)
		}
	}
}

func TestLateGrants(t *testing.T) {
	const s = time.Second
	work := func(at time.Duration) history.Event { return history.Event{At: int64(at), Op: history.OpWork} }
	for name, test := range map[string]struct {
		replied time.Duration
		history history.Events
		stalls  []history.Stall
		want    bool
	}{
		"a blocked acquire":        {replied: 6 * s, history: history.Events{work(9 * s)}, want: true},
		"a delayed reply":          {replied: s + 1, history: history.Events{work(9 * s)}},
		"a watch during the work":  {replied: 6 * s, history: history.Events{work(2 * s), work(9 * s)}},
		"a reply to a dead leader": {replied: 6 * s, history: history.Events{{At: int64(2 * s), Op: history.OpExit}, work(9 * s)}},
		"a stall of the host":      {replied: 6 * s, history: history.Events{work(9 * s)}, stalls: []history.Stall{{From: s, To: 6 * s}}},
	} {
		c := converse("tick", "0 SELECT pg_advisory_lock(1) -> SELECT 1")
		all := c.log.Since(0)
		q := all[len(all)-1]
		if q.Replied == 0 {
			t.Fatal("the log lacks the time of the reply")
		}
		q.Delivered = s
		q.Replied = test.replied
		q.Answered = 8 * s
		got := c.lateGrants(&history.Params{Stalls: test.stalls}, test.history, []wire.Request{q})
		if (len(got) > 0) != test.want || test.want && got[0].Time() != q.Replied {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestLocksThatEndWithProcess(t *testing.T) {
	for want, conversations := range map[bool][][]string{
		true:  {{"0 SELECT pg_try_advisory_lock(1) -> t"}, {"0 BEGIN -> BEGIN", "0 UPDATE locks SET owner = 1 -> UPDATE 1"}},
		false: {{"0 UPDATE locks SET owner = 1 -> UPDATE 1"}, {"0 BEGIN -> BEGIN", "0 UPDATE locks SET owner = 1 -> UPDATE 1", "0 COMMIT -> COMMIT"}},
	} {
		for _, lines := range conversations {
			c := converse("tick", lines...)
			all := slices.DeleteFunc(c.log.Since(0), func(q wire.Request) bool { return !c.IsLockRequest(q) })
			if got := slices.ContainsFunc(all, mayEndWithProcess); got != want {
				t.Errorf("%q: got %t", lines, got)
			}
		}
	}
}

func TestLockIsWhatKeepsStandbyWaiting(t *testing.T) {
	const poll, lock = " SELECT leader FROM nodes -> SELECT 1", " SELECT pg_try_advisory_lock(1) -> "
	for reply, want := range map[string]int{"f": 0, "t": 1} { // the line that is the lock's
		c := converse("tick", "0"+lock+"t", "0"+poll, "1"+lock+reply, "1"+poll, "1"+poll, "1"+poll)
		all := slices.DeleteFunc(c.log.Since(0), func(q wire.Request) bool { return q.Background })
		pattern := c.lockPattern(all, all[2:])
		c.SetLock(regexp.MustCompile(pattern))
		if c.classOf(all[want]) != fault.LockRequests || c.classOf(all[1-want]) != fault.WorkRequests {
			t.Errorf("if the standby gets %s, the lock's requests are %s", reply, pattern)
		}
	}
}
