package wire

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/fault"
)

func TestClassesOfCapturedRequests(t *testing.T) {
	for name, want := range map[string]map[string]fault.Class{
		"consul-curl":          {"session/create": noClass, "?acquire": fault.Writes, "?index": fault.Waits, "session/renew": fault.Writes},
		"kubernetes-client-go": {"get leases": fault.Reads, "create": fault.Writes, "update": fault.Writes, "delete": fault.Writes},
		"mariadb-connector-j":  {"Prepare": noClass, "sql_mode": noClass, "GET_LOCK(jobs": fault.Writes, "RELEASE_LOCK": fault.Writes},
		"mariadb-pymysql":      {"SELECT *": fault.Reads, "INSERT": fault.Writes, "CREATE": noClass},
		"mongodb-pymongo":      {"find locks": fault.Reads, "findAndModify": fault.Writes, "createUser": noClass},
		"s3-boto3":             {"If-None-Match": fault.Writes},
		"zookeeper-kazoo":      {"exists": fault.Reads, "and watch": fault.Waits, "create": fault.Writes, "auth": noClass},
	} {
		requests := newSession(capture(name).turns...).log.Since(0)
		for part, class := range want {
			found := false
			for _, r := range requests {
				if strings.Contains(r.Text, part) {
					found = true
					if r.Class != class {
						t.Errorf("%s: %s is in the class %q, want %q", name, r.Text, r.Class, class)
					}
				}
			}
			if !found {
				t.Errorf("%s has no request with %q", name, part)
			}
		}
	}
}

func TestClassOfLastRequest(t *testing.T) {
	pub := func(subject string) string { return "CONNECT {}\r\nPUB " + subject + " inbox 0\r\n\r\n" }
	web := func(line string, headers ...string) string {
		return fmt.Sprintf("%s HTTP/1.1\r\nHost: h\r\n%s\r\n", line, strings.Join(append(headers, ""), "\r\n"))
	}
	const s3, leases = "X-Amz-Content-Sha256: 0", "/apis/coordination.k8s.io/v1/namespaces/n/leases"
	for class, streams := range map[fault.Class][]string{
		fault.Reads: {
			cmd("get", "k"), cmd("PTTL", "k"), pub("$JS.API.DIRECT.GET.KV_b.$KV.b.k"), web("GET " + leases),
			web("POST /", "X-Amz-Target: DynamoDB_20120810.GetItem"), web("HEAD /b/k", s3), web("GET /b?list-type=2", s3),
			web("GET /v1/kv/k?index=0"), web("POST /v3/kv/range"),
		},
		fault.Writes: {
			cmd("SET", "k", "v"), cmd("EVAL", "return 1", "0"), cmd("MULTI") + cmd("DEL", "k") + cmd("EXEC"), pub("$KV.b.k"),
			web("POST /", "X-Amz-Target: DynamoDB_20120810.UpdateItem"), web("PATCH " + leases + "/l"), web("DELETE /b/k", s3),
			web("POST /v3/lease/keepalive"),
		},
		fault.Waits: {cmd("SUBSCRIBE", "c"), pub("$JS.API.CONSUMER.CREATE.KV_b.c.$KV.b.k"), web("GET " + leases + "?watch=true")},
		noClass: {
			cmd("PING"), cmd("WATCH", "k"), cmd("MULTI") + cmd("DEL", "k"), cmd("SCRIPT", "LOAD", "return 1"),
			pub("$JS.API.STREAM.INFO.KV_b"), web("POST /", "X-Amz-Target: DynamoDB_20120810.DescribeTable"),
			web("POST /api/v1/namespaces/n/events"), web("GET /apis/coordination.k8s.io/v1"), web("PUT /b", s3),
			web("POST /v3/lease/grant"), "unknown\n",
		},
	} {
		for _, stream := range streams {
			log := newSession(up(stream)).log
			if r := log.Get(log.Last()); r.Class != class {
				t.Errorf("%s is in the class %q, want %q", r.Text, r.Class, class)
			}
		}
	}
}

func TestClassOfSQL(t *testing.T) {
	for sql, want := range map[string]fault.Class{
		"select owner, last_update from locks where note = 'for update; delete from'": fault.Reads,
		"WITH l AS (SELECT 1 FROM locks) SELECT * FROM l":                             fault.Reads,
		"SELECT IS_FREE_LOCK('l')":                                                    fault.Reads,
		"select * from locks for\nupdate nowait":                                      fault.Writes,
		"SELECT pg_try_advisory_xact_lock_shared($1)":                                 fault.Writes,
		"SELECT pg_catalog.pg_advisory_unlock(1)":                                     fault.Writes,
		"WITH l AS (DELETE FROM locks RETURNING *) SELECT * FROM l":                   fault.Writes,
		"BEGIN; SELECT * FROM locks; /* c */ UPDATE locks SET n = 1":                  fault.Writes,
		"COPY locks (name) FROM STDIN":                                                fault.Writes,
		"COPY (SELECT * FROM locks) TO STDOUT":                                        fault.Reads,
		"LISTEN released":                                                             fault.Waits,
		"BEGIN":                                                                       noClass,
		"SET lock_timeout = 1; SELECT set_config('a', 'b', false)":                    noClass,
		"CREATE TABLE locks (t timestamp ON UPDATE now())":                            noClass,
	} {
		if got := sqlRequest([]statement{pgStatement(sql)}).Class; got != want {
			t.Errorf("%s is in the class %q, want %q", sql, got, want)
		}
	}
}

func TestCommitIsWriteOnlyAfterWrite(t *testing.T) {
	query := func(sql string) turn { return up(string(pgMessage('Q', sql+"\x00"))) }
	ready := func(status string) turn { return down(string(pgMessage('Z', status))) }
	s := newSession(up("\x00\x00\x00\x09\x00\x03\x00\x00\x00"), ready("I"))
	for _, c := range []struct {
		sql  string
		want fault.Class
	}{{"SELECT * FROM locks FOR UPDATE", fault.Writes}, {"SELECT * FROM locks", noClass}} {
		for _, turn := range []turn{query("BEGIN"), ready("T"), query(c.sql), ready("T"), query("COMMIT"), ready("I")} {
			s.send(turn)
		}
		if got := s.log.Get(s.log.Last()).Class; got != c.want {
			t.Errorf("after %s, the commit is in the class %q, want %q", c.sql, got, c.want)
		}
	}
}

func TestClassOfEtcdTransaction(t *testing.T) {
	txn := func(branch, op byte) []byte {
		return []byte{0, 0, 0, 0, 7, branch<<3 | 2, 5, op<<3 | 2, 3, 0x0a, 1, 'k'}
	}
	if got := etcdClass("KV/Txn", txn(etcdTxnSuccess, etcdOpRange)); got != fault.Reads {
		t.Errorf("a transaction that gets is in the class %q", got)
	}
	if got := etcdClass("KV/Txn", txn(etcdTxnSuccess+1, etcdOpPut)); got != fault.Writes {
		t.Errorf("a transaction that puts if its condition fails is in the class %q", got)
	}
}

func TestClassOfFileCall(t *testing.T) {
	for call, want := range map[string]fault.Class{
		"stat f": fault.Reads, "fcntl f F_GETLK": fault.Reads, "fcntl f F_SETLK": fault.Writes, "create f O_EXCL": fault.Writes,
		"open f O_TRUNC": fault.Writes, "open f": noClass, "close f": noClass,
	} {
		words := strings.Fields(call)
		if got := FileCall(0, words[0], words[1:], "").Class; got != want {
			t.Errorf("%s is in the class %q, want %q", call, got, want)
		}
	}
}
