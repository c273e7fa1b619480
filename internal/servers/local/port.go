package local

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"time"
)

// Servers use ports below the ephemeral range (from 32768 on Linux, 49152 elsewhere).
// Otherwise an outgoing connection could take the port of a server that is shut down.
const (
	firstPort = 20000
	endPort   = 32768
)

const (
	// portTries bounds the search for a free port.
	portTries = 1000
	// closeTimeout bounds awaitClosed, since another process may have taken the port.
	closeTimeout = 5 * time.Second
)

// loopbackHost is the only interface on which servers listen.
const loopbackHost = "127.0.0.1"

func loopback(port int) string { return net.JoinHostPort(loopbackHost, strconv.Itoa(port)) }

// reservation keeps the servers of all Lockproof processes off each other's TCP ports, also before
// they listen and while they are shut down. Their ports are even, and it holds the next UDP port of
// each, which the system frees if the process dies. The zero value holds none.
type reservation []net.PacketConn

// reserve adds a free loopback port to r, and returns it.
func (r *reservation) reserve() (port int, err error) {
	for range portTries {
		port = firstPort + 2*rand.IntN((endPort-firstPort)/2)
		var held net.PacketConn
		held, err = net.ListenPacket("udp", loopback(port+1)) // a server may need its own port for UDP too
		if err != nil {
			continue
		}
		if err = checkPort(port); err == nil {
			*r = append(*r, held)
			return port, nil
		}
		_ = held.Close()
	}
	return 0, fmt.Errorf("servers: no free port between %d and %d: %w", firstPort, endPort-1, err)
}

// release frees all ports of r.
func (r *reservation) release() {
	for _, held := range *r {
		_ = held.Close()
	}
	*r = nil
}

// ReserveAddress returns a loopback address for a server that the caller starts by itself. No server of
// this package takes the address until release is called.
func ReserveAddress() (address string, release func(), err error) {
	var r reservation
	port, err := r.reserve()
	return loopback(port), r.release, err
}

// checkPort returns an error if a loopback port is in use.
func checkPort(port int) error {
	listener, err := net.Listen("tcp", loopback(port))
	if err != nil {
		return fmt.Errorf("port %d is not free: %w; stop what holds it, or set Port 0 for a free one", port, err)
	}
	defer awaitClosed(port)
	return listener.Close()
}

// awaitClosed waits until a port whose listener was closed refuses connections. Close alone does
// not free it: if another goroutine is starting a process, the child has a copy of every socket
// between fork and exec.
func awaitClosed(port int) {
	dialer := net.Dialer{Deadline: time.Now().Add(closeTimeout)}
	for {
		conn, err := dialer.Dial("tcp", loopback(port))
		if err != nil {
			return
		}
		_ = conn.Close()
		time.Sleep(time.Millisecond)
	}
}
