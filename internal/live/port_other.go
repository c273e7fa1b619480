//go:build !linux

package live

import "net"

// port is a TCP port on the loopback interface that can stop listening and start again.
// Here a socket cannot stop listening, so a connection to the port keeps the system from
// handing it out in between. A program that asks for it by number can still take it.
type port struct {
	address string
	anchor  [2]net.Conn
}

// openPort listens on a free port.
func openPort() (*port, net.Listener, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	p := &port{address: listener.Addr().String()}
	if p.anchor[0], err = net.Dial("tcp", p.address); err == nil {
		p.anchor[1], err = listener.Accept()
	}
	if err != nil {
		p.refuse(listener)
		p.close()
		return nil, nil, err
	}
	return p, listener, nil
}

// listen accepts connections again after refuse.
func (p *port) listen() (net.Listener, error) { return net.Listen("tcp", p.address) }

// refuse closes the port's listener.
func (*port) refuse(listener net.Listener) { _ = listener.Close() }

// close frees the port.
func (p *port) close() {
	for _, conn := range p.anchor {
		if conn != nil {
			_ = conn.Close()
		}
	}
}
