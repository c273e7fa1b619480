package wire

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/fault"
)

// maxInboxes is how many unanswered requests are remembered: far more than a lock has in flight.
const maxInboxes = 1 << 10

// nats decodes the NATS client protocol (docs.nats.io, "Client Protocol"): lines, some of which are
// followed by a message. The reply to a published message is the first that arrives at its inbox.
//
//	PUB  subject [inbox] size            MSG  subject sid [inbox] size
//	HPUB subject [inbox] headers size    HMSG subject sid [inbox] headers size
type nats struct {
	noResponders  bool // the client understands the status 503
	subscriptions []subscription
}

type subscription struct{ subject, sid string }

// inbox is the detail of a call: the subject of its reply.
type inbox string

func (*nats) name() string { return "nats" }

func newNATS() decoder { return &nats{} }

// natsMessage is a line with the message that follows it, if any.
type natsMessage struct {
	verb    string
	args    []string // without the sizes
	headers string
	payload []byte
}

// readNATS returns the message at the beginning of b and its size, or incomplete or invalid.
func readNATS(b []byte, verbs ...string) (natsMessage, int) {
	head, _, complete := bytes.Cut(b, []byte("\n"))
	args := strings.Fields(string(head))
	if len(args) == 0 || len(head) > maxHeld {
		return natsMessage{}, invalid
	}
	m, at := natsMessage{verb: strings.ToUpper(args[0]), args: args[1:]}, len(head)+1
	switch {
	case !complete && slices.ContainsFunc(verbs, func(v string) bool { return strings.HasPrefix(v, m.verb) }):
		return m, incomplete
	case !slices.Contains(verbs, m.verb):
		return m, invalid
	case !strings.HasSuffix(m.verb, "PUB") && !strings.HasSuffix(m.verb, "MSG"):
		return m, at
	}
	var sizes [2]int // of the message, and of its headers
	for i := range 1 + strings.Count(m.verb, "H") {
		if len(m.args) < 2 {
			return m, invalid
		}
		n, err := strconv.Atoi(m.args[len(m.args)-1])
		if err != nil || n < 0 || n > maxMessage {
			return m, invalid
		}
		sizes[i], m.args = n, m.args[:len(m.args)-1]
	}
	end := at + sizes[0]
	switch {
	case sizes[1] > sizes[0]:
		return m, invalid
	case len(b) < end+len("\r\n"):
		return m, incomplete
	}
	m.headers, m.payload = string(b[at:at+sizes[1]]), b[at+sizes[1]:end]
	return m, end + len("\r\n")
}

func (m natsMessage) header(name string) string {
	_, rest, _ := strings.Cut(m.headers, "\r\n"+name+":")
	field, _, _ := strings.Cut(rest, "\r\n")
	return strings.TrimSpace(field)
}

func (d *nats) fromClient(c *Conn, b []byte) message {
	m, size := readNATS(b, "PUB", "HPUB", "SUB", "UNSUB", "CONNECT", "PING", "PONG")
	if size <= 0 {
		return message{size: size}
	}
	r := background(m.verb)
	switch {
	case m.verb == "PING":
		return message{size: size, id: c.ask(r, nil)}
	case m.verb == "CONNECT":
		d.noResponders = strings.Contains(strings.Join(m.args, ""), `"no_responders":true`)
	case m.verb == "SUB" && len(m.args) >= 2:
		d.subscriptions = append(d.subscriptions, subscription{m.args[0], m.args[len(m.args)-1]})
		r.Text += " " + value(m.args[0], maxValue)
	case m.verb == "UNSUB" && len(m.args) == 1:
		d.subscriptions = slices.DeleteFunc(d.subscriptions, func(s subscription) bool { return s.sid == m.args[0] })
	case strings.HasSuffix(m.verb, "PUB"):
		r = published(m)
		if !strings.HasPrefix(m.args[0], "$SYS.") {
			r.Class = natsClasses.of(r.Op)
		}
		if len(m.args) > 1 {
			// Some requests get no reply at their inbox, such as a consumer's pull.
			c.pending = c.pending[max(0, len(c.pending)-maxInboxes):]
			return message{size: size, id: c.ask(r, inbox(m.args[1]))}
		}
	}
	return message{size: size, id: c.tell(r)}
}

// published describes a published message, as an operation of JetStream or of its key-value store if
// it is one.
func published(m natsMessage) Request {
	subject, payload := m.args[0], ""
	if len(m.payload) > 0 {
		payload = value(string(m.payload), maxPart)
	}
	_, api, isAPI := strings.Cut(subject, ".API.")
	isAPI = isAPI && strings.HasPrefix(subject, "$JS.")
	isGet := isAPI && (strings.HasPrefix(api, "DIRECT.GET.") || strings.HasPrefix(api, "STREAM.MSG.GET."))
	var get struct {
		Subject string `json:"last_by_subj"`
	}
	if isGet && json.Unmarshal(m.payload, &get) == nil && get.Subject != "" {
		subject = get.Subject
	}
	_, key, isKV := strings.Cut(subject, "$KV.")
	_, key, _ = strings.Cut(key, ".") // after the bucket
	key = value(key, maxValue)
	switch {
	case isKV && isGet:
		return Request{Op: "KV.Get", Text: "KV.Get " + key}
	case isKV && (!isAPI || strings.HasPrefix(api, "$KV.")):
		op, revision := "KV.Update", m.header("Nats-Expected-Last-Subject-Sequence")
		switch operation := m.header("KV-Operation"); {
		case operation == "DEL":
			op = "KV.Delete"
		case operation == "PURGE":
			op = "KV.Purge"
		case revision == "":
			op = "KV.Put"
		case revision == "0":
			op, revision = "KV.Create", ""
		}
		r := Request{Op: op, Text: words(op, key, labeled("if revision ", revision), payload)}
		if op == "KV.Delete" || op == "KV.Purge" {
			r.Deletes = &Deletion{Keys: []string{key}}
		}
		return r
	case isAPI:
		// The name of the operation is followed by those of a stream and a consumer.
		tokens := strings.Split(api, ".")
		n := min(2, len(tokens))
		if n < len(tokens) && slices.Contains([]string{"MSG", "DURABLE", "LEADER", "PEER"}, tokens[1]) {
			n++
		}
		op, names := "JS."+strings.Join(tokens[:n], "."), strings.Join(tokens[n:], ".")
		if isKV {
			names = key
		}
		return Request{Op: op, Text: words(op, tidy(names, maxValue))}
	case strings.HasPrefix(subject, ackPrefix):
		// The payload says which kind of acknowledgment this is, and is empty for the usual one.
		verb, _, _ := strings.Cut(strings.TrimLeft(string(m.payload), "+-"), " ")
		op := "JS.ACK"
		if slices.Contains([]string{"NAK", "WPI", "NXT", "TERM"}, verb) {
			op = "JS." + verb
		}
		return Request{Op: op, Text: words(op, storedMessage(subject))}
	case strings.HasPrefix(subject, "$JS.FC."):
		return background("JS.FC") // flow control
	case strings.HasPrefix(subject, "$SYS."):
		payload = "" // may be an account's claims
	}
	return Request{Op: "PUB", Text: words("PUB", value(subject, maxValue), payload)}
}

func (*nats) fromServer(c *Conn, b []byte) message {
	m, size := readNATS(b, "MSG", "HMSG", "INFO", "PING", "PONG", "+OK", "-ERR")
	if size <= 0 {
		return message{size: size}
	}
	i := slices.IndexFunc(c.pending, func(p call) bool {
		return m.verb == "PONG" && p.op == "PING" || strings.HasSuffix(m.verb, "MSG") && p.detail == inbox(m.args[0])
	})
	switch {
	case i >= 0 && m.verb == "PONG":
		return message{size: size, id: c.answer(i, m.verb)}
	case i >= 0:
		return message{size: size, id: c.answer(i, natsReply(c.pending[i].op, m))}
	case isDelivery(m):
		// A consumer's message comes under its own subject, even if the client has pulled it. So it answers
		// no request, and gets an entry of its own, at which a fault can fire as at any reply.
		id := c.tell(Request{Op: "JS.MSG", Class: fault.Waits, Text: words("JS.MSG", storedMessage(m.args[2])), Pushed: true})
		c.log.Delivered(id)
		c.log.Replied(id, line(words(value(m.args[0], maxValue), value(string(m.payload), maxPart))))
		return message{size: size, id: id}
	}
	return message{size: size}
}

// ackPrefix begins the subject to which a client acknowledges a message of a JetStream consumer.
const ackPrefix = "$JS.ACK."

// isDelivery reports whether m is a message of a JetStream consumer. The updates that a watch of the
// key-value store gets do not count, because they hand nothing to the client.
func isDelivery(m natsMessage) bool {
	return strings.HasSuffix(m.verb, "MSG") && len(m.args) == 3 &&
		strings.HasPrefix(m.args[2], ackPrefix) && !strings.HasPrefix(m.args[0], "$KV.")
}

// storedMessage returns the stream and the position of the message that has the given subject for its
// acknowledgment, as in "JOBS #7". The subject has one of two forms:
//
//	$JS.ACK.stream.consumer.deliveries.position.sequence.time.pending
//	$JS.ACK.domain.account.stream.consumer.deliveries.position.sequence.time.pending[.more]
func storedMessage(subject string) string {
	const short = 7 // the tokens of the first form after the prefix
	tokens := strings.Split(strings.TrimPrefix(subject, ackPrefix), ".")
	if len(tokens) >= short+2 {
		tokens = tokens[2:]
	}
	if len(tokens) < short {
		return value(subject, maxValue)
	}
	return value(tokens[0], maxValue) + " #" + value(tokens[3], maxValue)
}

// natsReply describes the reply to an operation.
func natsReply(op string, m natsMessage) string {
	status, _, _ := strings.Cut(strings.TrimPrefix(m.headers, "NATS/1.0"), "\r\n")
	status = words(status)
	if status != "" {
		return "status " + status
	}
	if revision := m.header("Nats-Sequence"); revision != "" {
		return natsEntry(revision, m)
	}
	if op == "PUB" {
		return value(string(m.payload), maxPart)
	}
	var reply struct {
		Seq   uint64
		Error *struct {
			Code        int `json:"err_code"`
			Description string
		}
		Message *struct {
			Seq        uint64
			Hdrs, Data []byte
		}
	}
	switch err := json.Unmarshal(m.payload, &reply); {
	case err != nil:
		return size(len(m.payload))
	case reply.Error != nil:
		return fmt.Sprintf("error %d %s", reply.Error.Code, tidy(reply.Error.Description, maxPart))
	case reply.Message != nil:
		stored := reply.Message
		return natsEntry(strconv.FormatUint(stored.Seq, 10), natsMessage{headers: string(stored.Hdrs), payload: stored.Data})
	case reply.Seq != 0:
		return fmt.Sprintf("revision %d", reply.Seq)
	}
	return "OK"
}

// natsEntry describes a stored message.
func natsEntry(revision string, m natsMessage) string {
	return "revision " + revision + ": " + cmp.Or(m.header("KV-Operation"), value(string(m.payload), maxPart))
}

// reject answers as the server does while a stream has no leader.
func (d *nats) reject(c *Conn, i int, _ bool) (reply []byte, text string) {
	const status = "NATS/1.0 503\r\n\r\n"
	to, ok := c.pending[i].detail.(inbox)
	at := slices.IndexFunc(d.subscriptions, func(s subscription) bool { return s.matches(string(to)) })
	if !ok || !d.noResponders || at < 0 {
		return nil, ""
	}
	reply = fmt.Appendf(nil, "HMSG %s %s %d %[3]d\r\n%s\r\n", to, d.subscriptions[at].sid, len(status), status)
	return reply, "status 503 no responders"
}

func (s subscription) matches(subject string) bool {
	want, got := strings.Split(s.subject, "."), strings.Split(subject, ".")
	if last := len(want) - 1; want[last] == ">" && len(got) > last {
		want, got = want[:last], got[:last]
	}
	return slices.EqualFunc(want, got, func(w, g string) bool { return w == "*" || w == g })
}
