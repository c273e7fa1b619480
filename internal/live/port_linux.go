package live

import (
	"math"
	"net"
	"os"
	"syscall"
)

// port is a TCP port on the loopback interface that can stop listening and start again.
// Its socket stays bound in between, so no other socket can take the port.
type port struct {
	address string
	socket  *os.File
	fd      int // of socket
}

// openPort listens on a free port.
func openPort() (*port, net.Listener, error) {
	// A socket keeps its port after shutdown only if it was bound to that number explicitly. So one
	// socket picks a free port and holds it until a second is bound to it.
	finder, err := bindSocket(&syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = syscall.Close(finder) }()
	address, err := syscall.Getsockname(finder)
	if err != nil {
		return nil, nil, os.NewSyscallError("getsockname", err)
	}
	fd, err := bindSocket(address)
	if err != nil {
		return nil, nil, err
	}
	p := &port{socket: os.NewFile(uintptr(fd), "port"), fd: fd}
	listener, err := p.listen()
	if err != nil {
		p.close()
		return nil, nil, err
	}
	p.address = listener.Addr().String()
	return p, listener, nil
}

func bindSocket(address syscall.Sockaddr) (int, error) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, os.NewSyscallError("socket", err)
	}
	if err = setReuse(fd, 1); err == nil {
		err = syscall.Bind(fd, address)
	}
	if err != nil {
		_ = syscall.Close(fd)
		return 0, os.NewSyscallError("bind", err)
	}
	return fd, nil
}

func setReuse(fd, on int) error {
	return syscall.SetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_REUSEADDR, on)
}

// listen accepts connections again after refuse.
func (p *port) listen() (net.Listener, error) {
	err := setReuse(p.fd, 1) // earlier connections still use the port
	if err == nil {
		err = syscall.Listen(p.fd, math.MaxUint16) // the kernel caps the backlog
	}
	if err != nil {
		return nil, os.NewSyscallError("listen", err)
	}
	return net.FileListener(p.socket)
}

// refuse closes the port's listener. Dials then fail with ECONNREFUSED.
func (p *port) refuse(listener net.Listener) {
	_ = listener.Close() // a duplicate of the socket
	_ = syscall.Shutdown(p.fd, syscall.SHUT_RD)
	_ = setReuse(p.fd, 0) // not earlier: a new connection would inherit it, and block listen
}

// close frees the port.
func (p *port) close() { _ = p.socket.Close() }
