package wire

import (
	"fmt"
	"io"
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

	// mySSLRequest is the length of SSLRequest, which is the beginning of a login.
	mySSLRequest = 32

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
	myQuit            = 0x01
	myQuery           = 0x03
	myFieldList       = 0x04
	myChangeUser      = 0x11
	myPrepare         = 0x16
	myExecute         = 0x17
	myLongData        = 0x18
	myClose           = 0x19
	myFetch           = 0x1c
	myResetConnection = 0x1f
	myBulkExecute     = 0xfa // of MariaDB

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
var mySetup = map[uint64]string{
	0x02: "InitDB", 0x07: "Refresh", 0x09: "Statistics", 0x0c: "Kill", 0x0d: "Debug", 0x0e: "Ping", 0x1a: "ResetStatement", 0x1b: "SetOption",
}

// mySQL decodes the client/server protocol of MySQL and MariaDB (dev.mysql.com/doc/dev/mysql-server,
// "Client/Server Protocol"). Each command is a request, and all its results are one reply.
type mySQL struct {
	capabilities                uint64 // of the server, and then of both sides
	greeted, loggingIn, started bool
	inTransaction               bool                    // after the last statement that succeeded
	uploading                   bool                    // the client is sending a file
	statements                  map[uint64]*myStatement // by id
	reply                       myReply
}

// myStatement is the detail of a call that has SQL.
type myStatement struct {
	sql      string
	commands []sqlCommand
	// binary is set if the statement is prepared. Both sides then send types only when they change.
	binary              bool
	parameters, columns []uint64
	// long has the numbers of the parameters that were sent ahead of the next execution.
	long map[int]bool
}

func newMyStatement(sql string, binary bool) *myStatement {
	sql = abridge(sql)
	return &myStatement{sql: sql, commands: splitSQL(sql, true), binary: binary, long: map[int]bool{}}
}

func (*mySQL) name() string { return "mysql" }

func newMySQL() decoder { return &mySQL{statements: map[uint64]*myStatement{}} }

// myPackets reads packets. Once there are no more, it returns empty ones.
type myPackets struct {
	b []byte
	// size is that of the packets so far, or incomplete once stopped is set.
	size    int
	stopped bool
}

// next returns a packet. Of one that others continue, it returns the first part and skips the rest.
func (p *myPackets) next() (first reader) {
	for n := myLongest; n == myLongest && !p.stopped; {
		rest := reader(p.b[p.size:])
		complete := len(rest) >= myHeader
		n = int(rest.little(3))
		rest.little(1) // the sequence number
		if !complete || len(rest) < n {
			p.size, p.stopped = incomplete, true
			return nil
		}
		p.size += myHeader + n
		if first == nil {
			first = rest[:n]
		}
	}
	return first
}

// ReadMySQLPacket reads one packet of MySQL's protocol with its header, and nothing after it.
func ReadMySQLPacket(r io.Reader) ([]byte, error) {
	header := make(reader, myHeader)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, err
	}
	packet := slices.Clone(header)
	packet = append(packet, make([]byte, header.little(3))...)
	_, err := io.ReadFull(r, packet[myHeader:])
	return packet, err
}

// StartsTLS reports whether the first packet of a MySQL client, with its header, says that TLS follows.
func StartsTLS(packet []byte) bool {
	body := reader(packet[myHeader:])
	return len(body) == mySSLRequest && body.little(4)&mySSL != 0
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
	if d.uploading {
		d.uploading = len(body) > 0
		return m
	}
	switch code := body.little(1); code {
	case myQuery:
		if d.capabilities&myQueryAttributes != 0 {
			n := body.length()
			body.length() // the number of sets, which is 1
			d.readParameters(&body, new(myStatement), n)
		}
		s := newMyStatement(string(body), false)
		m.id = c.ask(s.request(nil), s)
	case myPrepare:
		s := newMyStatement(string(body), true)
		d.statements[myLastPrepared] = s
		m.id = c.ask(Request{Op: "Prepare", Text: "Prepare " + s.request(nil).Text, Background: true}, s)
	case myExecute:
		m.id = d.execute(c, body)
	case myBulkExecute: // its rows of parameters are not shown
		s := d.prepared(&body)
		m.id = c.ask(s.request(nil), s)
	case myLongData:
		s := d.prepared(&body)
		s.long[int(body.little(2))] = true
	case myFetch:
		m.id = c.ask(Request{Op: "Fetch", Text: "Fetch"}, &myStatement{binary: true, columns: d.prepared(&body).columns})
	case myFieldList:
		m.id = c.ask(background("FieldList"), new(myStatement))
	case myClose:
		delete(d.statements, body.little(4))
		m.id = c.tell(background("CloseStatement"))
	case myQuit:
		m.id = c.tell(goodbye("Quit"))
	case myResetConnection, myChangeUser: // both roll back, and release the session's locks
		d.started = code == myResetConnection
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
		isSSLRequest := len(body) == mySSLRequest
		wanted := body.little(4)
		body.bytes(4 + 1 + 19) // the largest packet, the character set, a filler
		offered := d.capabilities
		d.capabilities &= wanted | body.little(4)<<32
		switch {
		case wanted&mySSL != 0 && isSSLRequest: // otherwise the proxy has taken that, and decrypts
			c.giveUp(newTLS(), encrypted)
			return message{size: size, id: c.tell(background("SSLRequest"))}
		case wanted&(myCompress|myCompressZstd)&offered != 0: // though it was told that the server cannot
			c.giveUp(opaque{}, compressed)
			return message{size: invalid}
		case wanted&myProtocol41 == 0:
			return message{size: invalid}
		}
	}
	return message{size: size, id: c.ask(background("Login"), nil)}
}

// prepared reads the ID of a prepared statement, and returns that statement.
func (d *mySQL) prepared(b *reader) *myStatement {
	if s := d.statements[b.little(4)]; s != nil {
		return s
	}
	return newMyStatement("EXECUTE", true)
}

// execute logs COM_STMT_EXECUTE.
func (d *mySQL) execute(c *Conn, body reader) ID {
	s := d.prepared(&body)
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
	// The client may never send these types again, and the server would keep the long parameters.
	if !slices.Equal(known, s.parameters) || len(s.long) > 0 {
		c.commit(id)
	}
	clear(s.long)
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
	return myValues(b, s.parameters, nulls, 0, s.long)
}

// myValues reads values of the binary protocol. Value i is NULL if bit offset+i of nulls is set, and is
// left out if it is in long.
func myValues(b *reader, types []uint64, nulls []byte, offset int, long map[int]bool) (values []string) {
	for i, kind := range types {
		if bit := offset + i; long[i] {
			values = append(values, "?")
		} else if bit/8 >= len(nulls) || nulls[bit/8]>>(bit%8)&1 != 0 {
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
	r := sqlRequest([]statement{{sql: sql, commands: s.commands}})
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
