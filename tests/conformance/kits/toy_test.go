package kits_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/lockproof/lockproof/adapters/go/lockproof"
)

// toy is the toy adapter in Go; testdata has the same in the other languages. It is a puppet, so that a
// test decides the order of all events. Each of its functions connects to the test, sends its name,
// the key or lock and its thread (0 if the language has none), and follows orders, one on each line.
//
// These orders end the function: "return LOCK", "held", "lost", "fail MESSAGE". The others are
// confirmed with a line:
//
//	keep NAME     remember the call
//	count         report how many calls are remembered
//	caller        report the name of the call's caller
//	lose NAME     report a loss for that call
//	valid-for     declare a lease of one ttl
//	valid-since   the same, counted from now
//	await-cancel  wait for the language's cancellation signal
//	cancelled     report whether that signal has come
//	misbehave     do what libraries do: print, or leave a rejection unhandled
//	throw         in Node, throw an exception that nobody catches
//	tell          report the call and the environment
//
// The adapter is "plain", with nothing optional; "asking", with a test of validity and the library's
// deadline, a read inside a write, and a process for each client; or "full", with everything else. Only Go
// has "skewed", which prints its wall-clock offset.
type toy struct {
	env   lockproof.Env
	calls sync.Map
}

func (y *toy) ask(ctx context.Context, hook, subject string, call *lockproof.Call) (string, error) {
	conn, err := new(net.Dialer).DialContext(context.WithoutCancel(ctx), "tcp", net.JoinHostPort(y.env.Host, y.env.Port))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	fmt.Fprintln(conn, hook, subject, 0)
	for lines := bufio.NewScanner(conn); lines.Scan(); {
		switch order, argument, _ := strings.Cut(lines.Text(), " "); order {
		case "return":
			return argument, nil
		case "held":
			return "", lockproof.ErrHeld
		case "lost":
			return "", lockproof.ErrLost
		case "fail":
			return "", errors.New(argument)
		default:
			fmt.Fprintln(conn, y.obey(ctx, order, argument, call))
		}
	}
	return "", net.ErrClosed
}

func (y *toy) obey(ctx context.Context, order, argument string, call *lockproof.Call) string {
	switch order {
	case "keep":
		y.calls.Store(argument, call)
	case "count":
		count := 0
		for range y.calls.Range {
			count++
		}
		return fmt.Sprint(count)
	case "caller":
		return call.Caller
	case "lose":
		kept, _ := y.calls.Load(argument)
		kept.(*lockproof.Call).Lost()
	case "valid-for":
		call.ValidFor(call.TTL)
	case "valid-since":
		call.ValidSince(time.Now(), call.TTL)
	case "await-cancel":
		<-ctx.Done()
	case "cancelled":
		return fmt.Sprint(ctx.Err() != nil)
	case "misbehave":
		fmt.Println("noise")
	case "tell":
		return fmt.Sprintf("%s %t %t %d %d %s %s %s",
			call.Name, call.Shared, call.Renew, call.TTL.Milliseconds(), call.Client, call.Addresses[1], call.Directory, call.Password)
	}
	return "done"
}

func runToy(variant string) {
	if variant == "asking" || variant == "skewed" {
		lockproof.Run(new(toy).adapter(variant))
	}
	lockproof.RunMany(func() lockproof.Adapter[string] { return new(toy).adapter(variant) })
}

func (y *toy) adapter(variant string) lockproof.Adapter[string] {
	type call = *lockproof.Call
	ask := func(ctx context.Context, hook, subject string) error {
		_, err := y.ask(ctx, hook, subject, nil)
		return err
	}
	a := lockproof.Adapter[string]{
		Name: "toy",
		Connect: func(env lockproof.Env) error {
			y.env = env
			return ask(context.Background(), "connect", "-")
		},
		TryAcquire: func(ctx context.Context, c call) (string, error) { return y.ask(ctx, "try", c.Key, c) },
		Release:    func(ctx context.Context, lock string) error { return ask(ctx, "release", lock) },
	}
	reenter := func(ctx context.Context, lock string, c call) (string, error) { return y.ask(ctx, "reenter", lock, c) }
	switch variant {
	case "full":
		a.LossCallback, a.Shared, a.NeedsExpiry, a.Permits = true, true, true, 3
		a.Acquire = func(ctx context.Context, c call) (string, error) { return y.ask(ctx, "acquire", c.Key, c) }
		a.Token = func(string) uint64 { return 1<<53 + 1 }
		a.Lease, a.SharedByThreads, a.Reenter, a.NoReadInWrite = "renewed", true, reenter, true
		a.MaxClockSkew = 250 * time.Millisecond
		a.Downgrade = func(ctx context.Context, lock string, c call) (string, error) {
			return y.ask(ctx, "downgrade", lock, c)
		}
		a.Close = func() error { return ask(context.Background(), "close", "-") }
		a.Disconnect = func() { _ = ask(context.Background(), "disconnect", "-") }
		a.Promises = func(env lockproof.Env) map[string]any {
			return map[string]any{"shortest_lease": env.TTL.String(), "tokens": true}
		}
	case "skewed":
		a.SetWallOffset = func(offset time.Duration) { fmt.Println("offset", offset) }
	case "asking":
		a.Shared, a.Reenter = true, reenter
		a.Remaining = func(string) time.Duration { return 7 * time.Second }
		a.IsValid = func(ctx context.Context, lock string) (bool, error) {
			err := ask(ctx, "valid", lock)
			if errors.Is(err, lockproof.ErrHeld) {
				return false, nil
			}
			return true, err
		}
	}
	return a
}
