package replica

import (
	"encoding/binary"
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
)

func pgMessage(kind byte, body string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(4+len(body))), body...)
}

// A conversation is some requests, with their classifier.
type conversation struct {
	*classifier
	log *wire.Log
}

func (c conversation) failsIfHeld(h history.Events, job bool) bool {
	return c.classifier.failsIfHeld(h, c.log.Since(0), job)
}

// converse returns a conversation. The nth line is at time n, and has the form
// "CLIENT REQUEST -> REPLY". A request in lower case is for Redis, and has _ for the spaces of a script.
// Any other is for PostgreSQL.
func converse(work string, lines ...string) conversation {
	var now time.Duration
	c, _ := newClassifier(work, history.Work{}, new(redact.Redactor))
	w := conversation{c, wire.NewLog(func() time.Duration { return now }, nil)}
	conns, status := map[int]*wire.Conn{}, "I"
	for i, line := range lines {
		now = time.Duration(i + 1)
		client := int(line[0] - '0')
		request, reply, _ := strings.Cut(line[2:], arrow)
		up, down := respExchange(request, reply)
		isSQL := request[0] < 'a'
		if conns[client] == nil {
			conns[client] = w.log.NewConn(client, 0)
			if isSQL {
				conns[client].FromClient([]byte("\x00\x00\x00\x09\x00\x03\x00\x00\x00"))
				conns[client].FromServer(pgMessage('Z', "I"))
			}
		}
		if isSQL {
			if next := map[string]string{"BEGIN": "T", "COMMIT": "I", "ROLLBACK": "I"}[request]; next != "" {
				status = next
			}
			up, down = pgMessage('Q', request+"\x00"), append(pgResult(reply), pgMessage('Z', status)...)
		}
		w.log.Delivered(conns[client].FromClient(up)[0].ID)
		conns[client].FromServer(down)
	}
	return w
}

func respExchange(request, reply string) (up, down []byte) {
	up = fmt.Appendf(nil, "*%d\r\n", len(strings.Fields(request)))
	for word := range strings.FieldsSeq(request) {
		up = fmt.Appendf(up, "$%d\r\n%s\r\n", len(word), strings.ReplaceAll(word, "_", " "))
	}
	return up, []byte(strings.ReplaceAll(reply, " ", "\r\n") + "\r\n")
}

// pgResult encodes "error CODE", a value of one letter, or a command tag.
func pgResult(reply string) []byte {
	if code, ok := strings.CutPrefix(reply, "error "); ok {
		return pgMessage('E', "SERROR\x00C"+code+"\x00Mno\x00\x00")
	}
	if len(reply) == 1 {
		return append(pgMessage('D', "\x00\x01\x00\x00\x00\x01"+reply), pgMessage('C', "SELECT 1\x00")...)
	}
	return pgMessage('C', reply+"\x00")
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

// Client 0 leads in a run without faults. The question is whether the last line is work.
func TestWorkExcludesRefusals(t *testing.T) {
	const fenced, plain = " eval if_ok_then_return_redis.call('rpush',KEYS[1],1)_end 1 results -> ", " eval return_redis.call('hset',KEYS[1],1,1) 1 results -> "
	for name, c := range map[string]struct {
		pattern string
		lines   []string
		want    bool
	}{
		"a fence":                      {"results", []string{"0" + fenced + ":1", "1" + fenced + ":0"}, false},
		"refusals before it led":       {"results", []string{"0" + fenced + ":0", "0" + fenced + ":1", "1" + fenced + ":0"}, false},
		"a script without a result":    {"results", []string{"0" + fenced + "$-1", "1" + fenced + "$-1"}, true},
		"a script that may return 0":   {"results", []string{"0" + fenced + ":1", "0" + fenced + ":0", "1" + fenced + ":0"}, true},
		"a script without a condition": {"results", []string{"0" + plain + ":1", "1" + plain + ":0"}, true},
		"an existing field":            {"results", []string{"0 hset results a 1 -> :1", "1 hset results a 2 -> :0"}, true},
		"a long list":                  {"results", []string{"1 rpush results a -> :404"}, true},
		"a conditional command":        {"results", []string{"1 set results a nx -> $-1"}, false},
		"no row":                       {"results", []string{"1 UPDATE results SET a = 1 -> UPDATE 0"}, false},
		"a row":                        {"results", []string{"1 UPDATE results SET a = 1 -> UPDATE 10"}, true},
		"a reply that matches":         {"results -> [1-9]", []string{"1" + fenced + ":1"}, true},
		"one that does not":            {"results -> [1-9]", []string{"0" + fenced + ":0", "1" + fenced + ":0"}, false},
		"a chosen 0":                   {"results -> 0", []string{"1" + fenced + ":0"}, true},
	} {
		w, got := converse(c.pattern, c.lines...), false
		for _, q := range w.log.Since(0) {
			got = w.isWork(q)
		}
		later, _ := newClassifier(c.pattern, history.Work{Every: 1, AmbiguousWork: w.learned()}, w.secrets)
		if again := later.isWork(w.log.Get(w.log.Last())); got != c.want || again != c.want {
			t.Errorf("%s: got %t, and %t in a later run", name, got, again)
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
		if got := converse("orders", line).failsIfHeld(h, true); got != want {
			t.Errorf("%s: got %t", line, got)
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
	if converse("orders").failsIfHeld(h[:5], true) {
		t.Error("a job that never succeeds again is taken for one that fails if the lock is held")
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
}

func TestLockIsWhatKeepsStandbyWaiting(t *testing.T) {
	const poll, lock = " SELECT leader FROM nodes -> SELECT 1", " SELECT pg_try_advisory_lock(1) -> "
	for reply, want := range map[string]int{"f": 0, "t": 1} { // the line that is the lock's
		c := converse("tick", "0"+lock+"t", "0"+poll, "1"+lock+reply, "1"+poll, "1"+poll, "1"+poll)
		all := slices.DeleteFunc(c.log.Since(0), func(q wire.Request) bool { return q.Background })
		c.ofLock = regexp.MustCompile(c.lockPattern(all, all[2:]))
		if c.classOf(all[want]) != fault.LockRequests || c.classOf(all[1-want]) != fault.WorkRequests {
			t.Errorf("if the standby gets %s, the lock's requests are %s", reply, c.ofLock)
		}
	}
}

func TestLockInConfigMapIsNoWork(t *testing.T) {
	c, _ := newClassifier("", history.Work{LockRequests: `leader(\s|$)`}, new(redact.Redactor))
	for text, want := range map[string]bool{"update configmaps leader": false, "update configmaps other": true, "update pods leader": true} {
		if got := c.attempts(wire.Request{Op: text[:strings.LastIndex(text, " ")], Text: text}); got != want {
			t.Errorf("%s: got %t", text, got)
		}
	}
}

// A password may be a word of the work, such as the name of a function. The profile has it masked.
func TestAmbiguousWorkWithASecretIsWork(t *testing.T) {
	w := converse("report", "0 fcall marlin-report 0 -> :0")
	w.secrets.Add("marlin")
	q := w.log.Get(w.log.Last())
	if q.Outcome() != wire.Ambiguous || !w.isWork(q) {
		t.Fatalf("%+v is no ambiguous work", q)
	}
	later, _ := newClassifier("report", history.Work{Every: 1, AmbiguousWork: w.secrets.String(w.learned())}, w.secrets)
	if !later.isWork(q) {
		t.Error("it is no work in a later run")
	}
}

// A pattern for lines of output, such as "begin 7", must not find a task in each transaction.
func TestStartOfTransactionIsNoWork(t *testing.T) {
	for line, want := range map[string]bool{
		"0 BEGIN -> BEGIN": false,
		"0 Begin isolation level serializable -> BEGIN":           false,
		"0 BEGIN READ ONLY; -> BEGIN":                             false,
		"0 START TRANSACTION -> START TRANSACTION":                false,
		"0 BEGIN WORK; INSERT INTO runs VALUES (7) -> INSERT 0 1": true,
		"0 start job-7 -> +OK":                                    true,
	} {
		w := converse(`(?i)^(?:begin|start) (\S+)`, line)
		if got := w.isWork(w.log.Get(w.log.Last())); got != want {
			t.Errorf("%s: got %v", line, got)
		}
	}
}
