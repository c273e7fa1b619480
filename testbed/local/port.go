package local

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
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

// freePorts returns n distinct loopback ports that were free a moment ago.
func freePorts(n int) ([]int, error) {
	var ports []int
	var inUse error
	for range portTries {
		port := firstPort + rand.IntN(endPort-firstPort)
		if err := checkPort(port); err != nil {
			inUse = err
		} else if !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
		if len(ports) == n {
			return ports, nil
		}
	}
	return nil, fmt.Errorf("servers: no free port between %d and %d: %w", firstPort, endPort-1, inUse)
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
