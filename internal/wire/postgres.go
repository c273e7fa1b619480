package wire

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The codes that take the place of the version in the first message.
const (
	pgCancelRequest = 80877102
	pgSSLRequest    = 80877103
	pgGSSENCRequest = 80877104
)

const (
	pgHeader = 5 // a type and a length
	// The authentication messages after which the server goes on without waiting for the client.
	pgAuthenticationOK = 0
	pgSASLFinal        = 12
	// The statuses in ReadyForQuery.
	pgIdle, pgInTransaction, pgFailed = 'I', 'T', 'E'
)

// postgres decodes version 3 of PostgreSQL's frontend/backend protocol. A request is a simple query, a function
// call, or the messages of an extended query up to Sync. Its reply ends with ReadyForQuery. An Execute that is
// followed by Flush runs without Sync, so it is a request too. The data of COPY passes between a request and its reply.
type postgres struct {
	started    bool // the client has sent StartupMessage
	status     byte // of the transaction, as the server last reported it
	isolation  pgIsolation
	statements map[string]statement // the prepared ones, by name
	portals    map[string]statement

	// The request so far, which may have several frames.
	executed []statement // the first few
	commands []sqlCommand
	executes int
	prepared string
	flushed  bool

	// The reply so far, likewise.
	row       string
	results   []string
	completed int // the number of commands that have succeeded
	failed    bool
	copied    bool // the client was asked for the data of a COPY
}

// pgQuery is the detail of a call after the login.
type pgQuery struct {
	commands []sqlCommand
	conflict pgFailure
	// end is the type of the request's last message. If that is Flush, awaited is how many results are still to come.
	end     byte
	awaited int
}

func (*postgres) name() string { return "postgres" }

func newPostgres() decoder {
	return &postgres{statements: map[string]statement{}, portals: map[string]statement{}}
}

// values reads a list of parameters or columns.
func (b *reader) values() []string {
	var values []string
	for range min(b.int(2), maxItems) {
		if n := b.int(4); n < 0 {
			values = append(values, "NULL")
		} else {
			values = append(values, pgValue(b.bytes(int(n))))
		}
	}
	return values
}

// pgValue shows a value whose type is unknown. Binary data that can be a boolean or an integer is shown
// as a number; a floating-point number would be a huge one, and is not.
func pgValue(b reader) string {
	const plausible = 1 << 53
	s := string(b)
	if n := len(b); !isText(s) && (n == 1 || n == 2 || n == 4 || n == 8) {
		if v := b.int(n); -plausible < v && v < plausible {
			return strconv.FormatInt(v, 10)
		}
	}
	return value(s, maxValue)
}

// pgScan returns the size of the messages at the beginning of b, up to the first for which last is true.
// types lists the valid message types.
func pgScan(b []byte, types string, last func(kind byte, body reader, end int) bool) int {
	for at := 0; at < len(b); {
		if strings.IndexByte(types, b[at]) < 0 {
			return invalid
		}
		if len(b) < at+pgHeader {
			break
		}
		n := binary.BigEndian.Uint32(b[at+1:])
		if n < pgHeader-1 || n > maxMessage {
			return invalid
		}
		end := at + 1 + int(n)
		if len(b) < end {
			break
		}
		if last(b[at], b[at+pgHeader:end], end) {
			return end
		}
		at = end
	}
	return incomplete
}

// The message types.
const (
	pgClientTypes = "BCDEFHPQSXcdfp"
	pgServerTypes = "123ACDEGHIKNRSTVWZcdnstv"
	pgCopyTypes   = "cdf"
)

func (d *postgres) fromClient(c *Conn, b []byte) message {
	if !d.started {
		return d.startup(c, b)
	}
	// After Flush the client may wait for the server, unless it has sent more.
	var last byte
	m := message{size: pgScan(b, pgClientTypes, func(kind byte, _ reader, end int) bool {
		last = kind
		flushes := kind == 'H' && (end == len(b) || b[end] != 'S')
		splitsBatch := kind == 'E' && end > maxHeld && end < len(b) && b[end] != 'S' && b[end] != 'H'
		return strings.IndexByte("FQSXp"+pgCopyTypes, kind) >= 0 || flushes || splitsBatch
	})}
	if m.size <= 0 {
		return m
	}
	pgScan(b[:m.size], pgClientTypes, func(kind byte, body reader, _ int) bool {
		d.readRequest(kind, body)
		return false
	})
	switch last {
	case 'X':
		m.id = c.tell(goodbye("Terminate"))
	case 'p':
		m.id = c.ask(background("Authenticate"), nil)
		c.commit(m.id)
	case 'E': // a part of a long batch
		d.flushed = true
	case 'H':
		d.flushed = true
		if d.executes > 0 {
			m.id = d.ask(c, last)
		}
	case 'F', 'Q', 'S':
		m.id = d.ask(c, last)
		d.flushed = false
	}
	return m
}

// ask logs the statements since the last request, which a message of the type end has ended.
func (d *postgres) ask(c *Conn, end byte) ID {
	query := &pgQuery{commands: d.commands, end: end}
	if end == 'H' {
		query.awaited = d.executes
		if len(c.pending) == 0 { // the server may have answered the first part of a long batch
			query.awaited = max(1, d.executes-d.completed)
		}
	}
	main, chosen := mainCommand(d.commands), false
	for _, s := range d.commands {
		if s == main && !chosen && d.status != pgFailed {
			query.conflict, chosen = d.isolation.conflict(s, d.status == pgInTransaction), true
		}
		d.isolation.follow(s)
	}
	id := c.ask(d.request(end), query)
	if d.flushed {
		c.commit(id)
	}
	d.executed, d.commands, d.executes, d.prepared = nil, nil, 0, ""
	return id
}

// startup decodes the first messages, which have no type.
func (d *postgres) startup(c *Conn, b []byte) message {
	const header = 8 // a length and a version
	if b[0] != 0 {
		return message{size: invalid}
	}
	body := reader(b)
	size, code := int(body.int(4)), body.int(4)
	switch {
	case len(b) < header || len(b) < size:
		return message{}
	case size < header:
		return message{size: invalid}
	case code == pgCancelRequest:
		return message{size: size, id: c.tell(Request{Op: "CancelRequest", Text: "CancelRequest"})}
	case code == pgSSLRequest:
		return message{size: size, id: c.ask(background("SSLRequest"), nil)}
	case code == pgGSSENCRequest:
		return message{size: size, id: c.ask(background("GSSENCRequest"), nil)}
	}
	d.started = true
	if choice := pgLevel.FindSubmatch(bytes.ToUpper(b[:size])); choice != nil {
		d.isolation.login = string(choice[2])
	}
	return message{size: size, id: c.ask(background("Startup"), nil)}
}

func (d *postgres) readRequest(kind byte, body reader) {
	switch kind {
	case 'Q':
		d.execute(pgStatement(body.string()))
	case 'P':
		name := body.string()
		d.statements[name] = pgStatement(body.string())
		d.prepared = d.statements[name].sql
	case 'B':
		portal, name := body.string(), body.string()
		body.bytes(2 * int(body.int(2))) // formats
		parameters := body.values()
		for i, p := range parameters {
			parameters[i] = fmt.Sprintf("$%d=%s", i+1, p)
		}
		// A statement that PREPARE has defined is known by name only.
		s, ok := d.statements[name]
		if !ok {
			s = pgStatement("EXECUTE " + name)
		}
		if !mentionsCredential(s.sql) {
			s.parameters = strings.Join(parameters, " ")
		}
		d.portals[portal] = s
	case 'E':
		d.execute(d.portals[body.string()])
	case 'C':
		if what := body.int(1); what == 'S' {
			delete(d.statements, body.string())
		} else {
			delete(d.portals, body.string())
		}
	}
}

func pgStatement(sql string) statement {
	sql = abridge(sql)
	return statement{sql: sql, commands: splitSQL(sql, false)}
}

func (d *postgres) execute(s statement) {
	d.executes++
	d.commands = append(d.commands, s.commands...)
	if len(d.executed) < maxItems {
		d.executed = append(d.executed, s)
	}
}

// request describes the statements since the last request, which a message of the type end has ended.
func (d *postgres) request(end byte) Request {
	switch {
	case end == 'F':
		return Request{Op: "FunctionCall", Text: "FunctionCall"}
	case len(d.executed) > 0:
		return sqlRequest(d.executed)
	case d.prepared != "": // drivers prepare a statement once for each connection
		return Request{Op: "Parse", Text: "Parse " + tidy(plainSQL(d.prepared), maxPart), Background: true}
	}
	return background("Sync")
}

// pgOldest returns the detail of a call that awaits its reply, counted from the oldest. It is zero if there is none.
func pgOldest(c *Conn, i int) *pgQuery {
	if i < len(c.pending) {
		if query, ok := c.pending[i].detail.(*pgQuery); ok {
			return query
		}
	}
	return new(pgQuery)
}

func (d *postgres) fromServer(c *Conn, b []byte) message {
	if !d.started {
		return d.encryption(c, b)
	}
	for b[0] == 'Z' && pgOldest(c, 0).awaited > 0 { // after an error, the server skips everything up to Sync
		c.pending = c.pending[1:]
	}
	// A notification, a notice, and what belongs to no request pass one by one.
	alone, query := len(c.pending) == 0 || b[0] == 'A' || b[0] == 'N', pgOldest(c, 0)
	var awaited int
	var answers bool
	scan := func(read func(kind byte, body reader)) int {
		awaited = query.awaited
		return pgScan(b, pgServerTypes, func(kind byte, body reader, end int) bool {
			read(kind, body)
			switch answers = false; kind {
			case 'C', 'I', 's':
				awaited--
				answers = awaited == 0
			case 'R':
				code := body.int(4)
				answers = code != pgAuthenticationOK && code != pgSASLFinal
			case 'E':
				answers = awaited > 0 || pgFields(body)['V'] != "ERROR" // a fatal error ends the connection
			case 'Z':
				answers = true
			}
			awaitsClient := kind == 'G' || kind == 'W' || kind == 'd' && d.copied // the last is replication
			return alone || answers || awaitsClient || end > maxHeld
		})
	}
	m := message{size: scan(func(byte, reader) {})}
	if m.size <= 0 {
		return m
	}
	scan(d.readReply)
	switch {
	case alone:
	case answers:
		m.id = d.answer(c, query)
	default:
		query.awaited, m.continues = max(0, awaited), c.pending[0].id
	}
	return m
}

// answer logs the reply so far as that to the oldest request, whose detail is query.
func (d *postgres) answer(c *Conn, query *pgQuery) ID {
	// Up to Sync, statements are in a transaction even without BEGIN.
	reply := sqlReply{executed: query.commands, dooms: d.failed, open: d.status != pgIdle || query.end == 'H'}
	if d.failed {
		n := min(d.completed, len(query.commands))
		reply.executed, reply.failed = query.commands[:n], query.commands[n:]
	}
	if mainCommand(query.commands).is("COMMIT", "END") && slices.Index(d.results, "ROLLBACK") == 0 {
		c.transaction.doomed = true
	}
	c.followSQL(reply)
	id := c.answer(0, cmp.Or(strings.Join(d.results, "; "), "OK"))
	if d.copied && query.end == 'S' && pgOldest(c, 0).end == 'S' {
		// The server ignores a Sync while it waits for data, so the client has sent another one.
		c.answer(0, "OK")
	}
	d.row, d.results, d.completed, d.failed, d.copied = "", nil, 0, false, false
	if d.status == pgIdle && len(c.pending) == 0 && query.end != 'H' {
		d.isolation.transaction, d.isolation.usedTables = "", false
	}
	return id
}

// encryption decodes the byte that answers a request for encryption.
func (*postgres) encryption(c *Conn, b []byte) message {
	switch {
	case len(c.pending) == 0:
	case b[0] == 'N':
		return message{size: 1, id: c.answer(0, "no")}
	case b[0] == 'S':
		id := c.answer(0, "yes")
		c.giveUp(newTLS(), encrypted)
		return message{size: 1, id: id}
	}
	return message{size: invalid}
}

func (d *postgres) readReply(kind byte, body reader) {
	var result string
	switch kind {
	case 'D':
		if d.row == "" {
			d.row = "(" + strings.Join(body.values(), ", ") + ")"
		}
	case 'C', 's':
		result, d.row = words(body.string(), d.row), ""
		d.completed++
	case 'G', 'W':
		d.copied = true
	case 'E':
		d.failed = true
		fields := pgFields(body)
		result = "error " + fields['C']
		if fields['V'] == "ERROR" { // a failed login names the user
			result += " " + tidy(fields['M'], maxPart)
		}
	case 'Z':
		d.status = byte(body.int(1))
	}
	if result != "" && len(d.results) < maxItems {
		d.results = append(d.results, result)
	}
}

// pgFields returns the fields of an ErrorResponse. 'V' is the severity in English, if the server is a
// pooler or an old one that only sends 'S'.
func pgFields(body reader) map[byte]string {
	fields := map[byte]string{}
	for field := body.string(); field != ""; field = body.string() {
		fields[field[0]] = field[1:]
	}
	fields['V'] = cmp.Or(fields['V'], fields['S'])
	return fields
}
