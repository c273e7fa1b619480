package wire

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/google/go-cmp/cmp"
)

// secret stands for every credential in the conversations.
const secret = "hunter2"

// A turn is what one side sends before it waits for the other.
type turn struct {
	client bool
	bytes  string
}

func up(parts ...string) turn   { return turn{true, strings.Join(parts, "")} }
func down(parts ...string) turn { return turn{false, strings.Join(parts, "")} }

type conversation struct {
	name  string
	turns []turn
	want  []string // see session.requests
	// byWrites is set if the requests depend on how the stream is split.
	byWrites bool
	captured bool // from a real client and server
}

func conversations() []conversation {
	return slices.Concat(
		respConversations, postgresConversations, httpConversations, natsConversations, otherConversations, captures(),
	)
}

// session is a Conn with everything that went in and came out.
type session struct {
	*Conn
	in, out  map[bool][]byte
	protocol string // the first that it followed
}

func newSession(turns ...turn) *session {
	s := &session{NewLog(func() time.Duration { return 1 }, nil).NewConn(1, 2), map[bool][]byte{}, map[bool][]byte{}, ""}
	for _, turn := range turns {
		s.send(turn)
	}
	return s
}

func (s *session) send(t turn) []Frame { return s.feed(t.client, []byte(t.bytes)) }

func (s *session) feed(client bool, b []byte) []Frame {
	split := s.FromServer
	if client {
		split = s.FromClient
	}
	s.in[client] = append(s.in[client], b...)
	frames := split(b)
	if s.protocol == "" {
		s.protocol = s.Protocol()
	}
	clear(b) // a Conn must not retain it
	for _, f := range frames {
		s.out[client] = append(s.out[client], f.Bytes...)
	}
	return frames
}

func (s *session) checkPassed(t *testing.T) {
	t.Helper()
	for _, client := range []bool{true, false} {
		// An offer to compress is taken out by clearing a bit.
		offers := !client && (s.protocol == "mysql" || s.protocol == "mongodb")
		if !slices.EqualFunc(s.in[client], s.out[client], func(in, out byte) bool { return in == out || offers && in&^out&^0x24 == 0 && out&^in == 0 }) {
			t.Fatalf("from client = %v: frames are\n%q, want\n%q", client, s.out[client], s.in[client])
		}
	}
}

// requests returns the log as "[Op] rest of Text -> Reply". A background request begins with "~".
func (s *session) requests() []string {
	var lines []string
	for _, r := range s.log.Since(0) {
		text := "[" + r.Op + "]" + labeled(" ", strings.TrimSpace(strings.TrimPrefix(r.Text, r.Op))) + labeled(" -> ", r.Reply)
		if r.Background {
			text = "~" + text
		}
		lines = append(lines, text)
	}
	return lines
}

// After each turn nothing may be withheld, or both sides would wait forever.
func TestConversations(t *testing.T) {
	for _, c := range conversations() {
		t.Run(c.name, func(t *testing.T) {
			s := newSession()
			for _, turn := range c.turns {
				s.send(turn)
				s.checkPassed(t)
			}
			if diff := cmp.Diff(c.want, s.requests()); diff != "" {
				t.Errorf("requests (-want +got):\n%s", diff)
			}
			if log := fmt.Sprint(s.log.Since(0)); strings.Contains(strings.ToLower(log), secret) {
				t.Errorf("the log has a credential: %s", log)
			}
		})
	}
}

func TestSplitAtEveryByte(t *testing.T) {
	for _, c := range conversations() {
		t.Run(c.name, func(t *testing.T) {
			longest := len(slices.MaxFunc(c.turns, func(a, b turn) int { return len(a.bytes) - len(b.bytes) }).bytes)
			if c.captured {
				longest = 1 // it would take seconds, and the first round splits everywhere
			}
			for at := range longest {
				s := newSession()
				for _, turn := range c.turns {
					parts := strings.Split(turn.bytes, "")
					if at > 0 {
						n := min(at, len(turn.bytes))
						parts = []string{turn.bytes[:n], turn.bytes[n:]}
					}
					for _, part := range parts {
						s.feed(turn.client, []byte(part))
					}
					s.checkPassed(t)
				}
				if diff := cmp.Diff(c.want, s.requests()); diff != "" && !c.byWrites {
					t.Fatalf("split at %d (0 is everywhere): requests (-want +got):\n%s", at, diff)
				}
			}
		})
	}
}

func TestFramesNameTheirRequests(t *testing.T) {
	get, del, message := cmd("GET", "k"), cmd("DEL", "k"), ">3\r\n+message\r\n+c\r\n+m\r\n"
	watch, head := httpRequest("GET /events", ""), "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
	frame := func(b string, id ID) Frame { return Frame{Bytes: []byte(b), ID: id} }
	for _, c := range []struct {
		turns []turn
		want  []Frame
	}{
		{
			[]turn{up(get, del[:9]), up(del[9:]), down(message, "$-1\r\n:0\r\n")},
			[]Frame{frame(get, 1), frame(del, 2), frame(message, 0), frame("$-1\r\n", 1), frame(":0\r\n", 2)},
		},
		{
			[]turn{up(watch), down(head, "1\r\na\r\n"), down("0\r\n\r\n")},
			[]Frame{frame(watch, 1), frame(head, 1), frame("1\r\na\r\n", 0), frame("0\r\n\r\n", 0)},
		},
		{
			[]turn{up("\x01aa"), up("\x01b"), down("c"), down("d")},
			[]Frame{frame("\x01aa", 1), frame("\x01b", 2), frame("c", 2), frame("d", 0)},
		},
	} {
		s := newSession()
		var got []Frame
		for _, turn := range c.turns {
			got = append(got, s.send(turn)...)
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("frames (-want +got):\n%s", diff)
		}
		if r := s.log.Get(1); r.Client != 1 || r.Server != 2 {
			t.Errorf("logged %+v, want client 1 and server 2", r)
		}
	}
}

func TestDropAndRepeat(t *testing.T) {
	s := newSession(up(httpRequest("HEAD /a", ""), httpRequest("GET /b", ""), httpRequest("GET /c", "")))
	if !s.Separable(1) || s.Protocol() != "http/1.1" {
		t.Fatalf("Separable = %v in %q", s.Separable(1), s.Protocol())
	}
	s.Drop(1)
	s.Repeat(2)
	first, head, last := httpResponse("200 OK", "b"), chunked("HTTP/1.1 409 Conflict"), httpResponse("404 Not Found", "c")
	want := []Frame{
		{Bytes: []byte(first), ID: 2}, {Bytes: []byte(head), Duplicate: true}, {Bytes: []byte("0\r\n\r\n"), Duplicate: true}, {Bytes: []byte(last), ID: 3},
	}
	if diff := cmp.Diff(want, s.send(down(first, head, "0\r\n\r\n", last))); diff != "" {
		t.Errorf("frames (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff([]string{"[HEAD /a]", "[GET /b] -> 200 OK", "[GET /c] -> 404 Not Found"}, s.requests()); diff != "" {
		t.Errorf("requests (-want +got):\n%s", diff)
	}
}

func TestUnansweredInboxesAreForgotten(t *testing.T) {
	s := newSession(down("INFO {}\r\n"), up(strings.Repeat(natsSend("PUB a in", "", ""), maxPending+1)))
	if got := s.Protocol(); got != "nats" {
		t.Errorf("the protocol became %q", got)
	}
}

func TestEndlessHeadIsNotBuffered(t *testing.T) {
	s := newSession(up("POST / HTTP/1.1\r\nX: "), up(strings.Repeat("x", maxHeld)))
	s.checkPassed(t)
}

func TestReject(t *testing.T) {
	const lockWait = "error 1205 Lock wait timeout exceeded; try restarting transaction"
	update := pg('Q', "UPDATE t SET a = 1\x00")
	natsLogin := []turn{down("INFO {}\r\n"), up(`CONNECT {"no_responders":true}`, "\r\nSUB in.* 7\r\n")}
	for _, c := range []struct {
		name  string
		turns []turn // the last request is rejected
		want  string // its logged reply, if that is possible
	}{
		{"RESP", []turn{up(cmd("DEL", "k"))}, "error BUSY"},
		{"RESP pipeline", []turn{up(cmd("GET", "k"), cmd("DEL", "k"))}, ""},
		{"RESP MULTI", []turn{up(cmd("MULTI"))}, ""},
		{"RESP WATCH", []turn{up(cmd("WATCH", "k"))}, ""},
		{"RESP EXEC", []turn{up(cmd("MULTI")), down("+OK\r\n"), up(cmd("EXEC"))}, ""},
		{"RESP after EXEC", []turn{up(cmd("MULTI"), cmd("EXEC")), down("+OK\r\n*0\r\n"), up(cmd("DEL", "k"))}, "error BUSY"},
		{"partly passed", []turn{up("*"), up(cmd("DEL", "k")[1:])}, ""},
		{"PostgreSQL", afterLogin(up(update)), "error 53200 out of memory"},
		{"PostgreSQL transaction", afterLogin(up(pg('Q', "BEGIN\x00")), down(pg('C', "BEGIN\x00"), pg('Z', "T")), up(update)), ""},
		{"PostgreSQL Flush", afterLogin(up(pgParse("", "COMMIT"), pgBind(""), pgExecute, pg('H', "")), up(pgSync)), ""},
		{"PostgreSQL startup", []turn{up(pgStartup)}, ""},
		{"DynamoDB", []turn{up(dynamoRequest("PutItem", "{}"))}, "error ThrottlingException"},
		{"Kubernetes", []turn{up(httpRequest("GET "+leases+"/a", ""))}, "error ServiceUnavailable"},
		{"HTTP", []turn{up(httpRequest("HEAD /", ""))}, "503 Service Unavailable"},
		{"HTTP while streaming", []turn{up(httpRequest("GET /", "")), down("HTTP/1.1 200 OK\r\n\r\n"), up(httpRequest("GET /", ""))}, ""},
		{"NATS", append(natsLogin, up("PUB a in.1 0\r\n\r\nPUB a in.2 0\r\n\r\n")), "status 503 no responders"},
		{"NATS without subscription", append(natsLogin, up("PUB a out.1 0\r\n\r\n")), ""},
		{"NATS without the option", []turn{up("CONNECT {}\r\nSUB > 1\r\nPUB a in.1 0\r\n\r\n")}, ""},
		{"ZooKeeper", upTo("zookeeper-kazoo", "create /leader", 1), ""},
		{"MySQL", upTo("mariadb-pymysql", "UPDATE", 1), lockWait},
		{"MySQL rollback", upTo("mariadb-pymysql", "ROLLBACK", 1), ""},
		{"MySQL execution with new types", upTo("mysql-connector-j", "GET_LOCK(jobs", 1), ""},
		{"MySQL execution", upTo("mysql-connector-j", "GET_LOCK(held", 1), "error 1226 User has exceeded the 'max_queries_per_hour' resource"},
		{"MongoDB", upTo("mongodb-pymongo", "findAndModify", 1), "error ExceededTimeLimit"},
		{"MongoDB transaction", []turn{up(opMsg("\x0afind\x00\x08autocommit\x00\x00"))}, ""},
		{"HTTP head that expects 100", upTo("s3-boto3", "If-None-Match", 1), ""},
		{"opaque", []turn{up("\x01aa")}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSession(c.turns...)
			id := ID(len(s.requests()))
			reply, ok := s.Reject(id)
			if got := s.log.Get(id).Reply; got != c.want || ok != (c.want != "") {
				t.Fatalf("Reject = %q, %v and logged %q, want %q", reply, ok, got, c.want)
			}
			if !ok {
				return
			}
			if s.index(id) >= 0 {
				t.Error("the server's next reply would be taken for that of the rejected request")
			}
			frames := newSession(c.turns...).feed(false, bytes.Clone(reply))
			if diff := cmp.Diff([]Frame{{Bytes: reply, ID: id}}, frames); diff != "" {
				t.Errorf("the rejection is not one reply to its request (-want +got):\n%s", diff)
			}
		})
	}
}

func TestConflict(t *testing.T) {
	const (
		update        = "error 40001 could not serialize access due to concurrent update"
		serialization = "error 40001 could not serialize access due to read/write dependencies among transactions"
		cycle         = "error 40P01 deadlock detected"
		deadlock      = "error 1213 Deadlock found when trying to get lock; try restarting transaction"
		s3            = "PUT /b/k HTTP/1.1\r\nX-Amz-Content-Sha256: x\r\n"
	)
	query := func(sql string) turn { return up(pg('Q', sql+"\x00")) }
	// within returns a transaction that has the given status when its last statement is sent.
	within := func(begin, status string, statements ...string) []turn {
		turns := afterLogin(query(begin))
		for _, sql := range statements {
			turns = append(turns, down(pg('C', "OK\x00"), pg('Z', status)), query(sql))
		}
		return turns
	}
	after := func(status string, statements ...string) []turn {
		return within("BEGIN ISOLATION LEVEL SERIALIZABLE", status, statements...)
	}
	const repeatable, option = "start transaction isolation level repeatable read", "options\x00-c default_transaction_isolation=serializable\x00\x00"
	committed := append(after("T", "DELETE FROM t", "COMMIT"), down(pg('C', "COMMIT\x00"), pg('Z', "I")))
	for _, c := range []struct {
		name  string
		turns []turn // the last request gets the error
		want  string // its logged reply, if that is possible
		// The reply contains part, and what the server gets contains instead.
		part, instead string
	}{
		{"RESP", []turn{up(cmd("DEL", "k"))}, "error LOADING", "-LOADING ", ""},
		{"RESP PUBLISH", []turn{up(cmd("PUBLISH", "c", "m"))}, "", "", ""},
		{"PostgreSQL", afterLogin(query("DELETE FROM t")), cycle, pg('Z', "I"), ""},
		{"PostgreSQL read", afterLogin(query("SELECT * FROM t")), "", "", ""},
		{"PostgreSQL try", afterLogin(query("SELECT pg_try_advisory_lock(1)")), "", "", ""},
		{"PostgreSQL skip", afterLogin(query("SELECT * FROM t FOR UPDATE SKIP LOCKED")), "", "", ""},
		{"PostgreSQL read committed", within("BEGIN", "T", "SELECT * FROM t FOR UPDATE"), cycle, pg('Z', "E"), "RAISE"},
		{"PostgreSQL read committed commit", within("BEGIN", "T", "DELETE FROM t", "COMMIT"), "", "", ""},
		{"PostgreSQL begin and write", afterLogin(query("BEGIN; DELETE FROM t")), cycle, pg('Z', "E"), "BEGIN; DO"},
		{"PostgreSQL repeatable read", within(repeatable, "T", "DELETE FROM t"), update, pg('Z', "E"), "RAISE"},
		{"PostgreSQL repeatable read insert", within(repeatable, "T", "INSERT INTO t VALUES (1)"), cycle, pg('Z', "E"), "RAISE"},
		{"PostgreSQL repeatable read commit", within(repeatable, "T", "DELETE FROM t", "COMMIT"), "", "", ""},
		{"PostgreSQL level of the transaction", within("BEGIN", "T", "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "SELECT * FROM t"), serialization, "", "RAISE"},
		{"PostgreSQL level of the session", within("SET default_transaction_isolation TO 'repeatable read'", "I", "DELETE FROM t"), update, "", ""},
		{"PostgreSQL level of the login", []turn{up(be32(8+len(option)), be32(3<<16), option), down(pgReady), query("DELETE FROM t")}, update, "", ""},
		{"PostgreSQL level that has ended", append(committed, query("DELETE FROM t")), cycle, "", ""},
		{"PostgreSQL transaction", after("T", "DELETE FROM t"), update, pg('Z', "E"), "RAISE"},
		{"PostgreSQL commit", after("T", "DELETE FROM t", "commit"), serialization, pg('Z', "I"), "ROLLBACK"},
		{"PostgreSQL commit of a function", after("T", "SELECT finish(1)", "END"), serialization, pg('Z', "I"), "ROLLBACK"},
		{"PostgreSQL commit of locked rows", after("T", "SELECT pg_advisory_lock(id) FROM t", "END"), serialization, pg('Z', "I"), "ROLLBACK"},
		{"PostgreSQL commit of a lock and a write", after("T", "DELETE FROM t", "SELECT pg_advisory_lock(1)", "END"), serialization, pg('Z', "I"), "ROLLBACK"},
		{"PostgreSQL commit of a lock", after("T", "SET LOCAL lock_timeout = 1", "select pg_try_advisory_lock_shared( $1)", "COMMIT"), "", "", ""},
		{"PostgreSQL commit of a named lock", after("T", "SELECT 1", "select set_config('lock_timeout', '1', false)",
			"SELECT pg_advisory_lock(hashtext($1)) AS locked", "COMMIT"), "", "", ""},
		{"PostgreSQL commit of nothing", append(committed, query("BEGIN"), down(pg('C', "BEGIN\x00"), pg('Z', "T")), query("COMMIT")), "", "", ""},
		{"PostgreSQL begin", afterLogin(query("BEGIN")), "", "", ""},
		{"PostgreSQL rollback", after("T", "ROLLBACK"), "", "", ""},
		{"PostgreSQL failed transaction", after("E", "DELETE FROM t", "COMMIT"), "", "", ""},
		{"MySQL", upTo("mariadb-pymysql", "UPDATE", 1), deadlock, "#40001", "ROLLBACK"},
		{"MySQL read", upTo("mariadb-pymysql", "SELECT *", 1), "", "", ""},
		{"MySQL named lock", upTo("mysql-connector-j", "GET_LOCK(held", 1), "", "", ""},
		{"DynamoDB", []turn{up(dynamoRequest("PutItem", "{}"))}, "error TransactionConflictException", " 400 ", ""},
		{"DynamoDB read", []turn{up(dynamoRequest("GetItem", "{}"))}, "", "", ""},
		{"Kubernetes", []turn{up(httpRequest("GET "+leases+"/a", ""))}, "error TooManyRequests", "Retry-After: 1", ""},
		{"HTTP", []turn{up(httpRequest("GET /", ""))}, "429 Too Many Requests", "Retry-After: 1", ""},
		{"S3", []turn{up(s3, "\r\n")}, "error SlowDown", " 503 ", ""},
		{"S3 condition", []turn{up(s3, "If-None-Match: *\r\n\r\n")}, "error ConditionalRequestConflict", " 409 ", ""},
		{"MongoDB", upTo("mongodb-pymongo", "findAndModify", 1), "", "", ""},
		{"MongoDB transaction", []turn{up(opMsg("\x0aupdate\x00\x08autocommit\x00\x00"))}, "error WriteConflict", "TransientTransactionError", "abortTransaction"},
		{"MongoDB read", []turn{up(opMsg("\x0afind\x00"))}, "", "", ""},
		{"ZooKeeper", upTo("zookeeper-kazoo", "create /leader", 1), "", "", ""},
		{"NATS", []turn{up(`CONNECT {"no_responders":true}`, "\r\nSUB > 1\r\nPUB a in.1 0\r\n\r\n")}, "", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSession(c.turns...)
			id := ID(len(s.requests()))
			reply, ok := s.Conflict(id)
			if got := s.log.Get(id).Reply; got != c.want || ok != (c.want != "") || !bytes.Contains(reply, []byte(c.part)) {
				t.Fatalf("Conflict = %q, %v and logged %q, want %q", reply, ok, got, c.want)
			}
			if got := s.log.Get(id).Conflicts; got != ok {
				t.Errorf("Conflicts = %v, want %v", got, ok)
			}
			if got := string(s.Withdraw(nil)); !strings.Contains(got, c.instead) || (got == "") != (c.instead == "") {
				t.Errorf("the server gets %q, want %q", got, c.instead)
			}
			if frames := newSession(c.turns...).feed(false, bytes.Clone(reply)); ok && (len(frames) != 1 || frames[0].ID != id) {
				t.Errorf("the error is not one reply to its request: %v", frames)
			}
			if c.instead != "" && !s.feed(false, reply)[0].Duplicate {
				t.Error("the server's reply would reach the client too")
			}
		})
	}
}

func TestRetryAsksForTheScript(t *testing.T) {
	for want, turns := range map[string][]turn{
		"error NOSCRIPT": {up(cmd("EVALSHA", "abcd", "1", "k"))},
		"error LOADING":  {up(cmd("DEL", "k"))},
		"":               {up(cmd("GET", "k"), cmd("EVALSHA", "abcd", "1", "k"))}, // an earlier reply must come first
	} {
		s := newSession(turns...)
		id := ID(len(s.requests()))
		if reply, ok := s.Retry(id); s.log.Get(id).Reply != want || ok != (want != "") {
			t.Errorf("Retry = %q, %v and logged %q, want %q", reply, ok, s.log.Get(id).Reply, want)
		}
	}
}

func TestConflictInHTTP2(t *testing.T) {
	const get = "\x82\x04\x02/k"
	s := newSession(down(h2(4, 0, 0, "123456")), up(http2Preface, h2(4, 1, 0, ""), h2(http2Headers, http2EndHeaders|http2EndStream, 1, get)))
	id := ID(len(s.requests()))
	reply, ok := s.Conflict(id)
	if got := s.log.Get(id); !ok || !got.Conflicts || got.Reply != "429 Too Many Requests" {
		t.Errorf("Conflict = %q, %v and logged %+v", reply, ok, got)
	}
}

func TestRejectInGRPC(t *testing.T) {
	const text = "error etcdserver: too many requests"
	opened := []turn{down(h2(4, 0, 0, "")), up(http2Preface, h2(http2Headers, http2EndHeaders, 1, "\x83"+literalField(":path", "/etcdserverpb.Lock/Lock")))}
	message := up(h2(http2Data, 0, 1, grpcFramed("12")))
	answer := down(h2(http2Headers, http2EndHeaders, 1, "\x88"), h2(http2Data, 0, 1, grpcFramed("")))
	head := literalField(":status", "200") + literalField("content-type", "application/grpc")
	ending := func(head string) string {
		fields := head + literalField("grpc-status", "8") + literalField("grpc-message", "etcdserver: too many requests")
		return h2(http2Headers, http2EndHeaders|http2EndStream, 1, fields) + h2(http2Reset, 0, 1, be32(0)) + h2(8, 0, 0, be32(7))
	}
	for _, c := range []struct {
		name  string
		turns []turn
		id    ID
		want  string
	}{
		{"the first message", []turn{message}, 1, ending(head)},
		{"a stream that has its head", []turn{message, answer, message}, 2, ending("")},
		{"before another message", []turn{message, message}, 1, ending(head)},
		{"behind an unanswered message", []turn{message, message}, 2, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSession(slices.Concat(opened, c.turns)...)
			reply, ok := s.Reject(c.id)
			if string(reply) != c.want {
				t.Fatalf("Reject = %q, want %q", reply, c.want)
			}
			if !ok {
				return
			}
			if got := s.log.Get(c.id); got.Reply != text || got.Outcome() != Refused || len(s.pending) > 0 {
				t.Errorf("logged %+v, and %d requests await a reply", got, len(s.pending))
			}
			if got, want := string(s.Withdraw([]byte(message.bytes))), h2(http2Reset, 0, 1, be32(8)); got != want {
				t.Errorf("the server gets %q, want %q", got, want)
			}
		})
	}
}

func TestErrorsOfEtcd(t *testing.T) {
	for method, want := range map[string]string{
		"KV/Put": "error etcdserver: too many requests", "Lease/LeaseGrant": "error etcdserver: too many requests",
		"KV/Range": "error etcdserver: request timed out", "Lease/LeaseKeepAlive": "error etcdserver: no leader", "Watch/Watch": "",
	} {
		s := newSession(down(h2(4, 0, 0, "")), callEtcd(method, "", "")[0])
		if _, ok := s.Reject(1); s.log.Get(1).Reply != want || ok != (want != "") {
			t.Errorf("%s gets %q, want %q", method, s.log.Get(1).Reply, want)
		}
	}
}

// FuzzConn splits its input into turns at each separator, and alternates between the sides.
func FuzzConn(f *testing.F) {
	const separator = "\xfe\xfe"
	for _, c := range conversations() {
		input, client := "", true
		for _, turn := range c.turns {
			if turn.client != client {
				input, client = input+separator, turn.client
			}
			input += turn.bytes
		}
		f.Add(input, uint8(7))
		f.Add(input, uint8(255))
	}
	f.Fuzz(func(t *testing.T, input string, step uint8) {
		s := newSession()
		for i, part := range strings.Split(input, separator) {
			for b := range slices.Chunk([]byte(part), int(step)+1) {
				for _, frame := range s.feed(i%2 == 0, b) {
					if i%2 == 0 && frame.ID%8 == 7 {
						s.Reject(frame.ID)
					}
					if i%2 == 0 && frame.ID%8 == 3 {
						s.Conflict(frame.ID)
					}
				}
			}
		}
		s.feed(true, nil)
		s.feed(false, nil)
		s.checkPassed(t)
		for _, r := range s.log.Since(0) {
			for _, text := range []string{r.Op, r.Text, r.Reply} {
				if len(text) > maxLine || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
					t.Errorf("%q is not a short printable line", text)
				}
			}
		}
	})
}

func TestValue(t *testing.T) {
	for in, want := range map[string]string{
		"":                                      `""`,
		"a b\n":                                 `"a b\n"`,
		"1766711641000000000":                   "1766711641000000000",
		"lock:0123456789abcdef0123456789abcdef": "lock:0123..cdef",
		"123e4567-e89b-12d3-a456-426614174000":  "123e..4000",
		"ConditionalCheckFailedException":       "ConditionalCheckFailedException",
		"\x00\x01":                              "0x0001",
		"\xff\x01........\x02\x03":              "0xff01..0203",
		"redis://me:" + secret + "@host/0":      "redis://***@host/0",
		`{"password":"` + secret + `","a":1}`:   `{"password":***,"a":1}`,
		"host=h&Password=" + secret:             "host=h&Password=***",
		strings.Repeat("é", 100):                strings.Repeat("é", 34) + "...",
	} {
		if got := value(in, maxValue); got != want {
			t.Errorf("value(%q) = %s, want %s", in, got, want)
		}
	}
}
