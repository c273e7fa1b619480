package wire

import (
	"bytes"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// maxDepth bounds the recursion on nested values.
	maxDepth = 32
	// maxItems is how many elements of an aggregate are kept. More would not fit in a line.
	maxItems = 48
	// scriptDigits is how much of its hash names a script.
	scriptDigits = 4
)

// resp decodes RESP2 and RESP3, the protocol of Redis (redis.io, "Redis serialization protocol
// specification"). Each command is a request, and replies come in the same order.
type resp struct {
	multi      bool // between MULTI and EXEC
	private    bool // the reply to the next EXEC includes one that is not shown
	subscribed bool // in RESP2, arrays may be published messages
	confirming int  // further confirmations of the last answered (un)subscription
	up, down   respScan
}

func (*resp) name() string { return "resp" }

func newRESP() decoder { return &resp{} }

// respValue is a value of any type. kind is its first byte, or '_' for every null.
type respValue struct {
	kind  byte
	text  string
	items []respValue
}

// respHead is the beginning of a value. That of a scalar is all of it.
type respHead struct {
	kind  byte
	text  []byte
	items int // how many values follow as its parts
}

// readRESPHead returns the head at the beginning of b and its size, or incomplete or invalid.
func readRESPHead(b []byte) (h respHead, size int) {
	if len(b) == 0 {
		return h, incomplete
	}
	h.kind, size = b[0], bytes.IndexByte(b, '\n')+1
	switch {
	case strings.IndexByte("+-:_#,($!=*~>%|", h.kind) < 0, size == 0 && len(b) > maxHeld:
		return h, invalid
	case size == 0:
		return h, incomplete
	}
	first := bytes.TrimSuffix(b[1:size-1], []byte("\r"))
	if strings.IndexByte("+-:_#,(", h.kind) >= 0 {
		h.text = first
		return h, size
	}
	n, err := strconv.Atoi(string(first))
	switch {
	case err != nil || n < -1 || n >= maxMessage:
		return h, invalid
	case n == -1:
		h.kind = '_'
	case h.kind == '$' || h.kind == '!' || h.kind == '=':
		end := size + n + len("\r\n")
		if len(b) < end {
			return h, incomplete
		}
		if string(b[size+n:end]) != "\r\n" {
			return h, invalid
		}
		h.text, size = b[size:size+n], end
	case h.kind == '%':
		h.items = 2 * n
	case h.kind == '|': // attributes, followed by the value that they describe
		h.items = 2*n + 1
	default:
		h.items = n
	}
	return h, size
}

// respScan remembers how much of a value has arrived, so that a long one is not parsed again at each read.
type respScan struct{ size, missing int }

// read returns the value at the beginning of b and its size, or incomplete or invalid.
func (s *respScan) read(b []byte) (respValue, int) {
	for s.missing = max(1, s.missing); s.missing > 0; {
		h, size := readRESPHead(b[s.size:])
		if size <= 0 {
			return respValue{}, size
		}
		s.size, s.missing = s.size+size, s.missing-1+h.items
	}
	*s = respScan{}
	return readRESP(b, 0)
}

// readRESP returns the value at the beginning of b, which must have all of it, and its size or invalid.
func readRESP(b []byte, depth int) (respValue, int) {
	h, at := readRESPHead(b)
	v := respValue{kind: h.kind, text: string(h.text)}
	if depth > maxDepth {
		return v, invalid
	}
	var item respValue
	for range h.items {
		var size int
		item, size = readRESP(b[at:], depth+1)
		if size <= 0 {
			return v, size
		}
		at += size
		if len(v.items) < maxItems {
			v.items = append(v.items, item)
		}
	}
	if v.kind == '|' {
		return item, at
	}
	return v, at
}

func (v respValue) String() string {
	switch v.kind {
	case '_':
		return "nil"
	case '-', '!':
		return "error " + tidy(v.text, maxPart)
	case '+', ':', ',', '(':
		return tidy(v.text, maxPart)
	case '#':
		return strconv.FormatBool(v.text == "t")
	case '$', '=':
		return value(v.text, maxPart)
	}
	items := make([]string, len(v.items))
	for i, item := range v.items {
		items[i] = item.String()
	}
	return cut("["+strings.Join(items, " ")+"]", maxLine)
}

// readCommand returns the words of the command at the beginning of b, and its size.
func (d *resp) readCommand(b []byte) (args []string, size int) {
	if b[0] != '*' {
		inline, _, complete := bytes.Cut(b, []byte("\n"))
		switch {
		case len(inline) > maxHeld, bytes.ContainsFunc(inline, func(r rune) bool { return r < ' ' && r != '\r' && r != '\t' }):
			return nil, invalid
		case !complete:
			return nil, incomplete
		}
		return strings.Fields(string(inline)), len(inline) + 1
	}
	v, size := d.up.read(b)
	for _, item := range v.items {
		args = append(args, item.text)
	}
	return args, size
}

func (d *resp) fromClient(c *Conn, b []byte) message {
	args, size := d.readCommand(b)
	if size <= 0 || len(args) == 0 {
		return message{size: size}
	}
	r := command(args)
	if r.Op == "CLIENT REPLY" { // from here on, commands may have no reply
		c.giveUp(opaque{}, "has switched replies off with CLIENT REPLY")
		return message{size: invalid}
	}
	if !d.multi || r.Op == "EXEC" { // until then, the server only queues the commands
		r.Class = redisClass(r)
	}
	id := c.ask(r, len(args)-1)
	if d.multi || r.Op == "MULTI" || strings.HasSuffix(r.Op, "SUBSCRIBE") {
		c.commit(id)
	}
	switch r.Op {
	case "MULTI":
		d.multi = true
	case "EXEC", "DISCARD", "RESET":
		d.multi = false
	}
	return message{size: size, id: id}
}

// command describes a command.
func command(args []string) Request {
	op, args := strings.ToUpper(args[0]), args[1:]
	if slices.Contains([]string{"CLIENT", "SCRIPT", "FUNCTION", "CONFIG", "ACL", "CLUSTER", "SENTINEL"}, op) && len(args) > 0 {
		op, args = op+" "+strings.ToUpper(args[0]), args[1:]
	}
	switch name, _, _ := strings.Cut(op, " "); name {
	case "AUTH", "HELLO", "SELECT", "CLIENT", "PING", "ECHO", "QUIT", "INFO", "COMMAND", "READONLY", "CLUSTER", "SENTINEL":
		return background(op)
	case "CONFIG", "ACL", "MIGRATE", "FUNCTION": // their arguments may be passwords
		return Request{Op: op, Text: op}
	}
	var script luaScript
	if len(args) > 0 {
		switch op {
		case "EVAL", "EVAL_RO", "SCRIPT LOAD":
			var hash string
			hash, script = scripts.learn(args[0])
			op, args = op+" "+hash[:scriptDigits], args[min(2, len(args)):]
		case "EVALSHA", "EVALSHA_RO":
			hash := strings.ToLower(args[0])
			script = scripts.recall(hash)
			op, args = op+" "+hash[:min(scriptDigits, len(hash))], args[min(2, len(args)):]
		case "FCALL", "FCALL_RO":
			op, args = op+" "+args[0], args[min(2, len(args)):]
		}
	}
	text := []string{words(op, script.summary)}
	for _, arg := range args[:min(maxItems, len(args))] {
		text = append(text, value(arg, maxValue))
	}
	// Most clients load a script only when the server lacks it.
	isSetup := strings.HasPrefix(op, "SCRIPT LOAD") || op == "SCRIPT EXISTS"
	r := Request{Op: op, Text: strings.Join(text, " "), Background: isSetup, Lease: expiry(op, args)}
	describeEffect(&r, script, text[1:])
	if !isSetup {
		r.Gloss, r.script = script.store.request(args), script.store
	}
	return r
}

// queued is the reply to a command in a transaction.
const queued = "QUEUED"

var (
	// conditionalCommands did nothing if their reply is a respRefusal. To others, such as HSET, 0 is an ordinary reply.
	conditionalCommands = []string{
		"SETNX", "HSETNX", "MSETNX", "RENAMENX", "LPUSHX", "RPUSHX", "COPY", "SMOVE", "EXEC", "DEL", "UNLINK", "GETDEL", "DELEX", "DELIFEQ",
	}
	respRefusal = regexp.MustCompile(`^(0|nil|false|-\d+)$`)
	nilReply    = regexp.MustCompile(`^nil$`)
)

// describeEffect sets what a command deletes, and how it is refused. args are its arguments as they are shown.
func describeEffect(r *Request, script luaScript, args []string) {
	switch {
	case strings.HasPrefix(r.Op, "EVAL") || strings.HasPrefix(r.Op, "FCALL"):
		if !script.unconditional {
			r.refusal, r.ambiguous = respRefusal, true
		}
		if 0 < script.deletes && script.deletes <= len(args) {
			r.Deletes = &Deletion{Keys: []string{args[script.deletes-1]}}
		}
	case r.Op == "SET" && len(args) > 2:
		// With the option GET, the reply is the old value.
		if !slices.ContainsFunc(args[2:], func(option string) bool { return strings.EqualFold(option, "GET") }) {
			r.refusal = nilReply
		}
	case slices.Contains(conditionalCommands, r.Op):
		r.refusal = respRefusal
	}
	switch {
	case len(args) == 0:
	case r.Op == "DEL" || r.Op == "UNLINK":
		r.Deletes = &Deletion{Keys: args}
	case r.Op == "GETDEL" || r.Op == "DELEX" || r.Op == "DELIFEQ":
		r.Deletes = &Deletion{Keys: args[:1]}
	}
}

// expiryUnits has the unit of the time in the commands, and in the options of SET, that make a key expire.
var expiryUnits = map[string]time.Duration{
	"EXPIRE": time.Second, "PEXPIRE": time.Millisecond, "SETEX": time.Second, "PSETEX": time.Millisecond,
	"EX": time.Second, "PX": time.Millisecond,
}

// expiry returns the time to live that a command gives its key, or 0.
func expiry(op string, args []string) time.Duration {
	for i := 1; i < len(args); i++ {
		unit := expiryUnits[op]
		if op == "SET" && i > 2 {
			unit = expiryUnits[strings.ToUpper(args[i-1])]
		}
		if unit > 0 {
			n, _ := strconv.ParseInt(args[i], 10, 32) // the server will say what is wrong with it
			return time.Duration(max(0, n)) * unit
		}
	}
	return 0
}

// privateReplies are the commands whose replies describe the server and its users, or repeat a password.
var privateReplies = []string{"AUTH", "HELLO", "CLIENT", "ECHO", "INFO", "COMMAND", "CONFIG", "ACL", "SENTINEL", "MIGRATE", "FUNCTION"}

func (d *resp) fromServer(c *Conn, b []byte) message {
	v, size := d.down.read(b)
	if size <= 0 || d.unsolicited(c, v) || len(c.pending) == 0 {
		return message{size: size}
	}
	text := v.String()
	d.followMulti(c, v)
	switch name, _, _ := strings.Cut(c.pending[0].op, " "); {
	case slices.Contains(privateReplies, name), name == "EXEC" && d.private:
		d.private = name != "EXEC" && (d.private || text == queued)
		text = "OK"
		if v.kind == '-' || v.kind == '!' {
			code, _, _ := strings.Cut(v.text, " ") // the rest may repeat the arguments
			text = "error " + code
		}
	case name == "RESET":
		d.subscribed = false
	}
	id := c.answer(0, text)
	if id > 0 {
		c.glossReply(id, c.log.Get(id).script.reply(v))
	}
	return message{size: size, id: id}
}

// followMulti notes what v, the reply to the oldest command, means for a transaction.
func (d *resp) followMulti(c *Conn, v respValue) {
	switch op := c.pending[0].op; {
	case op == "EXEC" || op == "DISCARD" || op == "RESET":
		for i, id := range c.transaction.writes[:min(len(v.items), len(c.transaction.writes))] {
			result := "OK"
			if !d.private {
				result = v.items[i].String()
			}
			c.log.update(id, func(r *Request) { r.result = result })
		}
		c.transaction.doomed = v.kind != '*'
		c.transaction.end(c.log, 0)
	case v.kind == '+' && v.text == queued:
		c.transaction.enlist(c.log, c.pending[0].id)
	}
}

// unsolicited reports whether v is not the reply to the oldest command. A subscription is confirmed
// once for each channel, and the first confirmation is its reply.
func (d *resp) unsolicited(c *Conn, v respValue) bool {
	if len(v.items) < 3 {
		return v.kind == '>'
	}
	kind := strings.ToUpper(v.items[0].text)
	awaited := len(c.pending) > 0 && c.pending[0].op == kind
	if !strings.HasSuffix(kind, "SUBSCRIBE") || !awaited && !d.subscribed && v.kind != '>' {
		return v.kind == '>' || d.subscribed && strings.HasSuffix(kind, "MESSAGE")
	}
	d.subscribed = v.kind == '*' && v.items[2].text != "0"
	if d.confirming > 0 || !awaited {
		d.confirming = max(0, d.confirming-1)
		return true
	}
	channels, _ := c.pending[0].detail.(int)
	d.confirming = max(0, channels-1)
	return false
}

// Redis serves some commands even while a script is busy, or while it loads its data. COMMAND INFO gives them the
// flags allow_busy and loading.
var (
	respWhileBusy    = strings.Fields("AUTH HELLO QUIT RESET MULTI DISCARD WATCH UNWATCH")
	respWhileLoading = append(strings.Fields(`EXEC TIME ROLE CONFIG ACL INFO COMMAND CLIENT SELECT ECHO READONLY READWRITE LASTSAVE
		PUBLISH SPUBLISH PUBSUB SUBSCRIBE PSUBSCRIBE SSUBSCRIBE UNSUBSCRIBE PUNSUBSCRIBE SUNSUBSCRIBE`), respWhileBusy...)
)

func (*resp) conflicts(op string, _ any) bool {
	name, _, _ := strings.Cut(op, " ")
	return !slices.Contains(respWhileLoading, name)
}

func (*resp) reject(c *Conn, i int, conflict bool) (reply []byte, text string) {
	const busy = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	if i > 0 || slices.Contains(respWhileBusy, c.pending[i].op) {
		return nil, ""
	}
	if conflict { // Redis has no contention, and this is its other error that clients retry
		return []byte("-LOADING Redis is loading the dataset in memory\r\n"), "error LOADING"
	}
	return []byte("-" + busy + "\r\n"), "error BUSY"
}
