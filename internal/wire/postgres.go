package wire

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"regexp"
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

// postgres decodes version 3 of PostgreSQL's frontend/backend protocol. A request is a simple query, or
// the messages of an extended query up to Sync. Its reply ends with ReadyForQuery. An Execute that is
// followed by Flush runs without Sync, so it is a request too, whose detail is its number of results.
type postgres struct {
	started    bool              // the client has sent StartupMessage
	status     byte              // of the transaction, as the server last reported it
	usedTables bool              // the transaction may have read or written a table
	statements map[string]string // the SQL of prepared statements, by name
	portals    map[string]statement

	// The request and the reply so far, which Flush may have split into several frames.
	executed []statement
	prepared string
	flushed  bool
	row      string
	results  []string
}

func (*postgres) name() string { return "postgres" }

func newPostgres() decoder {
	return &postgres{statements: map[string]string{}, portals: map[string]statement{}}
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

// The message types. Those of COPY and of function calls are left out: they make a connection opaque.
const (
	pgClientTypes = "BCDEHPQSXp"
	pgServerTypes = "123ACDEIKNRSTZnstv"
)

func (d *postgres) fromClient(c *Conn, b []byte) message {
	if !d.started {
		return d.startup(c, b)
	}
	// After Flush the client may wait for the server, unless it has sent more.
	var last byte
	m := message{size: pgScan(b, pgClientTypes, func(kind byte, _ reader, end int) bool {
		last = kind
		return strings.IndexByte("QSXp", kind) >= 0 || kind == 'H' && (end == len(b) || b[end] != 'S')
	})}
	if m.size <= 0 {
		return m
	}
	pgScan(b[:m.size], pgClientTypes, func(kind byte, body reader, _ int) bool {
		d.readRequest(kind, body)
		return false
	})
	switch last {
	case 'H':
		d.flushed = true
		if len(d.executed) > 0 {
			m.id = c.ask(d.request(), len(d.executed))
			c.commit(m.id)
			d.executed, d.prepared = nil, ""
		}
	case 'X':
		m.id = c.tell(goodbye("Terminate"))
	case 'p':
		m.id = c.ask(background("Authenticate"), nil)
		c.commit(m.id)
	default:
		m.id = c.ask(d.request(), nil)
		if d.flushed {
			c.commit(m.id)
		}
		d.executed, d.prepared, d.flushed = nil, "", false
	}
	return m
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
	return message{size: size, id: c.ask(background("Startup"), nil)}
}

func (d *postgres) readRequest(kind byte, body reader) {
	switch kind {
	case 'Q':
		d.executed = append(d.executed, statement{sql: body.string()})
	case 'P':
		name := body.string()
		d.prepared = body.string()
		d.statements[name] = d.prepared
	case 'B':
		portal, name := body.string(), body.string()
		body.bytes(2 * int(body.int(2))) // formats
		parameters := body.values()
		for i, p := range parameters {
			parameters[i] = fmt.Sprintf("$%d=%s", i+1, p)
		}
		// A statement that PREPARE has defined is known by name only.
		sql, ok := d.statements[name]
		if !ok {
			sql = "EXECUTE " + name
		}
		if mentionsCredential(sql) {
			parameters = nil
		}
		d.portals[portal] = statement{sql, strings.Join(parameters, " ")}
	case 'E':
		if portal := body.string(); len(d.executed) < maxItems {
			d.executed = append(d.executed, d.portals[portal])
		}
	case 'C':
		if what := body.int(1); what == 'S' {
			delete(d.statements, body.string())
		} else {
			delete(d.portals, body.string())
		}
	}
}

// request describes the statements since the last request.
func (d *postgres) request() Request {
	if len(d.executed) == 0 {
		// Drivers prepare a statement once for each connection.
		r := background("Sync")
		if d.prepared != "" {
			r.Op, r.Text = "Parse", "Parse "+tidy(plainSQL(d.prepared), maxPart)
		}
		return r
	}
	d.usedTables = d.usedTables || slices.ContainsFunc(d.executed, statement.mayUseTables)
	return sqlRequest(d.executed)
}

var (
	// pgTablelessCall matches the start of a call of a function for advisory locks, their keys or their timeout.
	pgTablelessCall = regexp.MustCompile(`(?i)\b(pg_\w*advisory_\w+|hashtext\w*|set_config) ?\(`)
	// pgTableless matches a statement that controls a transaction, changes a setting, or selects without a call.
	pgTableless = regexp.MustCompile(`(?i)^((BEGIN|START|COMMIT|END|SET)\b[^;]*|SELECT [^;(]*)$`)
	fromClause  = regexp.MustCompile(`(?i)\bFROM\b`)
)

// mayUseTables reports false only if s certainly reads and writes no table.
func (s statement) mayUseTables() bool {
	rest := pgTablelessCall.ReplaceAllString(plainSQL(s.sql), "")
	return !pgTableless.MatchString(rest) || fromClause.MatchString(rest)
}

func (d *postgres) fromServer(c *Conn, b []byte) message {
	if !d.started {
		return d.encryption(c, b)
	}
	flushed := func() (results int) {
		if len(c.pending) > 0 {
			results, _ = c.pending[0].detail.(int)
		}
		return results
	}
	for b[0] == 'Z' && flushed() > 0 { // after an error, the server skips everything up to Sync
		c.pending = c.pending[1:]
	}
	// A notification, a notice, and what belongs to no request pass one by one.
	alone, awaited := len(c.pending) == 0 || b[0] == 'A' || b[0] == 'N', flushed()
	m := message{size: pgScan(b, pgServerTypes, func(kind byte, body reader, _ int) bool {
		switch kind {
		case 'C', 'I', 's':
			awaited--
			return alone || awaited == 0
		case 'R':
			code := body.int(4)
			return alone || code != pgAuthenticationOK && code != pgSASLFinal
		case 'E':
			return alone || awaited > 0 || pgFields(body)['V'] != "ERROR" // a fatal error ends the connection
		}
		return alone || kind == 'Z'
	})}
	if m.size <= 0 {
		return m
	}
	pgScan(b[:m.size], pgServerTypes, func(kind byte, body reader, _ int) bool {
		d.readReply(kind, body)
		return false
	})
	if !alone {
		reply := cmp.Or(strings.Join(d.results, "; "), "OK")
		followTransaction(c, d.status != pgIdle, reply)
		m.id = c.answer(0, reply)
		d.row, d.results = "", nil
		if d.status == pgIdle && len(c.pending) == 0 {
			d.usedTables = false
		}
	}
	return m
}

// encryption decodes the byte that answers a request for encryption.
func (*postgres) encryption(c *Conn, b []byte) message {
	switch {
	case len(c.pending) == 0:
	case b[0] == 'N':
		return message{size: 1, id: c.answer(0, "no")}
	case b[0] == 'S':
		c.decoder = newTLS()
		return message{size: 1, id: c.answer(0, "yes")}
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
	case 'E':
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

// conflicts includes a commit only after the use of a table, since a serialization failure comes from dependencies
// between the reads and writes of transactions (PostgreSQL manual, "Serializable Isolation Level").
func (d *postgres) conflicts(op string, _ any) bool {
	commits := d.status == pgInTransaction && (op == "COMMIT" || op == "END")
	return slices.Contains(dataVerbs, op) || commits && d.usedTables
}

// reject fails a request as if its first message had. Within a transaction only a conflict does.
func (d *postgres) reject(c *Conn, i int, conflict bool) (reply []byte, text string) {
	const serialization, concurrent = "40001", "could not serialize access due to concurrent update"
	switch {
	case i > 0:
	case !conflict && d.status == pgIdle:
		return pgError("53200", "out of memory", pgIdle)
	case !conflict:
	case d.status == pgIdle:
		return pgError(serialization, concurrent, pgIdle)
	case d.status == pgInTransaction && slices.Contains(dataVerbs, c.pending[i].op):
		c.substitute = pgMessage('Q', "DO 'BEGIN RAISE serialization_failure; END'\x00")
		return pgError(serialization, concurrent, pgFailed)
	case d.status == pgInTransaction:
		c.substitute = pgMessage('Q', "ROLLBACK\x00")
		return pgError(serialization, concurrent, pgIdle)
	}
	return nil, ""
}

// pgError returns a reply that is an error, and its text.
func pgError(code, description string, status byte) (reply []byte, text string) {
	reply = pgMessage('E', "SERROR\x00VERROR\x00C"+code+"\x00M"+description+"\x00\x00")
	return append(reply, pgMessage('Z', string(status))...), words("error", code, description)
}

func pgMessage(kind byte, body string) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(pgHeader-1+len(body))), body...)
}
