package wire

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"
)

// proto returns a field of a protobuf message that consists of the parts.
func proto(field int, parts ...string) string {
	body := strings.Join(parts, "")
	return string(binary.AppendUvarint([]byte{byte(field<<3 | 2)}, uint64(len(body)))) + body
}

func protoInt(field, n int) string {
	return string(binary.AppendUvarint([]byte{byte(field << 3)}, uint64(n)))
}

// callEtcd returns the turns of a call of gRPC.
func callEtcd(method, request, response string) []turn {
	return []turn{
		up(http2Preface, h2(http2Headers, http2EndHeaders, 1, "\x83"+literalField(":path", "/etcdserverpb."+method)), h2(http2Data, 0, 1, grpcFramed(request))),
		down(h2(http2Headers, http2EndHeaders, 1, "\x88"), h2(http2Data, 0, 1, grpcFramed(response))),
	}
}

func postJSON(path, header, body string) []turn {
	return []turn{up(fmt.Sprintf("POST %s HTTP/1.1\r\n%sContent-Length: %d\r\n\r\n%s", path, header, len(body), body))}
}

func TestGlosses(t *testing.T) {
	const fields = `local revision, value = 'revision' .. ARGV[1], 'value' .. ARGV[1] `
	key := proto(1, "k")
	absent := proto(1, protoInt(2, 1), proto(3, "k"))
	for want, turns := range map[string][]turn{
		"KV/Txn put k=me with lease 1f if create(k) = 0 -> condition failed: [k=you]": callEtcd("KV/Txn",
			absent+proto(2, proto(2, key, proto(2, "me"), protoInt(3, 31)))+proto(3, proto(1, key, proto(2, "l"))),
			proto(3, proto(1, proto(2, key, proto(5, "you"))))),
		"KV/Txn delete k if value(k) != me else put k -> 1 deleted": callEtcd("KV/Txn",
			proto(1, protoInt(1, 3), protoInt(2, 3), proto(3, "k"), proto(7, "me"))+proto(2, proto(3, key))+proto(3, proto(2, key)),
			protoInt(2, 1)+proto(3, proto(3, protoInt(2, 1)))),
		"KV/Put password=*** -> OK":                             callEtcd("KV/Put", proto(1, "password")+proto(2, secret), ""),
		"Auth/UserAdd (14 bytes) -> 5 bytes":                    callEtcd("Auth/UserAdd", proto(2, "1234567"), ""),
		"Lease/LeaseKeepAlive 1f -> error: the lease has ended": callEtcd("Lease/LeaseKeepAlive", protoInt(1, 31), protoInt(2, 31)),
		"POST /v3/kv/txn on success delete -> ":                 postJSON("/v3/kv/txn", "", `{"success": [{"request_delete_range": {"key": "aw=="}}], "failure": []}`),
		"POST /v1/txn delete-cas k -> ":                         postJSON("/v1/txn", "", `[{"KV":{"Verb":"delete-cas","Key":"k"}}]`),
		"TransactWriteItems Delete id=a; Put item id=b -> ": postJSON("/", "X-Amz-Target: DynamoDB_20120810.TransactWriteItems\r\n",
			`{"TransactItems":[{"Delete":{"Key":{"id":{"S":"a"}}}},{"Put":{"Item":{"id":{"S":"b"}}}}]}`),
		`CompareAndSwap k if revision 7: {"beat":2} -> done`: {
			up(cmd("EVAL", fields+"redis.call('HSET')", "1", "k", "", "7", "changes:0", "aw", "8", `{"beat":2}`)), down("$-1\r\n"),
		},
		"Delete k if revision 7 -> conflict, revision 8: {}": {
			up(cmd("EVAL", fields+"redis.call('HDEL')", "1", "k", "", "7", "changes:0", "aw")), down(cmd("8", "{}")),
		},
		"MSET " + strings.Repeat("key ", 9) + strings.Repeat(strings.Repeat("v", 50)+" ", 4) + "last -> ": {
			up(cmd(strings.Fields("MSET " + strings.Repeat("key ", 9) + strings.Repeat(strings.Repeat("v", 50)+" ", 4) + "last")...)),
		},
	} {
		s := newSession(turns...)
		if q := s.log.Get(s.log.Last()).Glossed(); q.Text+" -> "+q.Reply != want {
			t.Errorf("got %s -> %s, want %s", q.Text, q.Reply, want)
		}
	}
}

func TestRedactCoversGlosses(t *testing.T) {
	q := Request{Text: secret, Reply: secret, Gloss: secret, ReplyGloss: secret}
	if q.Redact(func(string) string { return "***" }); strings.Contains(fmt.Sprintf("%+v", q), secret) {
		t.Errorf("got %+v", q)
	}
}

func FuzzEtcdGloss(f *testing.F) {
	f.Add(proto(1, protoInt(2, 9)) + proto(2, proto(4)) + proto(3, "\xff"))
	f.Fuzz(func(t *testing.T, message string) {
		frame := []byte("\x00" + be32(len(message)) + message)
		if gloss := etcdGloss("KV/Txn", frame) + etcdReplyGloss("KV/Txn", frame); len(gloss) > 2*maxGloss {
			t.Errorf("the glosses have %d bytes", len(gloss))
		}
	})
}

func TestValuesWithTheSameEndsLookDifferent(t *testing.T) {
	seen := map[string]string{}
	for i := range 300 {
		for _, whole := range []string{
			fmt.Sprintf("eyJ2IjoxLCJi%04dZWF0IjoyfQ", i),
			fmt.Sprintf("5c1f%04x-e89b-11f0-a456-0242ac110002", i),
			fmt.Sprintf("\x41\xda\x00\x01%04d\x00\x00\x00\x00", i),
		} {
			short := value(whole, maxValue)
			if other, taken := seen[short]; taken {
				t.Fatalf("%q and %q are both shown as %s", other, whole, short)
			}
			if again := value(whole, maxValue); again != short || len(short) > len("0x0123..cdef") {
				t.Fatalf("%q is shown as %s, and then as %s", whole, short, again)
			}
			seen[short] = whole
		}
	}
}
