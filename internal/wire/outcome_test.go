package wire

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// effect describes the outcome of r, and what it takes, releases or deletes.
func effect(r Request) string {
	text := []string{"unknown", "applied", "ambiguous", "refused"}[r.Outcome()]
	text = words(text, labeled("takes ", r.Takes.Name), labeled("releases ", r.Releases.Name))
	if r.Releases.Name == "" && r.Releases.Owner != "" {
		text += " releases all"
	}
	if r.Deletes != nil {
		text = words(text, "deletes", r.Deletes.From, fmt.Sprint(r.Deletes.Keys))
	}
	return text
}

func TestOutcomesOfRealClients(t *testing.T) {
	for _, c := range []struct{ capture, exchange, want string }{
		{"consul-curl", "acquire=c6e0", "applied takes /v1/kv/jobs"},
		{"consul-curl", "acquire=ae25", "refused takes /v1/kv/jobs"},
		{"consul-curl", "?release", "applied releases /v1/kv/jobs"},
		{"consul-curl", "DELETE", "refused deletes [/v1/kv/jobs]"},
		{"kubernetes-client-go", `holder=""`, "applied deletes [jobs]"},
		{"kubernetes-client-go", "holder=you", "refused"},
		{"mariadb-pymysql", "GET_LOCK('jobs'", "applied takes 'jobs'"},
		{"mariadb-pymysql", "GET_LOCK('held'", "refused takes 'held'"},
		{"mariadb-pymysql", "RELEASE_LOCK", "applied releases 'jobs'"},
		{"mariadb-pymysql", "INSERT", "refused"}, // it is rolled back
		{"mariadb-pymysql", "Quit", "applied releases all"},
		{"mongodb-pymongo", "nModified: 1", "applied"},
		{"mongodb-pymongo", "nModified: 0", "refused"},
		{"mongodb-pymongo", "value: null", "refused"},
		{"mongodb-pymongo", "delete locks deletes", "applied deletes locks [jobs]"},
		{"s3-boto3", "PreconditionFailed", "refused"},
		{"zookeeper-kazoo", "create /jobs/7564", "applied takes /jobs/7564"},
		{"zookeeper-kazoo", "delete /jobs/7564", "applied releases /jobs/7564"},
		{"zookeeper-kazoo", "closeSession", "applied releases all"},
	} {
		all := newSession(capture(c.capture).turns...).log.Since(0)
		r := all[slices.IndexFunc(all, func(r Request) bool { return strings.Contains(r.Text+" "+r.Reply, c.exchange) })]
		if got := effect(r); got != c.want && (c.capture != "zookeeper-kazoo" || !strings.HasPrefix(got, c.want)) { // its names are long
			t.Errorf("%s: got %q, want %q", r.Text, got, c.want)
		}
	}
}

// MySQL does not count a row that an update leaves as it was.
func TestOutcomeOfNoAffectedRows(t *testing.T) {
	for sql, want := range map[string]Outcome{"UPDATE t SET a = 1": Ambiguous, "DELETE FROM t": Refused, "CREATE TABLE t (a int)": Applied} {
		r := newMyStatement(sql, false).request(nil)
		r.Reply = "OK, 0 affected"
		if r.Outcome() != want {
			t.Errorf("%s has the outcome %d", sql, r.Outcome())
		}
	}
}

func TestDeletions(t *testing.T) {
	overHTTP := func(method, path, target, body string) Request {
		r := httptest.NewRequest(method, path, nil)
		r.Header.Set("X-Amz-Target", target)
		return apiOf(r).request(r, []byte(body))
	}
	deletion := pgStatement("delete from locks where name = $1 and owner = 'me'")
	deletion.parameters = "$1=job"
	const lease = "/apis/coordination.k8s.io/v1/namespaces/n/leases/a"
	for want, r := range map[string]Request{
		"unknown":                        overHTTP(http.MethodPatch, lease, "", `{"spec":{"renewTime":"now"}}`),
		"refused":                        overHTTP(http.MethodPatch, lease+"?dryRun=All", "", "{}"),
		"unknown deletes [a]":            overHTTP(http.MethodDelete, lease, "", ""),
		"unknown deletes [/bucket/a]":    overHTTP(http.MethodDelete, "/bucket/a", "", ""),
		"unknown deletes id=a []":        overHTTP(http.MethodPost, "/", "DynamoDB_20120810.DeleteItem", `{"Key":{"id":{"S":"a"}}}`),
		"unknown deletes [b]":            published(natsMessage{args: []string{"$KV.locks.b"}, headers: "\r\nKV-Operation: DEL\r\n"}),
		"unknown deletes locks [me job]": sqlRequest([]statement{deletion}),
	} {
		if got := effect(r); got != want {
			t.Errorf("%s: got %q, want %q", r.Text, got, want)
		}
	}
}

func TestEtcdHolds(t *testing.T) {
	const prefix = "\x00\x00\x00\x00\x00"
	for _, c := range []struct {
		method, message string
		takes, releases Hold
	}{
		{"KV/Txn", "\x12\x07\x12\x05\x0a\x01k\x18\x07", Hold{Name: "k", Owner: "7"}, Hold{}},
		{"KV/Txn", "\x12\x05\x1a\x03\x0a\x01k", Hold{}, Hold{Name: "k"}},
		{"KV/Put", "\x0a\x01k", Hold{}, Hold{}},
		{"KV/DeleteRange", "\x0a\x01k", Hold{}, Hold{Name: "k"}},
		{"Lease/LeaseRevoke", "\x08\x07", Hold{}, Hold{Owner: "7"}},
	} {
		if takes, releases := etcdHolds(c.method, []byte(prefix+c.message)); takes != c.takes || releases != c.releases {
			t.Errorf("%s %q: got %v and %v", c.method, c.message, takes, releases)
		}
	}
	for response, want := range map[string]Outcome{"\x0a\x00\x10\x01": Applied, "\x0a\x00": Refused} {
		if r := (Request{Reply: grpcReply("KV/Txn", []byte(prefix+response)), refusal: grpcRefusal}); r.Outcome() != want {
			t.Errorf("%s has the outcome %d", r.Reply, r.Outcome())
		}
	}
}
