package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"syscall"
	"time"
)

// Dial connects to address, host:port, of a node of the simulated world. It can be used as a
// DialContext function.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	c, err := dial(ctx, "/dev/tcp/"+host+"/"+port)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s: %w", address, err)}
	}
	return c, nil
}

func dial(ctx context.Context, name string) (net.Conn, error) {
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	c, err := net.FileConn(f)
	// c has its own reference to the descriptor, and the runtime's poller identifies both by the
	// same number. If f were closed after a goroutine has waited on c, the poller could drop the
	// wrong entry and then spin on a closed file.
	if closeErr := f.Close(); err != nil {
		return nil, errors.Join(err, closeErr)
	}
	if err := established(ctx, c); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// established waits until c is writable, which means that the peer has accepted.
func established(ctx context.Context, c net.Conn) error {
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetWriteDeadline(time.Unix(1, 0)) })
	var refused error
	err = raw.Write(func(fd uintptr) (done bool) {
		_, refused = syscall.Write(int(fd), nil)
		return !errors.Is(refused, syscall.EAGAIN)
	})
	if !stop() {
		return context.Cause(ctx)
	}
	return errors.Join(err, refused)
}

// Listen accepts connections to a port of this node.
func Listen(port int) (net.Listener, error) {
	f, err := open("/dev/listen/" + strconv.Itoa(port))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return net.FileListener(f)
}

func open(name string) (*os.File, error) {
	fd, err := syscall.Open(name, syscall.O_RDWR, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	if err := syscall.SetNonblock(fd, true); err != nil {
		return nil, errors.Join(err, syscall.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}
