// Command pad is a server that stores one line per name, and a broken lock on it that reads and then
// writes unconditionally. The argument "serve" starts the server.
package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/guest"
	"github.com/lockproof/lockproof/sim/wasi/network"
)

func main() {
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		fmt.Fprintln(os.Stderr, serve())
		os.Exit(1)
	}
	guest.Main(func(env guest.Env) (guest.Locker, error) {
		l := &locker{env: env}
		_, err := l.ask(context.Background(), "get nothing") // like a library that probes the server on open
		return l, err
	})
}

// serve answers "get NAME" and "put NAME VALUE" with the value.
func serve() error {
	l, err := network.Listen(7)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	values := map[string]string{}
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			for lines := bufio.NewScanner(c); lines.Scan(); {
				words := strings.Split(lines.Text(), " ")
				mu.Lock()
				if words[0] == "put" {
					values[words[1]] = words[2]
				}
				answer := values[words[1]]
				mu.Unlock()
				if _, err := fmt.Fprintln(c, answer); err != nil {
					return
				}
			}
		}()
	}
}

type locker struct{ env guest.Env }

// ask makes a connection for one request.
func (l *locker) ask(ctx context.Context, request string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, l.env.Settings.RequestTimeout)
	defer cancel()
	c, err := l.env.Server.Dial(ctx, "tcp", l.env.Server.Address)
	if err != nil {
		return "", err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) })()
	if _, err := fmt.Fprintln(c, request); err != nil {
		return "", err
	}
	answer, err := bufio.NewReader(c).ReadString('\n')
	return strings.TrimSpace(answer), err
}

// Acquire writes its name if it finds none.
func (l *locker) Acquire(ctx context.Context, name string, o guest.Options) (guest.Lease, error) {
	for {
		holder, err := l.ask(ctx, "get "+name)
		if err != nil {
			return nil, err
		}
		if holder == "" {
			if _, err := l.ask(ctx, "put "+name+" "+l.env.Owner); err != nil {
				return nil, err
			}
			held, end := context.WithCancelCause(context.Background())
			return &lease{l, name, held, end}, nil
		}
		if o.Try {
			return nil, &lock.HeldError{Name: name, Owner: holder}
		}
		select {
		case <-time.After(l.env.Settings.PollEvery):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

type lease struct {
	locker *locker
	name   string
	held   context.Context
	end    context.CancelCauseFunc
}

func (l *lease) Token() uint64                     { return 0 }
func (l *lease) ValidUntil() (time.Duration, bool) { return 0, false }
func (l *lease) Lost() context.Context             { return l.held }

func (l *lease) Release(ctx context.Context) error {
	l.end(lock.ErrReleased)
	_, err := l.locker.ask(ctx, "put "+l.name+" ")
	return err
}
