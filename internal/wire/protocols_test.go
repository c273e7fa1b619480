package wire

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"strings"
)

func cmd(args ...string) string {
	s := fmt.Sprintf("*%d\r\n", len(args))
	for _, arg := range args {
		s += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	return s
}

func confirmation(kind, verb, channel string, count int) string {
	return fmt.Sprintf("%s3\r\n+%s\r\n+%s\r\n:%d\r\n", kind, verb, channel, count)
}

var respConversations = []conversation{
	{name: "RESP handshake", turns: []turn{
		up(cmd("hello", "3", "AUTH", "me", secret), cmd("AUTH", secret), cmd("client", "setinfo", "a", "b"), cmd("CONFIG", "GET", "requirepass")),
		down("-ERR unknown command 'hello', with args beginning with: '", secret, "'\r\n+OK\r\n+OK\r\n", cmd("requirepass", secret)),
	}, want: []string{"~[HELLO] -> error ERR", "~[AUTH] -> OK", "~[CLIENT SETINFO] -> OK", "[CONFIG GET] -> OK"}},
	{name: "RESP credentials", turns: []turn{
		up(cmd("MIGRATE", "h", "AUTH", secret)), down("-ERR unknown command, with args: '", secret, "'\r\n"),
		up(cmd("MULTI"), cmd("CONFIG", "GET", "requirepass"), cmd("EXEC")), down("+OK\r\n+QUEUED\r\n*1\r\n", cmd("requirepass", secret)),
		up(cmd("SET", "k", `{"a":"{\"password\":\"`+secret+`\"}"}`)), down(cmd(`redis:\/\/me:` + secret + "@h")),
	}, want: []string{
		"[MIGRATE] -> error ERR", "[MULTI] -> OK", "[CONFIG GET] -> OK", "[EXEC] -> OK", `[SET] k {"a":"{\"password\":*** -> [redis://***@h]`,
	}},
	{name: "RESP transaction", turns: []turn{
		up(cmd("WATCH", "k"), cmd("GET", "k")), down("+OK\r\n$4\r\na\r\nb\r\n"),
		up(cmd("MULTI"), cmd("set", "k", "v", "NX"), cmd("EXEC")), down("+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n"),
	}, want: []string{"[WATCH] k -> OK", `[GET] k -> "a\r\nb"`, "[MULTI] -> OK", "[SET] k v NX -> QUEUED", "[EXEC] -> [nil]"}},
	{name: "RESP scripts", turns: []turn{
		up(cmd("EVALSHA", "ABCDF9FABFC9D4800C877A703B823AC0578FF8DB", "1", "k", "v")), down("-NOSCRIPT No matching script.\r\n"),
		up(cmd("SCRIPT", "LOAD", "return 1")), down("$40\r\ne0e1f9fabfc9d4800c877a703b823ac0578ff8db\r\n"),
		up(cmd("EVAL", "return 1", "1", "k", "v")), down(":1\r\n"),
	}, want: []string{
		"[EVALSHA abcd] k v -> error NOSCRIPT No matching script.", "~[SCRIPT LOAD e0e1] (return 1) -> e0e1..f8db",
		"[EVAL e0e1] (return 1) k v -> 1",
	}},
	{name: "RESP2 subscription", turns: []turn{
		up(cmd("SUBSCRIBE", "a", "b"), cmd("SUBSCRIBE", "c"), cmd("PING")),
		down(confirmation("*", "subscribe", "a", 1), confirmation("*", "subscribe", "b", 2), cmd("message", "a", "x"),
			confirmation("*", "subscribe", "c", 3), cmd("pong", "")),
		up(cmd("UNSUBSCRIBE"), cmd("LRANGE", "l", "0", "-1")),
		down(confirmation("*", "unsubscribe", "a", 2), confirmation("*", "unsubscribe", "b", 1), confirmation("*", "unsubscribe", "c", 0),
			cmd("message", "a", "y")),
	}, want: []string{
		"[SUBSCRIBE] a b -> [subscribe a 1]", "[SUBSCRIBE] c -> [subscribe c 3]", `~[PING] -> [pong ""]`,
		"[UNSUBSCRIBE] -> [unsubscribe a 2]", "[LRANGE] l 0 -1 -> [message a y]",
	}},
	{name: "RESP3", turns: []turn{
		up(cmd("SUBSCRIBE", "a"), cmd("HGETALL", "h"), cmd("GET", "k")),
		down(confirmation(">", "subscribe", "a", 1), ">2\r\n+invalidate\r\n_\r\n", "|1\r\n+ttl\r\n:3\r\n%1\r\n+f\r\n#t\r\n", "_\r\n"),
	}, want: []string{"[SUBSCRIBE] a -> [subscribe a 1]", "[HGETALL] h -> [f true]", "[GET] k -> nil"}},
	{name: "RESP inline", turns: []turn{up("AUTH ", secret, "\r\n\r\nget k\n"), down("+OK\r\n$-1\r\n")}, want: []string{"~[AUTH] -> OK", "[GET] k -> nil"}},
	{name: "RESP gone wrong", byWrites: true, turns: []turn{
		up(cmd("GET", "k")), down("what"), up(cmd("AUTH", secret)),
	}, want: []string{"[GET] k -> 4 bytes", "[write] 27 bytes"}},
}

func be32(n int) string { return string(binary.BigEndian.AppendUint32(nil, uint32(n))) }

func pg(kind byte, body string) string { return string(kind) + be32(len(body)+4) + body }

func pgValues(values ...string) string {
	s := be32(len(values))[2:]
	for _, v := range values {
		s += be32(len(v)) + v
	}
	return s
}

func pgParse(name, sql string) string { return pg('P', name+"\x00"+sql+"\x00\x00\x00") }

func pgBind(name string, parameters ...string) string {
	return pg('B', "\x00"+name+"\x00\x00\x01\x00\x01"+pgValues(parameters...)+"\x00\x00")
}

var (
	pgStartup = be32(17) + be32(3<<16) + "user\x00me\x00\x00"
	pgExecute = pg('E', "\x00"+be32(0))
	pgSync    = pg('S', "")
	pgReady   = pg('Z', "I")
)

func afterLogin(turns ...turn) []turn {
	return append([]turn{up(pgStartup), down(pg('R', be32(0)), pg('S', "a\x00b\x00"), pg('K', secret+"!"), pgReady)}, turns...)
}

var postgresConversations = []conversation{
	{name: "PostgreSQL login", turns: []turn{
		up(be32(8), be32(pgGSSENCRequest)), down("N"), up(be32(8), be32(pgSSLRequest)), down("N"),
		up(pgStartup), down(pg('R', be32(10)+"SCRAM-SHA-256\x00\x00")),
		up(pg('p', secret)), down(pg('R', be32(11)+secret)),
		up(pg('p', secret)), down(pg('E', "SFATAL\x00C28P01\x00Mfailed for "+secret+"\x00\x00")),
	}, want: []string{"~[GSSENCRequest] -> no", "~[SSLRequest] -> no", "~[Startup] -> OK", "~[Authenticate] -> OK", "~[Authenticate] -> error 28P01"}},
	{name: "PostgreSQL simple", turns: afterLogin(
		up(pg('Q', "-- ping\x00")), down(pg('I', ""), pgReady),
		up(pg('Q', "SET a = 1;\n /* c */ select '--', b\x00")),
		down(pg('A', "1234c\x00\x00"), pg('C', "SET\x00"), pg('D', pgValues("--", "t")), pg('D', pgValues("x", "y")), pg('C', "SELECT 2\x00"), pgReady),
		up(pg('Q', "ALTER ROLE me PASSWORD '"+secret+"'\x00")), down(pg('E', "SFEHLER\x00VERROR\x00C42501\x00Mdenied\x00\x00"), pgReady),
		down(pg('A', "1234c\x00\x00")), up(pg('X', "")),
	), want: []string{
		"~[Startup] -> OK", "~[ping] -> OK", "[SELECT] SET a = 1; select '--', b -> SET; SELECT 2 (--, t)",
		"[ALTER] ROLE me PASSWORD *** -> error 42501 denied", "~[Terminate]",
	}},
	{name: "PostgreSQL extended", turns: afterLogin(
		up(pgParse("s1", "UPDATE t SET a = $1 WHERE b = $2"), pg('D', "Ss1\x00"), pgSync), down(pg('1', ""), pg('n', ""), pgReady),
		up(pgBind("s1", "me", be32(0)+be32(7)), pgExecute, pgSync, pgBind("s1", "you", be32(-1)), pgExecute, pgSync),
		down(pg('2', ""), pg('C', "UPDATE 1\x00"), pgReady, pg('2', ""), pg('C', "UPDATE 0\x00"), pgReady),
		up(pgParse("", "DELETE FROM t"), pg('H', "")), down(pg('1', "")),
		up(pgBind(""), pgExecute, pg('H', "")), down(pg('2', ""), pg('C', "DELETE 3\x00")), up(pgSync), down(pgReady),
	), want: []string{
		"~[Startup] -> OK", "~[Parse] UPDATE t SET a = $1 WHERE b = $2 -> OK",
		"[UPDATE] t SET a = $1 WHERE b = $2 with $1=me $2=7 -> UPDATE 1", "[UPDATE] t SET a = $1 WHERE b = $2 with $1=you $2=-1 -> UPDATE 0",
		"[DELETE] FROM t -> DELETE 3", "~[Sync] -> OK",
	}},
	{name: "PostgreSQL pipeline with an error", turns: afterLogin(
		up(pgParse("", "UPDATE t SET secret = $1"), pgBind("", secret), pgExecute, pg('H', "")), down(pg('E', "VERROR\x00C42501\x00Mdenied\x00\x00")),
		up(pgParse("", "COMMIT"), pgBind(""), pgExecute, pg('H', "")), up(pgSync), down(pgReady),
		up(pg('Q', "SELECT a\x00")), down(pg('C', "SELECT 0\x00"), pgReady),
	), want: []string{"~[Startup] -> OK", "[UPDATE] t SET secret = *** -> error 42501 denied", "[COMMIT]", "~[Sync] -> OK", "[SELECT] a -> SELECT 0"}},
	{name: "PostgreSQL COPY", turns: afterLogin(
		up(pg('Q', "COPY t FROM STDIN\x00")), down(pg('G', "\x00\x00\x00")), up(pg('d', "1\n"), pg('c', "")), down(pg('C', "COPY 1\x00"), pgReady),
		up(pgParse("", "COPY u FROM STDIN"), pgBind(""), pgExecute, pgSync), down(pg('1', ""), pg('2', ""), pg('G', "\x00\x00\x00")),
		up(pg('d', "1\n"), pg('f', "no\x00"), pgSync), down(pg('E', "VERROR\x00C57014\x00Mfailed\x00\x00"), pgReady),
		up(pg('Q', "COPY t TO STDOUT\x00")), down(pg('H', "\x00\x00\x00"), pg('d', "1\n"), pg('c', ""), pg('C', "COPY 1\x00"), pgReady),
		up(pg('F', be32(952)+"\x00\x00\x00\x00\x00\x00")), down(pg('V', be32(-1)), pgReady),
	), want: []string{
		"~[Startup] -> OK", "[COPY] t FROM STDIN -> COPY 1", "[COPY] u FROM STDIN -> error 57014 failed", "~[Sync] -> OK",
		"[COPY] t TO STDOUT -> COPY 1", "[FunctionCall] -> OK",
	}},
	{name: "PostgreSQL cancel", turns: []turn{up(be32(16), be32(pgCancelRequest), secret+"!")}, want: []string{"[CancelRequest]"}},
	{name: "PostgreSQL TLS", turns: []turn{up(be32(8), be32(pgSSLRequest)), down("S"), up(clientHello)}, want: []string{"~[SSLRequest] -> yes", "~[TLS]"}},
}

const leases = "/apis/coordination.k8s.io/v1/namespaces/default/leases"

func httpRequest(start, body string, headers ...string) string {
	return fmt.Sprintf("%s HTTP/1.1\r\nAuthorization: %s\r\n%sContent-Length: %d\r\n\r\n%s", start, secret, strings.Join(headers, ""), len(body), body)
}

func httpResponse(status, body string) string {
	return fmt.Sprintf("HTTP/1.1 %s\r\nSet-Cookie: %s\r\nContent-Length: %d\r\n\r\n%s", status, secret, len(body), body)
}

func dynamoRequest(op, body string) string {
	return httpRequest("POST /", body, "X-Amz-Target: DynamoDB_20120810."+op+"\r\n")
}

func chunked(start string, chunks ...string) string {
	s := start + "\r\nTransfer-Encoding: chunked\r\n\r\n"
	for _, c := range chunks {
		s += fmt.Sprintf("%x;x=y\r\n%s\r\n", len(c), c)
	}
	return s
}

var httpConversations = []conversation{
	{name: "DynamoDB", turns: []turn{
		up(dynamoRequest("GetItem", `{"Key":{"k":{"S":"lock"}}}`)), down(httpResponse("200 OK", "{}")),
		up(dynamoRequest("PutItem", `{"Item":{"k":{"S":"lock"},"d":{"B":"aGk="}},"ConditionExpression":"#r = :r",`+
			`"ExpressionAttributeNames":{"#r":"rev"},"ExpressionAttributeValues":{":r":{"N":"7"}}}`)),
		down(httpResponse("400 Bad Request", `{"__type":"com.amazonaws.dynamodb.v20120810#ConditionalCheckFailedException"}`)),
		up(dynamoRequest("GetItem", `{"Key":{"k":{"S":"lock"}},"ConsistentRead":true}`)),
		down(chunked("HTTP/1.1 200 OK", `{"Item":{"rev":`, `{"N":"8"}}}`), "0\r\nA: b\r\n\r\n"),
	}, want: []string{
		"[GetItem] k=lock (eventually consistent) -> not found",
		"[PutItem] if rev = 7 item d=hi k=lock -> error ConditionalCheckFailedException", "[GetItem] k=lock -> rev=8",
	}},
	{name: "Kubernetes", turns: []turn{
		up(httpRequest("POST "+leases, `{"metadata":{"name":"a"},"spec":{"holderIdentity":"me"}}`)),
		down(httpResponse("201 Created", `{"metadata":{"resourceVersion":"5"},"spec":{"holderIdentity":"me"}}`)),
		up(httpRequest("PUT "+leases+"/a", `{"metadata":{"resourceVersion":"4"},"spec":{"holderIdentity":""}}`)),
		down(httpResponse("409 Conflict", `{"kind":"Status","reason":"Conflict"}`)),
		up(httpRequest("GET /api/v1/namespaces/default/secrets", "")), down(httpResponse("200 OK", `{"data":"`+secret+`"}`)),
		up(httpRequest("GET "+leases+"?watch=true&fieldSelector=metadata.name%3Da", "")), down(chunked("HTTP/1.1 200 OK", `{"type":"ADDED"}`)),
	}, want: []string{
		"[create leases] a holder=me -> 201 Created version 5 holder=me", `[update leases] a if version 4 holder="" -> error Conflict`,
		"[list secrets] -> 200 OK", "[watch leases] metadata.name=a -> 200 OK",
	}},
	{name: "HTTP", turns: []turn{
		up(httpRequest("HEAD /ping", ""), chunked("PUT http://me:"+secret+"@h/v1/kv/a?token="+secret+" HTTP/1.1", secret), "0\r\n\r\n"),
		down("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n", httpResponse("200 OK", "true")),
		up("PUT /b HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n"), down("HTTP/1.1 100 Continue\r\n\r\n"),
		up("hi"), down("HTTP/1.1 204 No Content\r\n\r\n"),
		up(httpRequest("GET /c", "")), down("HTTP/1.0 200 OK\r\n\r\n", secret),
	}, want: []string{
		"~[HEAD /ping] -> 200 OK", "[PUT /v1/kv/*?token] PUT /v1/kv/a?token -> 200 OK: true", "[PUT /b] -> 204 No Content",
		"[GET /c] -> 200 OK",
	}},
	{name: "HTTP body that is refused and left out", byWrites: true, turns: []turn{
		up("PUT /a HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n"), down(httpResponse("412 Precondition Failed", "")),
		up("PUT /b HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n"), down(httpResponse("412 Precondition Failed", "")),
		up("hi", httpRequest("GET /c", "")),
	}, want: []string{"[PUT /a] -> 412 Precondition Failed", "[PUT /b] -> 412 Precondition Failed", "[GET /c]"}},
	{name: "HTTP names", turns: []turn{up(httpRequest("PUT /v3beta/kv/lock-7/x?acquire=1", ""))}, want: []string{"[PUT /v3beta/kv/*/x?acquire] PUT /v3beta/kv/lock-7/x?acquire=1"}},
	{name: "HTTP stream in both directions", byWrites: true, turns: []turn{
		up(chunked("POST /keepalive HTTP/1.1", "a")), down(chunked("HTTP/1.1 200 OK", "b")), up("1\r\na\r\n"),
	}, want: []string{"[write] 72 bytes"}},
	{name: "HTTP upgrade", byWrites: true, turns: []turn{
		up(httpRequest("GET /", "", "Upgrade: h2c\r\n")), down("HTTP/1.1 101 Switching Protocols\r\n\r\n\x00\x00"), up("PRI *"),
	}, want: []string{"[GET /] -> 101 Switching Protocols", "[write] 5 bytes"}},
}

// natsSend returns a line with the sizes of a message, and the message.
func natsSend(start, headers, payload string) string {
	if headers != "" {
		headers = "NATS/1.0" + headers + "\r\n\r\n"
		start = fmt.Sprintf("H%s %d", start, len(headers))
	}
	return fmt.Sprintf("%s %d\r\n%s%s\r\n", start, len(headers+payload), headers, payload)
}

const expected = "\r\nNats-Expected-Last-Subject-Sequence: "

var natsConversations = []conversation{
	{name: "NATS", turns: []turn{
		down("INFO {}\r\n"), up(`CONNECT {"pass":"`, secret, `"}`, "\r\nPING\r\nSUB in.* 1\r\n"), down("PING\r\nPONG\r\n"),
		up(natsSend("PUB a in.1", "", "x"), natsSend("PUB b in.2", "\r\nAuthorization: "+secret, ""), natsSend("PUB c", "", "PING\r\n")),
		down(natsSend("MSG other 2 in.1", "", "z"), natsSend("MSG in.2 1", " 503", ""), natsSend("MSG in.1 1", "", "y")),
	}, want: []string{"~[CONNECT]", "~[PING] -> PONG", "~[SUB] in.*", "[PUB] a x -> y", "[PUB] b -> status 503", `[PUB] c "PING\r\n"`}},
	{name: "NATS key-value", turns: []turn{
		down("INFO {}\r\n"),
		up(natsSend("PUB $KV.b.k.1 i", expected+"0", "v")), down(natsSend("MSG i 1", "", `{"stream":"KV_b","seq":3}`)),
		up(natsSend("PUB $KV.b.k i", expected+"2", "v")), down(natsSend("MSG i 1", "", `{"error":{"err_code":10071,"description":"wrong"}}`)),
		up(natsSend("PUB $JS.API.DIRECT.GET.KV_b.$KV.b.k i", "", "")), down(natsSend("MSG i 1", "\r\nNats-Sequence: 3", "v")),
		up(natsSend("PUB $JS.API.STREAM.MSG.GET.KV_b i", "", `{"last_by_subj":"$KV.b.k"}`)), down(natsSend("MSG i 1", "", `{"message":{"seq":3,"data":"dg=="}}`)),
		up(natsSend("PUB $JS.API.CONSUMER.CREATE.KV_b.c.$KV.b.k i", "", "{}")), down(natsSend("MSG i 1", "", "{}")),
		up(natsSend("PUB $KV.b.k i", "\r\nKV-Operation: DEL"+expected+"3", ""), natsSend("PUB $JS.hub.API.$KV.b.k j", "", "w")),
	}, want: []string{
		"[KV.Create] k.1 v -> revision 3", "[KV.Update] k if revision 2 v -> error 10071 wrong", "[KV.Get] k -> revision 3: v",
		"[KV.Get] k -> revision 3: v", "[JS.CONSUMER.CREATE] k -> OK", "[KV.Delete] k if revision 3", "[KV.Put] k w",
	}},
	{name: "NATS consumer", turns: []turn{
		down("INFO {}\r\n"), up(natsSend("PUB $JS.API.CONSUMER.MSG.NEXT.S.c i", "", "1")),
		down(natsSend("MSG jobs.mail 1 $JS.ACK.S.c.1.7.3.99.0", "", "job-5"), natsSend("MSG $KV.b.k 2 $JS.ACK.KV_b.w.1.8.1.99.0", "", "v")),
		up(natsSend("PUB $JS.ACK.S.c.1.7.3.99.0", "", "+WPI"), natsSend("PUB $JS.ACK._.acct.S.c.1.7.3.99.0.x", "", "")),
	}, want: []string{"[JS.CONSUMER.MSG.NEXT] S.c", "[JS.MSG] S #7 -> jobs.mail job-5", "[JS.WPI] S #7", "[JS.ACK] S #7"}},
	{name: "NATS TLS", byWrites: true, turns: []turn{down("INFO {}\r\n"), up(clientHello)}, want: []string{"~[TLS]"}},
}

func record(kind byte, n int) string {
	return string(kind) + "\x03\x03" + be32(n)[2:] + strings.Repeat("\x01", n)
}

var clientHello = record(tlsHandshake, 40)

// The types and flags of HTTP/2's frames.
const (
	http2Data, http2Headers, http2Reset = 0, 1, 3
	http2EndStream, http2EndHeaders     = 0x1, 0x4
)

func grpcFramed(message string) string { return "\x00" + be32(len(message)) + message }

func h2(kind, flags byte, stream int, payload string) string {
	return be32(len(payload))[1:] + string([]byte{kind, flags}) + be32(stream) + payload
}

func unhex(s string) string {
	b, err := hex.DecodeString(s)
	if err != nil {
		panic(err)
	}
	return string(b)
}

var otherConversations = []conversation{
	{name: "TLS 1.3", turns: []turn{
		up(clientHello), down(record(22, 90)), up(record(20, 1), record(23, 53), record(23, 53), record(23, 99)),
	}, want: []string{"~[TLS]", "~[TLS]", "~[TLS]", "[write] 58 bytes", "[write] 104 bytes"}},
	{name: "gRPC with the server's settings first", turns: []turn{
		down(h2(4, 0, 0, "123456")), up(http2Preface, h2(4, 1, 0, ""), h2(1, 5, 1, "\x82\x04\x02/k")),
	}, want: []string{"[GET /k]"}},
	{name: "TLS 1.2", turns: []turn{
		up(clientHello), down(record(22, 90)), up(record(22, 37), record(20, 1), record(22, 40)), up(record(23, 30)), down("x"),
	}, want: []string{"~[TLS]", "~[TLS]", "~[TLS]", "~[TLS]", "[write] 35 bytes -> 1 bytes"}},
	{name: "gRPC", turns: []turn{
		// The fields are :method, :path with Huffman coding, and a token. The second call has their indexes.
		up(http2Preface, h2(4, 0, 0, ""), h2(1, 4, 1, "\x83"+unhex("448f60a924882d9dcb6571af9b8b1bfcd5")+"\x40\x05token\x07"+secret), h2(0, 1, 1, grpcFramed(secret))),
		up(h2(1, 4, 3, "\x83\xbf\xbe"), h2(0, 1, 3, grpcFramed("")), h2(6, 0, 0, "12345678"), h2(1, 5, 5, "\x82\x04\x02/k")),
		down(h2(4, 0, 0, ""), h2(1, 5, 3, "\x88"), h2(1, 4, 1, "\x88"), h2(0, 0, 1, grpcFramed("1")), h2(1, 5, 1, "")),
	}, want: []string{"[KV/Txn] (12 bytes) -> 6 bytes, condition failed", "[KV/Txn] (5 bytes) -> no message", "[GET /k]"}},
	{name: "gRPC message in several frames", turns: []turn{
		up(http2Preface, h2(1, 0, 1, "\x83"), h2(9, 4, 1, literalField(":path", "/etcdserverpb.KV/Txn")), h2(0, 0, 1, "\x00"+be32(2)), h2(0, 9, 1, "\x01ab\x00")),
		down(h2(1, 4, 1, "\x88"), h2(0, 0, 1, "\x00"+be32(4)+"\x0a\x00"), h2(0, 0, 1, "\x10\x01")),
	}, want: []string{"[KV/Txn] (7 bytes) -> 9 bytes"}},
	{name: "memcached", byWrites: true, turns: []turn{up("get k\r\n"), down("END\r\n")}, want: []string{"[write] 7 bytes -> 5 bytes"}},
	{name: "server first", byWrites: true, turns: []turn{down("220 hi\r\n"), up("AUTH ", secret, "\r\n")}, want: []string{"[write] 14 bytes"}},
	{name: "like the beginning of HTTP", byWrites: true, turns: []turn{up("GET k"), down("vv"), up("!")}, want: []string{"[write] 6 bytes"}},
}
