package servers

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

// Servers get their ports from below those that systems give to outgoing
// connections (32768 and up on Linux, 49152 and up elsewhere): a server that is
// stopped for a while would find its port taken by anybody's connection.
const (
	firstPort  = 20000
	afterPorts = 32768
)

// portTries bounds the search for a free port.
const portTries = 1000

// freePorts returns ports on the loopback interface that were free a moment ago.
// All are held until all are found, so that they differ.
func freePorts(n int) ([]int, error) {
	var ports []int
	var inUse error
	for range portTries {
		port := firstPort + rand.IntN(afterPorts-firstPort)
		l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
		if err != nil {
			inUse = err
			continue
		}
		defer l.Close()
		if ports = append(ports, port); len(ports) == n {
			return ports, nil
		}
	}
	return nil, fmt.Errorf("servers: no free port between %d and %d: %w", firstPort, afterPorts-1, inUse)
}
