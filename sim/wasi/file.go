package wasi

import (
	"slices"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/sim"
)

// file is the object behind a descriptor. No method blocks: read and write return errAgain until
// readable or writable reports true.
type file interface {
	read(b []byte) (int, errno)
	write(b []byte) (int, errno)
	readable() bool
	writable() bool
	kind() byte
	close()
}

// The kinds of files, as WASI numbers them.
const (
	kindCharacters byte = 2
	kindDirectory  byte = 3
	kindRegular    byte = 4
	kindSocket     byte = 6
)

// descriptor is an open file of a process.
type descriptor struct {
	file  file
	flags uint16
	names []string // of a directory that is being read
}

// Flags of a descriptor, as WASI numbers them.
const (
	flagAppend   uint16 = 1
	flagNonblock uint16 = 4
)

// diskFile is an open file or directory of the disk.
type diskFile struct {
	*inode
	offset int
}

func (f *diskFile) read(b []byte) (int, errno) {
	if f.dir {
		return 0, errIsDir
	}
	n := copy(b, f.data[min(f.offset, len(f.data)):])
	f.offset += n
	return n, 0
}

func (f *diskFile) write(b []byte) (int, errno) {
	if f.dir {
		return 0, errIsDir
	}
	if e := f.writeAt(b, f.offset); e != 0 {
		return 0, e
	}
	f.offset += len(b)
	return len(b), 0
}
func (f *diskFile) readable() bool { return true }
func (f *diskFile) writable() bool { return true }
func (f *diskFile) close()         {}

func (n *inode) kind() byte {
	if n.dir {
		return kindDirectory
	}
	return kindRegular
}

// pipe is standard input: bytes from the host.
type pipe struct {
	data  []byte
	ended bool
}

func (f *pipe) read(b []byte) (int, errno) {
	if len(f.data) == 0 && !f.ended {
		return 0, errAgain
	}
	n := copy(b, f.data)
	f.data = f.data[n:]
	return n, 0
}
func (f *pipe) write([]byte) (int, errno) { return 0, errBadFile }
func (f *pipe) readable() bool            { return len(f.data) > 0 || f.ended }
func (f *pipe) writable() bool            { return false }
func (f *pipe) kind() byte                { return kindCharacters }
func (f *pipe) close()                    { f.data, f.ended = nil, true }

// sink is standard output or standard error: bytes for the host.
type sink struct{ take func(b []byte) }

func (f sink) read([]byte) (int, errno) { return 0, errBadFile }
func (f sink) write(b []byte) (int, errno) {
	f.take(b)
	return len(b), 0
}
func (f sink) readable() bool { return false }
func (f sink) writable() bool { return true }
func (f sink) kind() byte     { return kindCharacters }
func (f sink) close()         {}

// socket is a connection.
type socket struct{ conn *sim.Conn }

func (f socket) read(b []byte) (int, errno) {
	n, err := f.conn.Read(b)
	return n, connErrno(err)
}

func (f socket) write(b []byte) (int, errno) {
	n, err := f.conn.Write(b)
	return n, connErrno(err)
}
func (f socket) readable() bool { return f.conn.Readable() }
func (f socket) writable() bool { return f.conn.Writable() }
func (f socket) kind() byte     { return kindSocket }
func (f socket) close()         { f.conn.Close() }

// listenSocket is a listening socket.
type listenSocket struct{ listener *sim.Listener }

func (f listenSocket) read([]byte) (int, errno)  { return 0, errInvalid }
func (f listenSocket) write([]byte) (int, errno) { return 0, errInvalid }
func (f listenSocket) readable() bool            { return f.listener.Pending() }
func (f listenSocket) writable() bool            { return false }
func (f listenSocket) kind() byte                { return kindSocket }
func (f listenSocket) close()                    { f.listener.Close() }

// open adds a file to the process, under the lowest free number.
func (p *Process) open(f file, flags uint16) uint32 {
	d := &descriptor{file: f, flags: flags}
	if i := slices.Index(p.files, nil); i >= 0 {
		p.files[i] = d
		return uint32(i)
	}
	p.files = append(p.files, d)
	return uint32(len(p.files) - 1)
}

func (p *Process) descriptor(n uint32) *descriptor {
	if int(n) >= len(p.files) {
		return nil
	}
	return p.files[n]
}

// Path prefixes of network devices, modeled on bash's /dev/tcp/HOST/PORT. They work in any language
// that can open a file.
const (
	dialPrefix   = "/dev/tcp/"
	listenPrefix = "/dev/listen/"
)

// device opens a device path. found is false for any other path.
func (p *Process) device(name string) (f file, found bool, e errno) {
	if name == "/dev/null" {
		return sink{func([]byte) {}}, true, 0
	}
	if port, ok := strings.CutPrefix(name, listenPrefix); ok {
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			return nil, true, errNoFile
		}
		l, err := p.node.Listen(int(number), p.options.Classify, p.wake.Wake)
		if err != nil {
			return nil, true, errExists
		}
		return listenSocket{l}, true, 0
	}
	address, ok := strings.CutPrefix(name, dialPrefix)
	if !ok {
		return nil, false, 0
	}
	host, port, _ := strings.Cut(address, "/")
	number, err := strconv.ParseUint(port, 10, 16)
	server := p.hosts[host]
	if err != nil || server == nil {
		return nil, true, errNoFile
	}
	return p.connected(p.node.Dial(server, int(number))), true, 0
}

func (p *Process) connected(c *sim.Conn) socket {
	c.OnChange(p.wake.Wake)
	return socket{c}
}

func (p *Process) sockAccept(d *descriptor, a args) errno {
	listening, ok := d.file.(listenSocket)
	if !ok {
		return errNotSocket
	}
	for {
		if c := listening.listener.Accept(); c != nil {
			p.put32(a.u32(2), p.open(p.connected(c), uint16(a.u32(1))))
			return 0
		}
		if d.flags&flagNonblock != 0 {
			return errAgain
		}
		p.wait(-1)
	}
}

func (p *Process) sockShutdown(d *descriptor, a args) errno {
	s, ok := d.file.(socket)
	if !ok {
		return errNotSocket
	}
	if a.u32(1)&2 != 0 { // the writing half
		s.conn.CloseWrite()
	}
	return 0
}

// blocking returns a function that calls do, and retries until it is ready if the descriptor is blocking.
func (p *Process) blocking(d *descriptor, do func([]byte) (int, errno)) func([]byte) (int, errno) {
	return func(b []byte) (int, errno) {
		for {
			n, e := do(b)
			if e != errAgain || d.flags&flagNonblock != 0 {
				return n, e
			}
			p.wait(-1)
		}
	}
}
