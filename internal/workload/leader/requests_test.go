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

func (c conversation) failsIfHeld(h history.Events, job bool) bool {
	return c.classifier.failsIfHeld(h, c.log.Since(0), job)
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

// workingUntil returns h with a last unit of work of c0, just before the first event at the given time.
func workingUntil(at int64, h history.Events) history.Events {
	i := slices.IndexFunc(h, func(e history.Event) bool { return e.At == at })
	return slices.Insert(slices.Clone(h), i, history.Event{At: at, Op: history.OpWork})
}

func TestFailsIfHeld(t *testing.T) {
	h := history.Events{
		{Op: history.OpStart}, {At: 1, Op: history.OpWork}, {At: 1, Client: 1, Op: history.OpStart},
		{At: 5, Client: 1, Op: history.OpExit, Phase: history.Fail}, {At: 6, Op: history.OpExit, Phase: history.OK},
		{At: 7, Client: 1, Op: history.OpStart}, {At: 8, Client: 1, Op: history.OpExit, Phase: history.OK},
	}
	for line, want := range map[string]bool{
		"1 SELECT pg_try_advisory_lock(1) -> f":          true,
		"1 SELECT pg_advisory_lock(1) -> error 55P03":    true,
		"1 INSERT INTO locks VALUES (1) -> error 23505":  true,
		"1 SELECT pg_advisory_lock(1) -> error 40P01":    false,
		"1 CREATE TABLE versions () -> error 23505":      false,
		"1 INSERT INTO orders VALUES (1) -> error 23505": false,
	} {
		if got := converse("orders", line).failsIfHeld(workingUntil(6, h), true); got != want {
			t.Errorf("%s: got %t", line, got)
		}
	}
	// A commit after an error is rolled back. That says nothing about the error.
	for line, want := range map[string]bool{"1 SELECT pg_advisory_lock(1) -> error 55P03": true, "1 CREATE TABLE t (id int) -> error 23505": false} {
		if got := converse("orders", line, "1 COMMIT -> ROLLBACK").failsIfHeld(workingUntil(6, h), true); got != want {
			t.Errorf("%s, then a commit: got %t", line, got)
		}
	}
	late := slices.Clone(h)
	late[3], late[4] = history.Event{At: 5, Op: history.OpExit, Phase: history.OK}, history.Event{At: 6, Client: 1, Op: history.OpExit, Phase: history.Fail}
	if converse("orders").failsIfHeld(late, true) {
		t.Error("a job that fails once the lock is free is taken for one that fails if it is held")
	}
	const refused, granted = "1 SELECT pg_try_advisory_lock(1) -> f", "1 SELECT pg_try_advisory_lock(1) -> t"
	if !converse("orders", refused).failsIfHeld(late, true) || converse("orders", refused, granted).failsIfHeld(late, true) {
		t.Error("the answer to its last request for the lock does not decide")
	}
	if converse("orders").failsIfHeld(workingUntil(6, h[:5]), true) {
		t.Error("a job that never succeeds again is taken for one that fails if the lock is held")
	}
}

// The holder c0 works at 1 and releases at 4. A process of c1 asks at the given time, but exits only after c0.
func TestFailsIfHeldCountsFromTheLastRequest(t *testing.T) {
	h := history.Events{
		{Op: history.OpStart}, {At: 1, Op: history.OpWork}, {At: 2, Client: 1, Op: history.OpStart},
		{At: 6, Op: history.OpExit, Phase: history.OK}, {At: 7, Client: 1, Op: history.OpExit, Phase: history.Fail},
		{At: 8, Client: 1, Op: history.OpStart}, {At: 9, Client: 1, Op: history.OpExit, Phase: history.OK},
	}
	check := func(asked time.Duration) (first, later bool) {
		c, requests := converse("orders").classifier, []wire.Request{{Client: 1, Sent: asked, Answered: asked}, {Sent: 4, Answered: 4}}
		return c.failsIfHeld(h, requests, true), c.failsIfHeldLater(h, requests, 0)
	}
	if first, later := check(2); !first || !later {
		t.Errorf("a process that is slow to exit is blamed: %t, %t", first, later)
	}
	if first, later := check(5); first || later {
		t.Errorf("a process that fails after the release is excused: %t, %t", first, later)
	}
	blocked := []wire.Request{{Client: 1, Sent: 2, Answered: 5}, {Sent: 4, Answered: 4}}
	if c := converse("orders").classifier; c.failsIfHeld(h, blocked, true) || c.failsIfHeldLater(h, blocked, 0) {
		t.Error("a process that waits in the server until the release, and then fails, is excused")
	}
	h[3].Phase = history.Fail
	h = append(h[:6], history.Event{At: 9, Client: 1, Op: history.OpWork})
	if first, _ := check(2); !first {
		t.Error("a holder that fails at work gets the blame put on a process that was refused")
	}
}

// c0 sends a request, works and exits. Then c1 sends one and fails, perhaps because c0 has left its lease behind.
func TestLeaseInARowOutlivesItsHolder(t *testing.T) {
	h := history.Events{
		{Op: history.OpStart}, {At: 2, Op: history.OpWork}, {At: 2, Op: history.OpExit, Phase: history.OK},
		{At: 2, Client: 1, Op: history.OpStart}, {At: 9, Client: 1, Op: history.OpExit, Phase: history.Fail},
	}
	const takes = " UPDATE locks SET until = now() WHERE until < now() -> UPDATE "
	for _, c := range []struct {
		first, second string
		want          bool
	}{
		{"0" + takes + "1", "1" + takes + "0", true},
		{"0" + takes + "1", "1" + takes + "1", false},
		{"0" + takes + "0", "1" + takes + "0", false},
		{"0" + takes + "1", "1 UPDATE settings SET n = 1 -> UPDATE 0", false},
		// Replicas that race to set up a table fail like this too.
		{"0 INSERT INTO locks VALUES (1) -> INSERT 0 1", "1 INSERT INTO locks VALUES (1) -> error 23505", false},
		{"0" + takes + "1", "1 UPDATE locks SET until = now() -> error 40P01", false},
	} {
		if got := converse("orders", c.first, "0 SELECT 1 -> SELECT 1", c.second).failsIfHeld(h, true); got != c.want {
			t.Errorf("%s, then %s: got %t", c.first, c.second, got)
		}
	}
}

// c0 works at 3, and is slow to exit. c1 fails meanwhile.
func TestProcessThatGotTheLockWasNotHeldOut(t *testing.T) {
	h := history.Events{
		{Op: history.OpStart}, {Client: 1, Op: history.OpStart}, {At: 3, Op: history.OpWork},
		{At: 7, Client: 1, Op: history.OpExit, Phase: history.Fail}, {At: 8, Op: history.OpExit, Phase: history.OK},
		{At: 9, Client: 1, Op: history.OpStart}, {At: 10, Client: 1, Op: history.OpExit, Phase: history.OK},
	}
	const locks, unlocks, reads = " SELECT pg_try_advisory_lock(1) -> t", " SELECT pg_advisory_unlock(1) -> t", " SELECT 1 -> SELECT 1"
	if converse("orders", "0"+locks, "0"+reads, "0"+reads, "0"+unlocks, "1"+locks, "1"+unlocks).failsIfHeld(h, true) {
		t.Error("a process that fails after it has got the lock is excused")
	}
	if !converse("orders", "0"+locks, "0"+unlocks, "0"+reads, "1"+locks, "1"+reads, "1"+unlocks).failsIfHeld(workingUntil(8, h), true) {
		t.Error("a lock that only guards a look at the lease is taken for the job's lock")
	}
}

// c0 works until 2, releases the lock, and is slow to exit. c1 asks for the lock, and fails meanwhile.
func TestHolderIsNotAtWorkUntilItExits(t *testing.T) {
	h := history.Events{
		{Op: history.OpStart}, {Client: 1, Op: history.OpStart}, {At: 1, Op: history.OpWork}, {At: 2, Op: history.OpWork},
		{At: 7, Client: 1, Op: history.OpExit, Phase: history.Fail}, {At: 8, Op: history.OpExit, Phase: history.OK},
		{At: 9, Client: 1, Op: history.OpStart}, {At: 10, Client: 1, Op: history.OpExit, Phase: history.OK},
	}
	const takes, releases, reads, reports = " set job a nx px 9 -> +OK", "0 del job -> :1", " get job -> $-1", "0 incr runs -> :1"
	for _, c := range []struct {
		lines []string
		want  bool
	}{
		{[]string{"0" + takes, "0" + reads, releases, "1" + takes}, false},
		{[]string{"0" + takes, "0" + reads, releases, "1" + takes, reports}, false},
		{[]string{"0" + takes, "0" + reads, "1" + reads, releases}, true},
	} {
		if got := converse("orders", c.lines...).failsIfHeld(h, true); got != c.want {
			t.Errorf("%q: got %t", c.lines, got)
		}
	}
}

func TestExitsShowTheirCause(t *testing.T) {
	for line, want := range map[string]history.Failure{
		"1 SELECT pg_try_advisory_lock(1) -> f":         {Held: true},
		"1 INSERT INTO locks VALUES (1) -> error 23505": {Held: true},
		"1 SELECT owner FROM locks -> SELECT 1":         {Held: true},
		"1 SELECT pg_advisory_lock(1) -> error 40P01":   {Refused: true},
		"1 CREATE TABLE versions () -> error 23505":     {Refused: true},
	} {
		h := history.Events{
			{Op: history.OpStart}, {Client: 1, Op: history.OpStart}, {At: 1, Op: history.OpWork},
			{At: 5, Client: 1, Op: history.OpExit, Phase: history.Fail},
		}
		c := converse("orders", line)
		c.markExits(h, c.log.Since(0))
		if got := h[3].Failure; got != want {
			t.Errorf("%s: got %+v, want %+v", line, got, want)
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

func TestFailsIfHeldInLaterRun(t *testing.T) {
	fails := func(at int64) history.Event {
		return history.Event{At: at, Client: 1, Op: history.OpExit, Phase: history.Fail}
	}
	race := history.Events{{Op: history.OpStart}, {Client: 1, Op: history.OpStart}, {At: 1, Op: history.OpWork}, fails(2)}
	again := append(slices.Clone(race), history.Event{At: 3, Client: 1, Op: history.OpStart}, fails(4))
	if w := converse("orders"); w.failsIfHeldLater(race, nil, 0) || !w.failsIfHeldLater(again, nil, 0) {
		t.Error("a race at the start is not told from a failure during another's work")
	}
	// The first failure is a bug. That does not make the second one, which is due to the lock, a bug too.
	if w := converse("orders", "1 CREATE TABLE versions () -> error 42P07"); !w.failsIfHeldLater(again, w.log.Since(0), 0) {
		t.Error("a failure with another cause hides that the job fails if the lock is held")
	}
}

// The first process fails alone, as one does that finds the server slow. Later, c1 fails while c0 works.
func TestTimeoutDoesNotHideThatJobFailsIfHeld(t *testing.T) {
	for _, timedOut := range []bool{true, false} {
		h := history.Events{
			{Op: history.OpStart}, {At: 1, Op: history.OpExit, Phase: history.Fail},
			{At: 2, Op: history.OpStart}, {At: 3, Op: history.OpWork},
			{At: 4, Client: 1, Op: history.OpStart}, {At: 5, Client: 1, Op: history.OpExit, Phase: history.Fail},
			{At: 6, Op: history.OpExit, Phase: history.OK},
			{At: 7, Client: 1, Op: history.OpStart}, {At: 8, Client: 1, Op: history.OpExit, Phase: history.OK},
		}
		h[1].TimedOut = timedOut
		h = workingUntil(6, h)
		w := converse("orders")
		if first, later := w.failsIfHeld(h, true), w.failsIfHeldLater(h, nil, 0); first != timedOut || later != timedOut {
			t.Errorf("timed out: %t; got %t and %t", timedOut, first, later)
		}
	}
}

// c1 fails while c0 migrates. Later it fails again, while a process that finds nothing to do has the lock.
func TestIdleHolderKeepsJobOut(t *testing.T) {
	h := history.Events{
		{Op: history.OpStart}, {At: 1, Op: history.OpWork},
		{At: 2, Client: 1, Op: history.OpStart}, {At: 3, Client: 1, Op: history.OpExit, Phase: history.Fail},
		{At: 4, Op: history.OpExit, Phase: history.OK},
		{At: 5, Op: history.OpStart}, {At: 6, Client: 1, Op: history.OpStart},
		{At: 7, Client: 1, Op: history.OpExit, Phase: history.Fail}, {At: 8, Op: history.OpExit, Phase: history.OK},
	}
	h = workingUntil(4, h)
	if w := converse("orders"); !w.failsIfHeld(h, true) || !w.failsIfHeldLater(h, nil, 0) {
		t.Error("a holder that does no work is not taken for a holder")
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
