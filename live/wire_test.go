package live

import (
	"bytes"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// grammars returns a constructor for each grammar that a proxy uses.
func grammars() map[string]func() grammar {
	return map[string]func() grammar{
		"nats":          func() grammar { return natsWire{} },
		"http requests": func() grammar { return &http1{} },
		"http replies":  func() grammar { return &http1{method: func() string { return http.MethodGet }} },
		"http to HEAD":  func() grammar { return &http1{method: func() string { return http.MethodHead }} },
	}
}

// messagesOf splits a stream that arrives in chunks of the given size.
func messagesOf(t testing.TB, g grammar, stream []byte, size int) (messages []string, opaque string) {
	t.Helper()
	s := splitter{grammar: g}
	var all []byte
	within := false
	for part := range slices.Chunk(stream, size) {
		for _, p := range s.split(bytes.Clone(part)) {
			all = append(all, p.bytes...)
			if p.opaque {
				opaque += string(p.bytes)
				continue
			}
			if p.first == within {
				t.Fatalf("%q begins: %v, within a message: %v", p.bytes, p.first, within)
			}
			if p.first {
				messages = append(messages, "")
			}
			messages[len(messages)-1] += string(p.bytes)
			within = !p.last
		}
	}
	all = append(all, s.rest()...)
	if !bytes.Equal(all, stream) {
		t.Fatalf("%q went in, and %q came out", stream, all)
	}
	return messages, opaque
}

var streams = []struct {
	grammar  string
	messages []string
	opaque   string
}{
	{"nats", []string{
		"INFO {\"max_payload\":1048576}\r\n", "PING\r\n", "MSG _INBOX.a.1 1 10\r\nHello\r\nMSG\r\n",
		"HMSG a.b 1 c 12 17\r\nNATS/1.0\r\n\r\nHello\r\n", "+OK\r\n", "-ERR 'Stale Connection'\r\n",
	}, ""},
	{"nats", []string{"CONNECT {}\r\n", "SUB a.* 1\r\n", "PUB a 0\r\n\r\n", "pub a b 3\r\n\r\n\r\r\n", "HPUB a b 12 13\r\nNATS/1.0\r\n\r\nx\r\n", "UNSUB 1 2\r\n"}, ""},
	{"nats", []string{"INFO {}\r\n"}, "\x16\x03\x01\r\nPUB a 1\r\nx\r\n"}, // encrypted from here on
	{"http requests", []string{
		"GET / HTTP/1.1\r\nHost: a\r\n\r\n", "POST /x HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n\r\n\r\nx",
		"PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3;x=y\r\nabc\r\n0\r\nA: b\r\n\r\n", "HEAD / HTTP/1.1\r\nHost: a\r\n\r\n",
	}, ""},
	{"http requests", nil, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"},
	{"http replies", []string{
		"HTTP/1.1 100 Continue\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok", "HTTP/1.1 204 No Content\r\n\r\n",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nA\r\n0123456789\r\n0\r\n\r\n", "HTTP/1.1 200 OK\r\n\r\nto the end\r\n\r\n",
	}, ""},
	{"http replies", []string{"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"}, "HTTP/1.1 101 Switching Protocols\r\n\r\n\x01\r\n\r\n"},
	{"http to HEAD", []string{"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n", "HTTP/1.1 200 OK\r\n\r\n"}, ""},
}

func TestSplit(t *testing.T) {
	for _, c := range streams {
		stream := []byte(strings.Join(c.messages, "") + c.opaque)
		for _, size := range []int{1, 2, 7, len(stream)} {
			messages, opaque := messagesOf(t, grammars()[c.grammar](), stream, size)
			if !slices.Equal(messages, c.messages) || opaque != c.opaque {
				t.Errorf("%s in parts of %d:\n%q and %q\nwant\n%q and %q", c.grammar, size, messages, opaque, c.messages, c.opaque)
			}
		}
	}
}

// The output equals the input, and message boundaries do not depend on chunking.
func FuzzSplit(f *testing.F) {
	for _, c := range streams {
		f.Add([]byte(strings.Join(c.messages, "")+c.opaque), uint8(3))
	}
	f.Fuzz(func(t *testing.T, stream []byte, size uint8) {
		for name, g := range grammars() {
			whole, rest := messagesOf(t, g(), stream, max(1, len(stream)))
			parts, restOfParts := messagesOf(t, g(), stream, int(size)+1)
			if !slices.Equal(whole, parts) || rest != restOfParts {
				t.Errorf("%s: %q and %q at once, %q and %q in parts of %d", name, whole, rest, parts, restOfParts, int(size)+1)
			}
		}
	})
}
