package wire

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// capture returns a conversation between a real client and server. In its file, a line that begins with
// ">" or "<" has the quoted bytes of the client or the server. The others are comments and the requests.
func capture(name string) conversation {
	text, err := os.ReadFile(filepath.Join("testdata", name+".txt"))
	if err != nil {
		panic(err)
	}
	c := conversation{name: name, captured: true}
	for l := range strings.Lines(string(text)) {
		switch l = strings.TrimSpace(l); l[0] {
		case '#':
		case '>', '<':
			b, err := strconv.Unquote(l[len("> "):])
			if err != nil {
				panic(err)
			}
			if n := len(c.turns); n > 0 && l[0] == '<' && !c.turns[n-1].client { // a reply in several writes
				c.turns[n-1].bytes += b
				continue
			}
			c.turns = append(c.turns, turn{l[0] == '>', b})
		default:
			c.want = append(c.want, l)
		}
	}
	return c
}

func captures() (all []conversation) {
	for _, name := range []string{
		"consul-curl", "kubernetes-client-go", "mariadb-connector-j", "mariadb-connector-python", "mariadb-pymysql",
		"mariadb-cursor", "mariadb-upload", "mongodb-pymongo", "mysql-connector-j", "s3-boto3", "zookeeper-kazoo",
	} {
		all = append(all, capture(name))
	}
	return all
}

// upTo returns the turns of a capture up to the nth request whose text has a part, which must be the last
// request of its turn.
func upTo(name, part string, nth int) []turn {
	turns, s := capture(name).turns, newSession()
	for i, turn := range turns {
		s.send(turn)
		all := slices.DeleteFunc(s.log.Since(0), func(r Request) bool { return !strings.Contains(r.Text, part) })
		if len(all) == nth {
			return turns[: i+1 : i+1]
		}
	}
	panic(name + " lacks " + part)
}

func le32(n int) string { return string([]byte{byte(n), byte(n >> 8), 0, 0}) }

// opMsg returns an OP_MSG with the elements of a document.
func opMsg(elements string) string {
	body := le32(0) + "\x00" + le32(len(elements)+5) + elements + "\x00"
	return le32(mongoHeader+len(body)) + le32(7) + le32(0) + le32(mongoMsg) + body
}

func TestMalformedMessageMakesConnectionOpaque(t *testing.T) {
	for _, c := range []struct{ capture, after, message string }{
		{"zookeeper-kazoo", "exists /jobs", be32(-5)},
		{"zookeeper-kazoo", "exists /jobs", be32(8) + be32(9) + be32(999)},
		{"mariadb-pymysql", "RELEASE_LOCK", "\x01\x00\x00\x00\x7f"},
		{"mongodb-pymongo", "findAndModify", le32(16) + le32(7) + le32(0) + le32(2012)},
		{"mongodb-pymongo", "findAndModify", opMsg("")},
		{"kubernetes-client-go", "create", h2(http2Headers, http2EndHeaders, 9, "\xff\x7f")},
	} {
		s := newSession(append(upTo(c.capture, c.after, 1), up(c.message))...)
		s.checkPassed(t)
		if r := s.log.Get(s.log.Last()); !r.Opaque || r.Op != "write" || r.Unreadable == "" {
			t.Errorf("%s: %q is logged as %+v", c.capture, c.message, r)
		}
	}
}

func TestOffersToCompressAreTakenOut(t *testing.T) {
	greeting := capture("mariadb-cursor").turns[0]
	var offered, passed mySQL
	offered.readGreeting(reader(greeting.bytes)[myHeader:])
	passed.readGreeting(newSession(greeting).out[false][myHeader:])
	if offered.capabilities^passed.capabilities != myCompress {
		t.Errorf("the capabilities %x of MariaDB have become %x", offered.capabilities, passed.capabilities)
	}
	hello := strings.Replace(opMsg("\x04compression\x00"+le32(5)+"\x00"), le32(7)+le32(0), le32(0)+le32(7), 1)
	if got := newSession(up(opMsg("\x0ahello\x00")), down(hello)).out[false]; len(got) != len(hello) || strings.Contains(string(got), "compression") {
		t.Errorf("a client of MongoDB gets %q", got)
	}
}

func TestUnreadableRequestsSayWhy(t *testing.T) {
	greeting := capture("mariadb-cursor").turns[0]
	for why, turns := range map[string][]turn{
		"TLS":              {up(be32(8), be32(pgSSLRequest)), down("S"), up(clientHello, record(23, 9), record(23, 9))},
		"compressed":       {greeting, up(le32(40), le32(myProtocol41|myCompress), strings.Repeat("\x00", 36))},
		"CLIENT REPLY":     {up(cmd("CLIENT", "REPLY", "OFF"))},
		"unknown protocol": {up("\x01aa")},
		"protocol resp":    {up(cmd("GET", "k")), down("what")},
	} {
		if log := newSession(turns...).log; !strings.Contains(log.Get(log.Last()).Unreadable, why) {
			t.Errorf("%s: got %+v", why, log.Get(log.Last()))
		}
	}
}

func TestScriptIsKnownToOtherLogs(t *testing.T) {
	const script = `if redis.call('GET', KEYS[1]) == ARGV[1] then redis.pcall ("del", KEYS[1]) end redis.call('get', 1)`
	newSession(up(cmd("SCRIPT", "LOAD", script)))
	hash, _ := new(scriptCache).learn(script)
	got := newSession(up(cmd("EVALSHA", strings.ToUpper(hash), "1", "k", "v"))).requests()[0]
	if want := "[EVALSHA " + hash[:scriptDigits] + "] (get del) k v"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestScriptCacheForgetsOnlyUnusedScripts(t *testing.T) {
	var cache scriptCache
	used, _ := cache.learn("return 'used'")
	unused, _ := cache.learn("return 'unused'")
	for i := range 3 * maxScripts {
		cache.learn(fmt.Sprint("return ", i))
		if cache.recall(used).summary == "" {
			t.Fatalf("a script in use is forgotten after %d others", i)
		}
	}
	if cache.recall(unused).summary != "" {
		t.Error("no script is forgotten")
	}
}
