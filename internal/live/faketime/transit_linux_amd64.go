package faketime

// This file finds out whether data is on its way to a thread of a Skipper.
//
// Pipes, Unix sockets and signals wake their receiver before the sender's call returns. TCP and terminals may not: TCP
// holds small segments back, paces large ones and repeats lost ones, and a terminal's output is delivered by a thread
// of the kernel. All of the Skipper's threads may sleep meanwhile, and a jump would then overtake the data.

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/lockproof/lockproof/internal/live/trace"
)

// transit has the ways on which data can be in transit.
type transit struct {
	// listening has the process of the Skipper that has last listened on each TCP port.
	listening   map[uint16]*member
	connections []*connection
	// terminals has a descriptor for the master of each terminal.
	terminals []unix.PollFd
	// lookups are the open sockets to services of the host, such as its resolver. Nothing is skipped while there is
	// one, because its answer may be on the way.
	lookups []lookup
	// diagnostics is a socket for sock_diag(7), or 0 before its first use.
	diagnostics int
}

// A connection is a TCP connection that a process has opened.
type connection struct {
	process        int
	client, server netip.AddrPort
	// opener is the role of that process.
	opener role
	// accepted is the state of the end that accepted it, at its latest inspection.
	accepted socket
}

// A lookup is a socket to a service of the host.
type lookup struct {
	process int
	// link is the socket's link in /proc, and target is what that says for as long as the socket is open.
	link, target string
	opened       time.Time
}

// maxLookup is how long a lookup may stay open. A resolver tries for 5 s, twice; see resolv.conf(5). What stays open
// longer is a lasting connection, which would keep any time from being skipped.
const maxLookup = 15 * time.Second

func (s *Skipper) transitRules() []trace.Rule {
	s.transit.listening = map[uint16]*member{}
	// with calls note with a copy of the descriptor in the call's first argument. note must close the copy.
	with := func(t *trace.Thread, note func(t *trace.Thread, own int)) {
		own, err := borrow(t.Process, int(int32(t.Call.Args[0])))
		if err == nil {
			note(t, own)
		} else if !errors.Is(err, unix.EBADF) && !errors.Is(err, unix.ESRCH) {
			s.fail(t.Process, fmt.Sprintf("cannot be inspected (%v); a container needs the capability SYS_PTRACE", err))
		}
	}
	after := func(note func(*trace.Thread, int)) func(*trace.Thread) {
		return func(t *trace.Thread) { t.AfterCall(func(int64) { with(t, note) }) }
	}
	listen := func(t *trace.Thread) {
		with(t, s.noteListener)  // before any client can connect
		after(s.noteListener)(t) // in case the call chooses the port
	}
	return []trace.Rule{
		{Call: unix.SYS_LISTEN, Enter: listen},
		{Call: unix.SYS_CONNECT, Enter: after(s.noteConnection)},
		{Call: unix.SYS_IOCTL, When: []trace.Condition{trace.Equal(1, unix.TIOCSPTLCK)}, Enter: after(s.noteTerminal)},
	}
}

// borrow returns a copy of a descriptor of another process.
func borrow(process, fd int) (own int, err error) {
	handle, err := unix.PidfdOpen(process, 0)
	if err != nil {
		return 0, os.NewSyscallError("pidfd_open", err)
	}
	defer unix.Close(handle)
	own, err = unix.PidfdGetfd(handle, fd, 0)
	return own, os.NewSyscallError("pidfd_getfd", err)
}

func (s *Skipper) noteListener(t *trace.Thread, socket int) {
	defer unix.Close(socket)
	s.transit.listening[localAddress(socket).Port()] = s.members[t.Process]
}

func (s *Skipper) noteConnection(t *trace.Thread, socket int) {
	defer unix.Close(socket)
	const dnsPort = 53
	c := &connection{process: t.Process, opener: s.members[t.Process].role, client: localAddress(socket), server: peerAddress(socket)}
	kind, _ := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_TYPE) // 0 if it is no socket
	peer, err := unix.GetsockoptUcred(socket, unix.SOL_SOCKET, unix.SO_PEERCRED)
	toService := kind == unix.SOCK_STREAM && err == nil && peer.Uid != ^uint32(0) && s.members[int(peer.Pid)] == nil
	switch {
	case toService || c.server.Port() == dnsPort:
		fd := int32(t.Call.Args[0])
		link := fmt.Sprintf("/proc/%d/fd/%d", t.Process, fd)
		s.transit.lookups = append(s.transit.lookups, lookup{t.Process, link, t.File(fd), time.Now()})
	case kind == unix.SOCK_STREAM && c.server.IsValid():
		if _, open := s.transit.inspect(c, cmp.Or(s.session, new(session))); open {
			s.transit.connections = append(s.transit.connections, c)
		}
	}
}

// noteTerminal is called when a process unlocks a new terminal. Only its output can be flushed from here. The first
// process is known to send no input.
func (s *Skipper) noteTerminal(t *trace.Thread, master int) {
	s.transit.terminals = append(s.transit.terminals, unix.PollFd{Fd: int32(master)})
	if t.Process != s.root {
		s.fail(t.Process, "opens a terminal of its own")
	}
}

// isEmpty reports whether all data has reached its receiver. If some data cannot be followed, the session fails.
func (tr *transit) isEmpty(in *session) bool {
	// Polling a terminal waits until its output has been delivered. It reports an event once the terminal is closed.
	if _, err := unix.Poll(tr.terminals, 0); err != nil {
		return false
	}
	tr.terminals = slices.DeleteFunc(tr.terminals, func(p unix.PollFd) bool {
		return p.Revents != 0 && unix.Close(int(p.Fd)) == nil
	})
	tr.lookups = slices.DeleteFunc(tr.lookups, func(l lookup) bool {
		target, err := os.Readlink(l.link)
		return err != nil || target != l.target
	})
	for _, l := range tr.lookups {
		if time.Since(l.opened) < maxLookup {
			return false
		}
		in.fail(programName(l.process) + " stays connected to a service of the host, where the time is not skipped")
	}
	empty := true
	tr.connections = slices.DeleteFunc(tr.connections, func(c *connection) bool {
		if !empty {
			return false
		}
		settled, open := tr.inspect(c, in)
		empty = settled
		return !open
	})
	return empty
}

// serversAreSilent reports whether no server has sent or read anything since isEmpty last returned true.
func (tr *transit) serversAreSilent() bool {
	for _, c := range tr.connections {
		listener := tr.listening[c.server.Port()]
		if c.opener == server || listener == nil {
			return false
		}
		if listener.role != server {
			continue
		}
		if now, err := tr.socket(c.server, c.client); err != nil || now != c.accepted {
			return false
		}
	}
	return len(tr.lookups) == 0
}

// inspect reports whether each end of c has received all that the other has sent, and whether c needs to be inspected
// again.
func (tr *transit) inspect(c *connection, in *session) (settled, open bool) {
	opened, openedErr := tr.socket(c.client, c.server)
	accepted, acceptedErr := tr.socket(c.server, c.client)
	c.accepted = accepted
	local := c.server.Addr().IsLoopback() || c.server.Addr() == c.client.Addr()
	switch err := errors.Join(openedErr, acceptedErr); {
	case err != nil:
		in.fail(fmt.Sprintf("a connection cannot be inspected (%v)", err))
		return true, true
	case !local || accepted.exists() && tr.listening[c.server.Port()] == nil:
		if opened.expectsPeer() {
			in.fail(fmt.Sprintf("%s connects to %s, where the time is not skipped", programName(c.process), c.server))
		}
		return true, opened.expectsPeer()
	case !opened.exists() || !accepted.exists():
		// One end is not there yet, or has gone. The other must have learned of that.
		return !opened.expectsPeer() && !accepted.expectsPeer(), opened.exists() || accepted.exists()
	}
	const syn = 1 // the end that has opened the connection counts its SYN as a byte
	return accepted.hasReceived(opened.written-syn) && opened.hasReceived(accepted.written), true
}

// A socket is the state of one end of a connection. It is zero if that end cannot send or receive data.
type socket struct {
	state uint8
	// written and received count bytes, and the FIN as one more. unread is the part of the received bytes that is
	// still in the kernel.
	written, received, unread uint64
}

func (s socket) exists() bool { return s.state != 0 }

// expectsPeer reports whether s takes the other end to be open, or about to be.
func (s socket) expectsPeer() bool {
	return s.state == unix.BPF_TCP_ESTABLISHED || s.state == unix.BPF_TCP_SYN_SENT
}

// hasReceived reports whether s has received the given number of bytes. It also does if its owner leaves data unread,
// as a paused process does. The rest may then be waiting for room, and could keep the clock from skipping for good.
func (s socket) hasReceived(n uint64) bool { return s.received >= n || s.unread > 0 }

// The layouts of struct inet_diag_req_v2 and struct inet_diag_msg; see sock_diag(7).
type (
	socketID struct {
		localPort, peerPort [2]byte
		local, peer         [16]byte
		_                   uint32 // the network device
		cookie              [2]uint32
	}
	diagRequest struct {
		header                          unix.NlMsghdr
		family, protocol, extensions, _ uint8
		_                               uint32 // the states, which matter only for a list
		id                              socketID
	}
	diagReply struct {
		header         unix.NlMsghdr
		_, state, _, _ uint8
		_              socketID
		_              uint32
		unread, queued uint32
		_, _           uint32
		attributes     [1024]byte
	}
)

// diagInfo is the attribute INET_DIAG_INFO, which has a struct tcp_info.
const diagInfo = 2

// socket returns the socket with the given addresses.
func (tr *transit) socket(local, peer netip.AddrPort) (_ socket, err error) {
	if tr.diagnostics == 0 {
		if tr.diagnostics, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG); err != nil {
			return socket{}, os.NewSyscallError("socket", err)
		}
	}
	q := diagRequest{family: unix.AF_INET, protocol: unix.IPPROTO_TCP, extensions: 1 << (diagInfo - 1)}
	if local.Addr().Is6() {
		q.family = unix.AF_INET6
	}
	q.header = unix.NlMsghdr{Len: uint32(unsafe.Sizeof(q)), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST}
	q.id.cookie = [2]uint32{^uint32(0), ^uint32(0)} // any
	binary.BigEndian.PutUint16(q.id.localPort[:], local.Port())
	binary.BigEndian.PutUint16(q.id.peerPort[:], peer.Port())
	copy(q.id.local[:], local.Addr().AsSlice())
	copy(q.id.peer[:], peer.Addr().AsSlice())
	if _, err := unix.Write(tr.diagnostics, bytesOf(&q)); err != nil {
		return socket{}, os.NewSyscallError("sock_diag", err)
	}
	var r diagReply
	if _, err := unix.Read(tr.diagnostics, bytesOf(&r)); err != nil {
		return socket{}, os.NewSyscallError("sock_diag", err)
	}
	return r.socket(), nil
}

// socket decodes r. The kernel answers with an error if there is no such socket, or with the listener for its port.
func (r *diagReply) socket() socket {
	if r.header.Type != unix.SOCK_DIAG_BY_FAMILY || r.state == unix.BPF_TCP_LISTEN {
		return socket{}
	}
	for rest := r.attributes[:]; len(rest) >= unix.SizeofNlAttr; {
		length := int(binary.NativeEndian.Uint16(rest))
		if length < unix.SizeofNlAttr || length > len(rest) {
			break
		}
		if binary.NativeEndian.Uint16(rest[2:]) == diagInfo {
			var info unix.TCPInfo
			copy(bytesOf(&info), rest[unix.SizeofNlAttr:length])
			return socket{state: r.state, written: info.Bytes_acked + uint64(r.queued), received: info.Bytes_received, unread: uint64(r.unread)}
		}
		rest = rest[min(len(rest), (length+3)&^3):]
	}
	return socket{} // it is being opened, or is in TIME-WAIT
}

func (tr *transit) close() {
	for _, terminal := range tr.terminals {
		_ = unix.Close(int(terminal.Fd)) // nothing was written
	}
	if tr.diagnostics != 0 {
		_ = unix.Close(tr.diagnostics)
	}
}

// localAddress returns the address of an Internet socket, or the zero value.
func localAddress(socket int) netip.AddrPort {
	switch a, _ := unix.Getsockname(socket); a := a.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr).Unmap(), uint16(a.Port))
	}
	return netip.AddrPort{}
}

// peerAddress is like localAddress, for the other end. Unlike getpeername(2), it works while the socket is connecting.
func peerAddress(socket int) netip.AddrPort {
	var raw [unix.SizeofSockaddrInet6]byte
	// The option fails if it is given more room than the address needs.
	for _, size := range []uint32{unix.SizeofSockaddrInet6, unix.SizeofSockaddrInet4} {
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(socket), unix.SOL_SOCKET, unix.SO_PEERNAME,
			uintptr(unsafe.Pointer(&raw)), uintptr(unsafe.Pointer(&size)), 0)
		if errno == 0 {
			break
		}
	}
	port := binary.BigEndian.Uint16(raw[2:])
	switch binary.NativeEndian.Uint16(raw[:]) {
	case unix.AF_INET:
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(raw[4:])), port)
	case unix.AF_INET6:
		return netip.AddrPortFrom(netip.AddrFrom16([16]byte(raw[8:])).Unmap(), port)
	}
	return netip.AddrPort{}
}
