package wire

import (
	"slices"
	"strings"
	"testing"
)

// Each conversation has a request or a reply of more than 16 MiB, which arrives in pieces as from a socket.
func TestLongMessagesStayReadable(t *testing.T) {
	const size, parts = 17 << 20, 17 << 10
	long, part := strings.Repeat(" ", size), strings.Repeat(" ", size/parts)
	packet := func(body string) (packets string) {
		for chunk := range slices.Chunk([]byte(body), 1<<24-1) {
			packets += string([]byte{byte(len(chunk)), byte(len(chunk) >> 8), byte(len(chunk) >> 16), 0}) + string(chunk)
		}
		return packets
	}
	done, end := packet("\x00\x01\x00\x00\x00\x00\x00"), packet("\xfe\x00\x00\x00\x00")
	myHead := packet("\x01") + packet("a column") + end
	mySQL := func(turns ...turn) []turn {
		return slices.Concat(upTo("mariadb-pymysql", "RELEASE_LOCK", 1), []turn{down(done)}, turns)
	}
	for name, c := range map[string]struct {
		turns []turn
		reply string // the end of it
	}{
		"RESP value":       {[]turn{up(cmd("SET", "k", long)), down("+OK\r\n")}, "OK"},
		"RESP array":       {[]turn{up(cmd("LRANGE", "k")), down("*17408\r\n", strings.Repeat("$1024\r\n"+part+"\r\n", parts))}, "..."},
		"PostgreSQL query": {afterLogin(up(pg('Q', "INSERT INTO t VALUES ('"+long+"')\x00")), down(pg('C', "INSERT 0 1\x00"), pgReady)), "INSERT 0 1"},
		"PostgreSQL rows": {afterLogin(up(pg('Q', "TABLE t\x00")),
			down(pg('D', pgValues("a")), strings.Repeat(pg('D', pgValues(part)), parts), pg('C', "SELECT\x00"), pgReady)), "SELECT (a)"},
		"PostgreSQL batch": {afterLogin(up(pgParse("", "CALL p($1)"), strings.Repeat(pgBind("", strings.Repeat(part, 64))+pgExecute, parts/64), pgSync),
			down(pg('C', "CALL\x00"), pgReady)), "CALL"},
		"MySQL query": {mySQL(up(packet("\x03INSERT INTO t VALUES ('"+long+"')")), down(done)), "OK, 1 affected"},
		"MySQL rows": {mySQL(up(packet("\x03SELECT a FROM t")),
			down(myHead, strings.Repeat(packet("\x01a"+part), parts), packet("\xfe"+long), end)), "and 17408 more"},
		"HTTP":        {[]turn{up(httpRequest("PUT /k", long)), down(httpResponse("200 OK", long))}, "200 OK"},
		"HTTP chunks": {[]turn{up(chunked("PUT /k HTTP/1.1"), strings.Repeat("400\r\n"+part+"\r\n", parts), "0\r\n\r\n"), down(httpResponse("200 OK", ""))}, "200 OK"},
		"NATS":        {[]turn{down("INFO {}\r\n"), up(natsSend("PUB $KV.b.k i", "", long)), down(natsSend("MSG i 1", "", `{"seq":3}`))}, "revision 3"},
	} {
		s := newSession()
		for _, turn := range c.turns {
			for piece := range slices.Chunk([]byte(turn.bytes), 32<<10) {
				s.feed(turn.client, piece)
			}
		}
		if len(s.in[true]) != len(s.out[true]) || len(s.in[false]) != len(s.out[false]) {
			t.Errorf("%s: some bytes are withheld", name)
		}
		if r := s.log.Get(s.log.Last()); r.Opaque || !strings.HasSuffix(r.Reply, c.reply) || len(s.pending) > 0 {
			t.Errorf("%s: the last request is %s -> %s", name, r.Text, r.Reply)
		}
	}
}
