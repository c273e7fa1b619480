//go:build !wasip1

package network

import (
	"context"
	"net"
	"strconv"
)

// Dial connects to address, host:port. It can be used as a DialContext function.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Listen accepts connections to a port of this host.
func Listen(port int) (net.Listener, error) {
	return net.Listen("tcp", ":"+strconv.Itoa(port))
}
