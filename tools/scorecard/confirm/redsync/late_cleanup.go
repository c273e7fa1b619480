//go:build ignore

// The cleanup of a failed try is delayed in the network, and deletes the lock that a later try of the
// same Lock call acquired. Redsync and go-redis have their default options.
package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

var (
	delayNext atomic.Bool
	delayed   = make(chan func(), 1) // delivers the delayed request
)

// slowConn holds back one script call. Like TCP, it delivers it even if the client has closed the connection.
type slowConn struct {
	net.Conn
	inFlight bool
}

func (c *slowConn) Write(p []byte) (int, error) {
	if !bytes.Contains(p, []byte("evalsha")) || !delayNext.Swap(false) {
		return c.Conn.Write(p)
	}
	c.inFlight = true
	request := bytes.Clone(p)
	delayed <- func() {
		c.Conn.SetDeadline(time.Time{})
		c.Conn.Write(request)
		c.Conn.Read(make([]byte, 64))
	}
	return len(p), nil
}

func (c *slowConn) Close() error {
	if c.inFlight {
		return nil
	}
	return c.Conn.Close()
}

func newMutex(name string) *redsync.Mutex {
	return redsync.New(goredis.NewPool(redis.NewClient(&redis.Options{
		Addr: cmp.Or(os.Getenv("SERVER"), "localhost:6379"), Username: os.Getenv("SERVER_USER"), Password: os.Getenv("SERVER_PASSWORD"),
		Dialer: func(_ context.Context, network, address string) (net.Conn, error) {
			conn, err := net.Dial(network, address)
			return &slowConn{Conn: conn}, err
		},
	}))).NewMutex(name)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// stolen reports whether B acquires the lock that A holds. A's cleanup arrives before its next try, or late.
func stolen(late bool) bool {
	name := rand.Text()
	a, b := newMutex(name), newMutex(name)
	check(b.Lock())
	delayNext.Store(true)
	locked := make(chan error)
	go func() { locked <- a.Lock() }()
	deliver := <-delayed // the cleanup of A's first try
	if !late {
		deliver()
	}
	_, err := b.Unlock()
	check(err)
	check(<-locked)
	if late {
		deliver()
	}
	return b.TryLock() == nil && time.Now().Before(a.Until())
}

func main() {
	if control, late := stolen(false), stolen(true); control || !late {
		fmt.Printf("not reproduced: B acquired A's lock: %v after a timely cleanup, %v after a late one\n", control, late)
		return
	}
	fmt.Println("control: when the cleanup arrived before A's next try, B was refused")
	fmt.Println("reproduced: when the cleanup arrived after A's Lock had returned, B acquired the lock before A's Until")
}
