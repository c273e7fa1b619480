package wire

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
)

const (
	myHeader = 4 // a length and a sequence number
	// myLongest is the length of a packet that the next one continues.
	myLongest = 1<<24 - 1
	// myLastPrepared names the latest statement in MariaDB, whose clients need not wait for its id.
	myLastPrepared = math.MaxUint32

	// Capabilities. MariaDB's own are in the upper half.
	myCompress         = 1 << 5
	myProtocol41       = 1 << 9
	mySSL              = 1 << 11
	myDeprecateEOF     = 1 << 24
	myOptionalMetadata = 1 << 25
	myCompressZstd     = 1 << 26
	myQueryAttributes  = 1 << 27
	myCacheMetadata    = 1 << 36

	// The commands that are not in mySetup.
	myQuit    = 0x01
	myQuery   = 0x03
	myPrepare = 0x16
	myExecute = 0x17
	myClose   = 0x19

	// The first bytes of replies.
	myOK   = 0x00
	myNull = 0xfb // in a row; otherwise it asks for a file
	myEOF  = 0xfe
	myErr  = 0xff
	// myProgress begins MariaDB's report on a slow statement, which is not its reply.
	myProgress = "\xff\xff\xff"

	myInTransaction = 0x01 // a status flag
	myMoreResults   = 0x08 // a status flag
	myCursorExists  = 0x40 // a status flag
	myHasCount      = 0x08 // a flag of COM_STMT_EXECUTE
)

// mySetup has the commands that maintain a connection, and whose reply is one packet.
var mySetup = map[uint64]string{0x02: "InitDB", 0x0e: "Ping", 0x1a: "ResetStatement", 0x1b: "SetOption"}

// myResetConnection is like those of mySetup, but it also releases the session's locks.
const myResetConnection = 0x1f

// mySQL decodes the client/server protocol of MySQL and MariaDB (dev.mysql.com/doc/dev/mysql-server,
// "Client/Server Protocol"). Each command is a request, and all its results are one reply. Compression,
// fetching from a cursor, and sending files or long data make a connection opaque.
type mySQL struct {
	capabilities                uint64 // of the server, and then of both sides
	greeted, loggingIn, started bool
	inTransaction               bool                    // after the last statement that succeeded
	statements                  map[uint64]*myStatement // by id
}

// myStatement is the detail of a call that has SQL.
type myStatement struct {
	sql string
	// binary is set if the statement is prepared. Both sides then send types only when they change.
	binary              bool
	parameters, columns []uint64
}

func (*mySQL) name() string { return "mysql" }

func newMySQL() decoder { return &mySQL{statements: map[uint64]*myStatement{}} }

// myPackets reads packets. Once there are no more, it returns empty ones.
type myPackets struct {
	b []byte
	// size is that of the packets so far, or incomplete or invalid once stopped is set.
	size    int
	stopped bool
}

func (p *myPackets) next() reader {
	if p.stopped {
		return nil
	}
	rest := reader(p.b[p.size:])
	complete := len(rest) >= myHeader
	n := int(rest.little(3))
	rest.little(1) // the sequence number
	switch {
	case n == myLongest:
		p.size, p.stopped = invalid, true
	case !complete || len(rest) < n:
		p.size, p.stopped = incomplete, true
	default:
		p.size += myHeader + n
		return rest[:n]
	}
	return nil
}

// length reads a length-encoded integer.
func (b *reader) length() uint64 {
	switch first := b.little(1); first {
	case 0xfc:
		return b.little(2)
	case 0xfd:
		return b.little(3)
	case 0xfe:
		return b.little(8)
	default:
		return first
	}
}

// counted reads a length-encoded string.
func (b *reader) counted() string { return string(b.bytes(int(b.length()))) }

func (b *reader) begins(first byte) bool { return len(*b) > 0 && (*b)[0] == first }

func (d *mySQL) fromClient(c *Conn, b []byte) message {
	p := myPackets{b: b}
	body := p.next()
	if p.stopped {
		return message{size: p.size}
	}
	if !d.started {
		return d.login(c, body, p.size)
	}
	m := message{size: p.size}
	switch code := body.little(1); code {
	case myQuery:
		if d.capabilities&myQueryAttributes != 0 {
			n := body.length()
			body.length() // the number of sets, which is 1
			d.readParameters(&body, new(myStatement), n)
		}
		s := &myStatement{sql: string(body)}
		m.id = c.ask(s.request(nil), s)
	case myPrepare:
		s := &myStatement{sql: string(body), binary: true}
		d.statements[myLastPrepared] = s
		m.id = c.ask(Request{Op: "Prepare", Text: "Prepare " + s.request(nil).Text, Background: true}, s)
	case myExecute:
		m.id = d.execute(c, body)
	case myClose:
		delete(d.statements, body.little(4))
		m.id = c.tell(background("CloseStatement"))
	case myQuit:
		m.id = c.tell(goodbye("Quit"))
	case myResetConnection:
		m.id = c.ask(Request{Op: "ResetConnection", Text: "ResetConnection", Releases: Hold{Owner: thisConnection}}, nil)
	default:
		if mySetup[code] == "" {
			return message{size: invalid}
		}
		m.id = c.ask(background(mySetup[code]), nil)
	}
	return m
}

// login decodes a packet of the connection phase. The first is HandshakeResponse41 or SSLRequest.
func (d *mySQL) login(c *Conn, body reader, size int) message {
	if !d.loggingIn {
		d.loggingIn = true
		wanted := body.little(4)
		body.bytes(4 + 1 + 19) // the largest packet, the character set, a filler
		d.capabilities &= wanted | body.little(4)<<32
		switch {
		case wanted&mySSL != 0:
			c.decoder = newTLS()
			return message{size: size, id: c.tell(background("SSLRequest"))}
		case wanted&myProtocol41 == 0 || d.capabilities&(myCompress|myCompressZstd|myOptionalMetadata) != 0:
			return message{size: invalid}
		}
	}
	return message{size: size, id: c.ask(background("Login"), nil)}
}

// execute logs COM_STMT_EXECUTE.
func (d *mySQL) execute(c *Conn, body reader) ID {
	s := cmp.Or(d.statements[body.little(4)], &myStatement{sql: "EXECUTE", binary: true})
	flags := body.little(1)
	body.little(4) // the number of iterations, which is 1
	var n uint64
	for _, token := range myToken.FindAllString(s.sql, -1) {
		if token == "?" {
			n++
		}
	}
	if d.capabilities&myQueryAttributes != 0 && (n > 0 || flags&myHasCount != 0) {
		n = body.length()
	}
	known := s.parameters
	id := c.ask(s.request(d.readParameters(&body, s, n)), s)
	if !slices.Equal(known, s.parameters) { // the client may never send these types again
		c.commit(id)
	}
	return id
}

// readParameters reads the n parameters of a statement, or the attributes of a query.
func (d *mySQL) readParameters(b *reader, s *myStatement, n uint64) []string {
	if n == 0 || n > math.MaxUint16 {
		return nil
	}
	nulls := b.bytes(int(n+7) / 8)
	if b.little(1) != 0 {
		s.parameters = nil
		for i := uint64(0); i < n && len(*b) > 0; i++ {
			s.parameters = append(s.parameters, b.little(2))
			if d.capabilities&myQueryAttributes != 0 {
				b.counted() // the name
			}
		}
	}
	return myValues(b, s.parameters, nulls, 0)
}

// myValues reads values of the binary protocol. Value i is NULL if bit offset+i of nulls is set.
func myValues(b *reader, types []uint64, nulls []byte, offset int) (values []string) {
	for i, kind := range types {
		if bit := offset + i; bit/8 >= len(nulls) || nulls[bit/8]>>(bit%8)&1 != 0 {
			values = append(values, "NULL")
		} else {
			values = append(values, myValue(b, byte(kind)))
		}
	}
	return values
}

// myValue reads a value of a type in enum_field_types. It takes all integers for signed.
func myValue(b *reader, kind byte) string {
	const (
		tiny, short, long, float, double, null, timestamp = 1, 2, 3, 4, 5, 6, 7
		longLong, int24, date, dateTime, year             = 8, 9, 10, 12, 13
	)
	switch kind {
	case tiny:
		return fmt.Sprint(int8(b.little(1)))
	case short, year:
		return fmt.Sprint(int16(b.little(2)))
	case long, int24:
		return fmt.Sprint(int32(b.little(4)))
	case longLong:
		return fmt.Sprint(int64(b.little(8)))
	case float:
		return fmt.Sprint(math.Float32frombits(uint32(b.little(4))))
	case double:
		return fmt.Sprintf("%.16g", math.Float64frombits(b.little(8)))
	case null:
		return "NULL"
	case timestamp, date, dateTime:
		t := reader(b.counted())
		return fmt.Sprintf("%04d-%02d-%02dT%02d:%02d:%02d.%06d",
			t.little(2), t.little(1), t.little(1), t.little(1), t.little(1), t.little(1), t.little(4))
	}
	return value(b.counted(), maxValue)
}

var (
	// myToken matches a placeholder, or a part of SQL in which a question mark is none.
	myToken = regexp.MustCompile(`(?s)\?|'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|` + "`[^`]*`" + `|/\*.*?\*/|(?:-- |#)[^\n]*`)
	// myCredential matches SQL from a word that a password may follow.
	myCredential   = regexp.MustCompile(`(?is)(identified\s|passw).*`)
	myLockFunction = regexp.MustCompile(`(?i)\b(GET_LOCK|RELEASE_LOCK|RELEASE_ALL_LOCKS|IS_FREE_LOCK|IS_USED_LOCK)\s*\(`)
	// mySettings matches the queries with which drivers learn about the server.
	mySettings = regexp.MustCompile(`(?i)^SELECT (@@|VERSION\(\)$|DATABASE\(\)$)`)
)

// request describes the statement, with its parameters in place of their placeholders. A function on
// named locks is part of the operation, since their statements have the same verb.
func (s *myStatement) request(parameters []string) Request {
	if mentionsCredential(s.sql) {
		parameters = nil
	}
	sql := myToken.ReplaceAllStringFunc(myCredential.ReplaceAllString(s.sql, "$1***"), func(token string) string {
		if token == "?" && len(parameters) > 0 {
			token, parameters = parameters[0], parameters[1:]
		}
		return token
	})
	r := sqlRequest([]statement{{sql: sql}})
	if r.Op == "UPDATE" || strings.Contains(strings.ToUpper(s.sql), "ON DUPLICATE KEY") {
		r.ambiguous = true // a row that has the new values already is not counted
	}
	if function := myLockFunction.FindStringSubmatch(s.sql); function != nil {
		r.Op, r.Background = r.Op+" "+strings.ToUpper(function[1]), false
	} else if mySettings.MatchString(r.Text) {
		r.Background = true
	}
	return r
}

func (d *mySQL) fromServer(c *Conn, b []byte) message {
	p := myPackets{b: b}
	first := p.next()
	switch {
	case p.stopped:
		return message{size: p.size}
	case bytes.HasPrefix(first, []byte(myProgress)):
		return message{size: p.size}
	case !d.greeted:
		d.readGreeting(first)
	case !d.started:
		d.started = first.begins(myOK)
	}
	if len(c.pending) == 0 { // the end of a login, or the reason for closing the connection
		return message{size: p.size}
	}
	text := "OK"
	s, _ := c.pending[0].detail.(*myStatement)
	switch {
	case first.begins(myErr):
		text = myError(first, s)
	case s == nil:
	case c.pending[0].op == "Prepare":
		d.readPrepared(&p, first, s)
	case first.begins(myNull):
		return message{size: invalid}
	default:
		text = d.readResults(&p, first, s)
	}
	if p.stopped {
		return message{size: p.size}
	}
	followTransaction(c, d.inTransaction, text)
	return message{size: p.size, id: c.answer(0, text)}
}

// readGreeting reads the capabilities in HandshakeV10.
func (d *mySQL) readGreeting(b reader) {
	b.string()         // the versions of the protocol and the server
	b.bytes(4 + 8 + 1) // the connection's id, a challenge, a filler
	d.capabilities = b.little(2)
	b.bytes(1 + 2) // the character set, the status
	d.capabilities |= b.little(2) << 16
	b.bytes(1 + 6) // the length of the challenge, a filler
	d.capabilities |= b.little(4) << 32
	d.greeted = true
}

// myError describes an ERR packet. The message may quote the user of a login, or a statement.
func myError(b reader, s *myStatement) string {
	b.little(1)
	text := fmt.Sprint("error ", b.little(2))
	if s == nil || mentionsCredential(s.sql) || myCredential.MatchString(s.sql) {
		return text
	}
	b.bytes(len("#HY000"))
	return words(text, tidy(string(b), maxPart))
}

// readPrepared reads COM_STMT_PREPARE_OK and the definitions that follow it.
func (d *mySQL) readPrepared(p *myPackets, first reader, s *myStatement) {
	first.little(1)
	d.statements[first.little(4)] = s
	columns := first.little(2)
	if parameters := first.little(2); parameters > 0 {
		d.readTypes(p, parameters)
	}
	if columns > 0 {
		s.columns, _ = d.readTypes(p, columns)
	}
}

// readTypes reads n definitions of columns, and the status after them.
func (d *mySQL) readTypes(p *myPackets, n uint64) (types []uint64, status uint64) {
	for ; n > 0 && !p.stopped; n-- {
		column := p.next()
		// The type is followed by flags, decimals and a filler.
		column.bytes(len(column) - (1 + 2 + 1 + 2))
		types = append(types, column.little(1))
	}
	if d.capabilities&myDeprecateEOF == 0 {
		_, status = d.readEnd(p.next())
	}
	return types, status
}

// readEnd reads an OK or EOF packet.
func (d *mySQL) readEnd(b reader) (affected, status uint64) {
	if b.little(1) == myEOF && d.capabilities&myDeprecateEOF == 0 {
		b.little(2) // the number of warnings
		return 0, b.little(2)
	}
	affected = b.length()
	b.length() // the last id that was inserted
	return affected, b.little(2)
}

// readResults reads the reply to a statement.
func (d *mySQL) readResults(p *myPackets, first reader, s *myStatement) string {
	var results []string
	for ; !p.stopped; first = p.next() {
		result, status := d.readResult(p, first, s)
		results = append(results, result)
		if !p.stopped && !errorReply.MatchString(result) {
			d.inTransaction = status&myInTransaction != 0
		}
		if status&myMoreResults == 0 {
			break
		}
	}
	return strings.Join(results, "; ")
}

// readResult reads one result. Of a result set it shows the first row.
func (d *mySQL) readResult(p *myPackets, first reader, s *myStatement) (text string, status uint64) {
	switch {
	case first.begins(myErr):
		return myError(first, s), 0
	case first.begins(myOK):
		affected, status := d.readEnd(first)
		return fmt.Sprint("OK, ", affected, " affected"), status
	}
	n := first.length()
	if d.capabilities&myCacheMetadata != 0 && first.little(1) == 0 {
		_, status = d.readTypes(p, 0)
	} else {
		s.columns, status = d.readTypes(p, n)
	}
	if status&myCursorExists != 0 {
		return "a cursor", status
	}
	text = "no rows"
	for rows := 0; !p.stopped; rows++ {
		switch row := p.next(); {
		case row.begins(myErr):
			return myError(row, s), 0
		case row.begins(myEOF):
			_, status = d.readEnd(row)
			if rows > 1 {
				text += fmt.Sprint(" and ", rows-1, " more")
			}
			return text, status
		case rows == 0:
			text = "(" + strings.Join(s.readRow(row), ", ") + ")"
		}
	}
	return "", 0
}

func (s *myStatement) readRow(b reader) (values []string) {
	if s.binary {
		const reserved = 2 // bits in the bitmap of NULLs
		b.little(1)
		nulls := b.bytes((len(s.columns) + reserved + 7) / 8)
		return myValues(&b, s.columns, nulls, reserved)
	}
	for len(b) > 0 && len(values) < maxItems {
		if b.begins(myNull) {
			b.little(1)
			values = append(values, "NULL")
		} else {
			values = append(values, value(b.counted(), maxValue))
		}
	}
	return values
}

func (*mySQL) conflicts(op string, _ any) bool { return slices.Contains(dataVerbs, op) }

// reject answers with ER_LOCK_WAIT_TIMEOUT. It undoes only its statement, so a transaction goes on.
// A conflict is ER_LOCK_DEADLOCK, which rolls the transaction back.
func (d *mySQL) reject(c *Conn, i int, conflict bool) (reply []byte, text string) {
	body := "\xff\xb5\x04#HY000Lock wait timeout exceeded; try restarting transaction"
	s, ok := c.pending[i].detail.(*myStatement)
	if !ok || i > 0 || slices.Contains([]string{"Prepare", "BEGIN", "START", "COMMIT", "ROLLBACK"}, c.pending[i].op) {
		return nil, ""
	}
	if conflict {
		body = "\xff\xbd\x04#40001Deadlock found when trying to get lock; try restarting transaction"
		query := "ROLLBACK"
		if d.capabilities&myQueryAttributes != 0 {
			query = "\x00\x01" + query // one set of no attributes
		}
		c.substitute = append([]byte{byte(1 + len(query)), 0, 0, 0, myQuery}, query...)
	}
	return append([]byte{byte(len(body)), 0, 0, 1}, body...), myError(reader(body), s)
}
