package program_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/subjects/program"
	"github.com/lockproof/lockproof/internal/subjects/protocol"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// script is a program that answers each request with lines, in which ID and NOW are replaced by
// the request's id and the reading of the clock.
type script struct {
	now     func() time.Duration
	answer  func(protocol.Request) []string
	lines   chan string // to the harness
	stopped chan struct{}
}

func (s *script) say(text string, id int64) {
	text = strings.ReplaceAll(text, "ID", fmt.Sprint(id))
	s.lines <- strings.ReplaceAll(text, "NOW", fmt.Sprint(int64(s.now())))
}

func (s *script) Send(line []byte) error {
	r, err := protocol.DecodeRequest(line)
	if err != nil {
		return err
	}
	for _, text := range s.answer(r) {
		s.say(text, r.ID)
	}
	return nil
}

func (*script) Output() string { return "last words" }

func (s *script) Receive() ([]byte, error) {
	select {
	case line := <-s.lines:
		if line == "exit" {
			return nil, errors.New("exited unexpectedly")
		}
		return []byte(line), nil
	case <-s.stopped:
		return nil, program.ErrStopped
	}
}

func (s *script) Close() { close(s.stopped) }

// play runs f with a client whose program follows a script. It returns the error passed to
// Env.Fail, if any.
func play(t *testing.T, answer func(protocol.Request) []string, f func(t *testing.T, c *program.Client, s *script)) (failed error) {
	t.Helper()
	return playWith(t, []protocol.Capability{protocol.CanRenew}, answer, f)
}

// playWith is like play, for a program with the given capabilities.
func playWith(t *testing.T, can []protocol.Capability, answer func(protocol.Request) []string, f func(*testing.T, *program.Client, *script)) (failed error) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		started := time.Now()
		now := func() time.Duration { return time.Since(started) }
		clock := live.NewClock(now, live.ClockConfig{Now: time.Hour})
		rt := live.NewRuntime(clock)
		s := &script{now: clock.Monotonic, answer: answer, lines: make(chan string, 1<<15), stopped: make(chan struct{})}
		env := subject.Env{
			Owner: "c0", Runtime: rt, Monotonic: clock.Monotonic, Settings: subject.Settings{TTL: 10 * time.Second},
			Fail: func(err error) { failed = err }, Observe: nopObserver{},
		}
		c := program.Start(env, s, can)
		f(t, c, s)
		s.Close()
		synctest.Wait()
		rt.Kill(nil)
		if err := rt.Wait(t.Context()); err != nil {
			t.Error(err)
		}
	})
	return failed
}

type nopObserver struct{}

func (nopObserver) RenewInvoked(subject.Lease)               {}
func (nopObserver) RenewReturned(subject.Lease, error, bool) {}

// respondWith accepts Init and responds to any other request with text.
func respondWith(text ...string) func(protocol.Request) []string {
	return func(r protocol.Request) []string {
		if r.Type == protocol.Init {
			return []string{`{"type":"ok","id":ID,"protocol":1}`}
		}
		return text
	}
}

func TestGrantUsesProgramTimestamp(t *testing.T) {
	for name, test := range map[string]struct {
		answer string
		until  time.Duration // after the answer was sent
	}{
		"with a reading":    {`{"type":"ok","id":ID,"token":7,"at_ns":NOW,"valid_ns":5000000000}`, 5 * time.Second},
		"without a reading": {`{"type":"ok","id":ID,"token":7,"valid_ns":5000000000}`, 4 * time.Second},
		"of another clock":  {`{"type":"ok","id":ID,"token":7,"at_ns":12,"valid_ns":5000000000}`, 4 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			failed := play(t, respondWith(), func(t *testing.T, c *program.Client, s *script) {
				go func() {
					time.Sleep(time.Second) // the request was sent one second before
					s.say(test.answer, 2)
				}()
				l, err := c.Acquire(t.Context(), "a", subject.Options{})
				if err != nil {
					t.Error(err)
					return
				}
				until, bounded := l.ValidUntil()
				if want := s.now() + test.until; l.Token() != 7 || !bounded || until != want {
					t.Errorf("token %d, valid until %v (%v), want %v", l.Token(), until, bounded, want)
				}
			})
			if failed != nil {
				t.Error(failed)
			}
		})
	}
}

func TestCallTimes(t *testing.T) {
	const missing, us = time.Duration(-1 << 62), time.Microsecond
	// Times are relative to the request, which is answered after one second.
	for name, test := range map[string]struct{ started, ended, at, start, grantEnd, releaseEnd time.Duration }{
		"within the request": {7 * us, 9 * us, 20 * us, 7 * us, 9 * us, 9 * us},
		"within tolerance":   {-300 * us, time.Second + us, missing, -300 * us, time.Second + us, time.Second + us},
		"of another clock":   {-time.Minute, time.Minute, 20 * us, missing, missing, missing},
		"only at_ns":         {missing, missing, 20 * us, missing, 20 * us, missing},
		"none":               {missing, missing, missing, missing, missing, missing},
	} {
		t.Run(name, func(t *testing.T) {
			failed := play(t, respondWith(), func(t *testing.T, c *program.Client, s *script) {
				var sent time.Duration
				reading := func(d time.Duration) time.Duration {
					if d == missing {
						return 0
					}
					return sent + d
				}
				answer := func(id int64) {
					sent = s.now()
					line := fmt.Sprintf(`{"type":"ok","id":ID,"started_ns":%d,"ended_ns":%d,"at_ns":%d}`,
						reading(test.started), reading(test.ended), reading(test.at))
					time.AfterFunc(time.Second, func() { s.say(line, id) })
				}
				answer(2)
				l, err := c.Acquire(t.Context(), "a", subject.Options{})
				if err != nil {
					t.Fatal(err)
				}
				want := subjects.CallTimes{Start: reading(test.start), End: reading(test.grantEnd)}
				if got := l.(subjects.Timed).AcquireTimes(); got != want {
					t.Errorf("AcquireTimes() = %v, want %v", got, want)
				}
				answer(3)
				err = l.Release(t.Context())
				want = subjects.CallTimes{Start: reading(test.start), End: reading(test.releaseEnd)}
				if got := l.(subjects.Timed).ReleaseTimes(); err != nil || got != want {
					t.Errorf("ReleaseTimes() = %v after %v, want %v", got, err, want)
				}
			})
			if failed != nil {
				t.Error(failed)
			}
		})
	}
}

// Most libraries clamp the remaining time at 0, which does not say when the lease ended.
func TestZeroValidityDoesNotExtendLease(t *testing.T) {
	for name, test := range map[string]struct {
		grant, check string        // the validity in the answers; checks follow after 3 s and 6 s
		until        time.Duration // after the grant
	}{
		"after the deadline":  {`,"valid_ns":1000000000`, "0", time.Second},
		"before the deadline": {`,"valid_ns":9000000000`, "0", 3 * time.Second},
		"without a deadline":  {"", "0", 3 * time.Second},
		"still valid":         {`,"valid_ns":1000000000`, "1", 6*time.Second + 1},
		"negative":            {`,"valid_ns":1000000000`, "-1000000000", 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			failed := play(t, func(r protocol.Request) []string {
				if r.Type == protocol.Check {
					return []string{`{"type":"ok","id":ID,"at_ns":NOW,"valid_ns":` + test.check + `}`}
				}
				return respondWith(`{"type":"ok","id":ID,"at_ns":NOW` + test.grant + `}`)(r)
			}, func(t *testing.T, c *program.Client, s *script) {
				l, err := c.Acquire(t.Context(), "a", subject.Options{})
				if err != nil {
					t.Error(err)
					return
				}
				granted := s.now()
				for range 2 {
					time.Sleep(3 * time.Second)
					if err := l.(subjects.Remote).Check(t.Context()); err != nil {
						t.Error(err)
					}
				}
				if until, bounded := l.ValidUntil(); !bounded || until-granted != test.until {
					t.Errorf("valid for %v (%v), want %v", until-granted, bounded, test.until)
				}
			})
			if failed != nil {
				t.Error(failed)
			}
		})
	}
}

func TestResponseErrors(t *testing.T) {
	for text, want := range map[string]error{
		`{"type":"held","id":ID,"holder":"c3","token":4,"free_in_ns":5}`:                  lock.ErrHeld,
		`{"type":"error","id":ID,"message":"no","definite":true}`:                         lock.ErrUnavailable,
		`{"type":"error","id":ID,"message":"no","refused":true}`:                          lock.ErrRefused,
		`{"type":"error","id":ID,"message":"too late","definite":true,"wait_limit":true}`: lock.ErrWaitLimit,
	} {
		failed := play(t, respondWith(text), func(t *testing.T, c *program.Client, _ *script) {
			if _, err := c.Acquire(t.Context(), "a", subject.Options{Try: true}); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", text, err, want)
			}
		})
		if failed != nil {
			t.Error(failed)
		}
	}
	_ = play(t, respondWith(`{"type":"error","id":ID,"message":"timeout"}`), func(t *testing.T, c *program.Client, _ *script) {
		if _, err := c.Acquire(t.Context(), "a", subject.Options{}); err == nil || lock.Definite(err) || err.Error() != "timeout" {
			t.Errorf("%v is definite, want an error that leaves the acquire in doubt", err)
		}
	})
}

func TestCancelWaitsForResponse(t *testing.T) {
	failed := play(t, func(r protocol.Request) []string {
		switch r.Type {
		case protocol.Init:
			return []string{`{"type":"ok","id":ID,"protocol":1}`}
		case protocol.Cancel:
			return []string{`{"type":"ok","id":ID,"token":9}`}
		}
		return nil
	}, func(t *testing.T, c *program.Client, _ *script) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		l, err := c.Acquire(ctx, "a", subject.Options{})
		if err != nil || l.Token() != 9 {
			t.Errorf("%v, %v: want the grant that raced with the cancellation", l, err)
		}
	})
	if failed != nil {
		t.Error(failed)
	}
}

// A release or renewal may ignore its cancellation for any time, but ends with the client.
func TestCancelReleaseAndRenew(t *testing.T) {
	var sent []string
	failed := play(t, func(r protocol.Request) []string {
		sent = append(sent, fmt.Sprint(r.Type, " ", r.ID))
		if r.ID > 2 {
			return nil
		}
		return respondWith(`{"type":"ok","id":ID}`)(r)
	}, func(t *testing.T, c *program.Client, s *script) {
		l, _ := c.Acquire(t.Context(), "a", subject.Options{})
		for i, step := range []struct {
			call         func(context.Context) error
			answer, want string
		}{
			{l.(subject.Renewer).Renew, `{"type":"error","id":ID,"message":"gave up"}`, "gave up"},
			{l.Release, `{"type":"error","id":ID,"message":"gave up"}`, "gave up"},
			{l.Release, "exit", "the program exited unexpectedly"},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			time.AfterFunc(time.Minute, func() { s.say(step.answer, int64(3+i)) })
			if err := step.call(ctx); fmt.Sprint(err) != step.want {
				t.Errorf("call %d: %v, want %s", i, err, step.want)
			}
			cancel()
		}
	})
	want := "init 1, acquire 2, renew 3, cancel 3, release 4, cancel 4, release 5, cancel 5"
	if got := strings.Join(sent, ", "); got != want {
		t.Errorf("sent %s (%v), want %s", got, failed, want)
	}
}

func TestLossAfterFailedRelease(t *testing.T) {
	_ = play(t, func(r protocol.Request) []string {
		if r.Type == protocol.Release {
			return []string{`{"type":"error","id":ID}`}
		}
		return respondWith(`{"type":"ok","id":ID}`)(r)
	}, func(t *testing.T, c *program.Client, s *script) {
		l, _ := c.Acquire(t.Context(), "a", subject.Options{})
		_ = l.Release(t.Context())
		s.say(`{"type":"lost","lease":2}`, 0)
		synctest.Wait()
		if cause := context.Cause(l.Lost()); !errors.Is(cause, lock.ErrLost) {
			t.Errorf("the lease ended with %v", cause)
		}
	})
}

func TestLossUsesProgramTimestamp(t *testing.T) {
	failed := play(t, respondWith(`{"type":"ok","id":ID,"at_ns":NOW,"valid_ns":5000000000}`), func(t *testing.T, c *program.Client, s *script) {
		l, err := c.Acquire(t.Context(), "a", subject.Options{})
		if err != nil {
			t.Error(err)
			return
		}
		time.Sleep(time.Second)
		since := s.now()
		line := fmt.Sprintf(`{"type":"lost","lease":2,"at_ns":NOW,"since_ns":%d}`, int64(since))
		time.Sleep(time.Second)
		s.say(line, 0)
		synctest.Wait()
		if r := l.(subjects.Remote).Report(); !errors.Is(context.Cause(l.Lost()), lock.ErrLost) || r.HeldUntil != since {
			t.Errorf("cause %v, believed until %v, want %v", context.Cause(l.Lost()), r.HeldUntil, since)
		}
	})
	if failed != nil {
		t.Error(failed)
	}
}

func TestProtocolViolationFailsRun(t *testing.T) {
	for want, answer := range map[string]func(protocol.Request) []string{
		`speaks version 2 of the subject protocol`:   func(protocol.Request) []string { return []string{`{"type":"ok","id":ID,"protocol":2}`} },
		`failed to start: no licence`:                func(protocol.Request) []string { return []string{`{"type":"error","id":ID,"message":"no licence"}`} },
		`did not answer "init" within 10s`:           func(protocol.Request) []string { return nil },
		"last output of the program:\nlast words":    func(protocol.Request) []string { return nil },
		`wrote an invalid message`:                   respondWith("Hello, world!"),
		`unknown field "vaild_ns"`:                   respondWith(`{"type":"ok","id":ID,"vaild_ns":5}`),
		`responded to a request that was never sent`: respondWith(`{"type":"ok","id":77}`),
		`a second response`:                          respondWith(`{"type":"ok","id":ID}`, `{"type":"ok","id":ID}`),
		`invalid response to "acquire"`:              respondWith(`{"type":"lost","id":ID}`),
		`a lease that was never granted`:             respondWith(`{"type":"lost","lease":77}`),
		`exited unexpectedly`:                        respondWith("exit"),
		`more than 10000 unsolicited messages`: func(r protocol.Request) []string {
			var flood []string
			for range 10_001 {
				flood = append(flood, `{"type":"renewed","lease":1}`)
			}
			return flood
		},
	} {
		failed := play(t, answer, func(t *testing.T, c *program.Client, _ *script) {
			_, _ = c.Acquire(t.Context(), "a", subject.Options{})
			synctest.Wait()
		})
		var programErr *program.Error
		if !errors.As(failed, &programErr) || !strings.HasPrefix(failed.Error(), "the program ") || !strings.Contains(failed.Error(), want) {
			t.Errorf("the run ended with %v, want %q", failed, want)
		}
	}
}

// If Check could fail, the lease would appear to end at its last report.
func TestCheckMustNotFail(t *testing.T) {
	failed := play(t, func(r protocol.Request) []string {
		if r.Type == protocol.Check {
			return []string{`{"type":"error","id":ID,"message":"KeyError"}`}
		}
		return respondWith(`{"type":"ok","id":ID}`)(r)
	}, func(t *testing.T, c *program.Client, _ *script) {
		l, err := c.Acquire(t.Context(), "a", subject.Options{})
		if err != nil {
			t.Fatal(err)
		}
		_ = l.(subjects.Remote).Check(t.Context())
		synctest.Wait()
	})
	if failed == nil || !strings.Contains(failed.Error(), "KeyError") {
		t.Errorf("the run ended with %v, want the program's message", failed)
	}
}

// The workload downgrades any lease that can, so only a declared exclusive lease may.
func TestOptionalInterfaces(t *testing.T) {
	for _, can := range [][]protocol.Capability{nil, {protocol.CanRenew}, {protocol.CanDowngrade}, {protocol.CanRenew, protocol.CanDowngrade}} {
		_ = playWith(t, can, respondWith(`{"type":"ok","id":ID}`), func(t *testing.T, c *program.Client, _ *script) {
			for _, shared := range []bool{false, true} {
				l, _ := c.Acquire(t.Context(), "a", subject.Options{Shared: shared})
				_, renews := l.(subject.Renewer)
				_, downgrades := l.(subject.Downgrader)
				if renews != slices.Contains(can, protocol.CanRenew) || downgrades != (slices.Contains(can, protocol.CanDowngrade) && !shared) {
					t.Errorf("%v, shared %t: renews %t, downgrades %t", can, shared, renews, downgrades)
				}
				if _, err := l.(subject.Reentrant).Reenter(t.Context()); !errors.Is(err, errors.ErrUnsupported) {
					t.Errorf("%v: Reenter returned %v", can, err)
				}
			}
		})
	}
}

func TestReenterAndDowngrade(t *testing.T) {
	var sent []string
	failed := playWith(t, []protocol.Capability{protocol.CanReenter, protocol.CanDowngrade}, func(r protocol.Request) []string {
		sent = append(sent, fmt.Sprint(r.Type, " ", r.ID, " ", r.Lease))
		if r.Type == protocol.Reenter {
			return nil // until it is canceled
		}
		return respondWith(`{"type":"ok","id":ID,"token":ID}`)(r)
	}, func(t *testing.T, c *program.Client, _ *script) {
		outer, _ := c.Acquire(t.Context(), "a", subject.Options{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		inner, err := outer.(subject.Reentrant).Reenter(ctx)
		if err != nil || inner.Token() != 3 || inner.Release(t.Context()) != nil || outer.Lost().Err() != nil {
			t.Errorf("Reenter: %v; the outer lease: %v", err, context.Cause(outer.Lost()))
		}
		reader, err := outer.(subject.Downgrader).Downgrade(t.Context())
		_, again := reader.(subject.Downgrader)
		if err != nil || again || reader.Lost().Err() != nil || !errors.Is(context.Cause(outer.Lost()), lock.ErrReleased) {
			t.Errorf("Downgrade: %v, again %t; the writer: %v", err, again, context.Cause(outer.Lost()))
		}
		_ = reader.Release(t.Context())
	})
	want := "init 1 0, acquire 2 0, reenter 3 2, cancel 3 0, release 4 3, downgrade 5 2, release 6 5"
	if got := strings.Join(sent, ", "); failed != nil || got != want {
		t.Errorf("sent %s (%v), want %s", got, failed, want)
	}
}

func TestReenterShared(t *testing.T) {
	var last protocol.Request
	can := []protocol.Capability{protocol.CanReadInWrite, protocol.CanDowngrade}
	_ = playWith(t, can, func(r protocol.Request) []string {
		last = r
		return respondWith(`{"type":"ok","id":ID}`)(r)
	}, func(t *testing.T, c *program.Client, _ *script) {
		outer, _ := c.Acquire(t.Context(), "a", subject.Options{})
		writer, ok := outer.(subject.ReadReentrant)
		if !ok {
			t.Error("the lease is no ReadReentrant")
			return
		}
		inner, err := writer.ReenterShared(t.Context())
		_, exclusive := inner.(subject.Downgrader)
		if err != nil || exclusive || last != (protocol.Request{Type: protocol.Reenter, ID: 3, Lease: 2, Shared: true}) {
			t.Errorf("sent %+v, and got %v, exclusive %t", last, err, exclusive)
		}
	})
}

func TestFailedReenterIsNoLossSignal(t *testing.T) {
	_ = playWith(t, []protocol.Capability{protocol.CanReenter}, func(r protocol.Request) []string {
		if r.Type == protocol.Reenter {
			return []string{`{"type":"lost","id":ID}`}
		}
		return respondWith(`{"type":"ok","id":ID}`)(r)
	}, func(t *testing.T, c *program.Client, _ *script) {
		outer, _ := c.Acquire(t.Context(), "a", subject.Options{})
		if _, err := outer.(subject.Reentrant).Reenter(t.Context()); !errors.Is(err, lock.ErrLost) || outer.Lost().Err() != nil {
			t.Errorf("Reenter returned %v; the outer lease: %v", err, context.Cause(outer.Lost()))
		}
	})
}

func TestDescribe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started := time.Now()
		rt := live.NewRuntime(live.NewClock(func() time.Duration { return time.Since(started) }, live.ClockConfig{}))
		describe := func(promises string) (program.Description, error) {
			s := &script{now: rt.Now, lines: make(chan string, 1), stopped: make(chan struct{})}
			s.answer = func(r protocol.Request) []string {
				if r.Settings.TTL != time.Second {
					t.Errorf("asked with %+v", r.Settings)
				}
				return []string{`{"type":"ok","id":ID,"protocol":1,"name":"x 1.2","can":["close"],"promises":` + promises + `}`}
			}
			return program.Describe(t.Context(), rt, s, subject.Settings{TTL: time.Second})
		}
		d, err := describe(`{"shortest_lease":"900ms","tokens":true}`)
		if text, _ := json.Marshal(d); err != nil || d.Name != "x 1.2" || d.Promises.ShortestLease != 900*time.Millisecond || !d.Promises.Tokens {
			t.Errorf("%s, %v", text, err)
		}
		if _, err := describe(`{"fenced_only":true}`); err == nil || !strings.Contains(err.Error(), "needs tokens") {
			t.Error(err)
		}
		if _, err := describe(`{},"can":["share"]`); err == nil || !strings.Contains(err.Error(), `unknown capability "share"`) {
			t.Errorf("a misspelled capability: %v", err)
		}
		for text, want := range map[string]string{
			`{},"can":["downgrade"]`: `without "shared"`, `{"holders":2},"permits":3`: "3 permits, but promises 2", `{},"permits":-1`: "-1 permits",
			`{},"can":["read_in_write"]`: `without "shared"`, `{},"lease_kind":"renew"`: `unknown kind of lease "renew"`,
			`{"no_retake":true},"shared_by_threads":true`:       "contradicts the promise no_retake",
			`{"shortest_lease":"1s"},"lease_kind":"permanent"`:  "never expires, but the promise shortest_lease is 1s",
			`{"shortest_lease":"forever"},"lease_kind":"fixed"`: "needs a permanent lease",
		} {
			if _, err := describe(text); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", text, err, want)
			}
		}
		d, err = describe(`{},"can":["shared","read_in_write"],"lease_kind":"connection","shared_by_threads":true`)
		if s := d.Subject("x"); err != nil || !s.ReadInWrite || s.Contract != (history.Contract{Lease: history.Connection, SharedByThreads: true}) {
			t.Errorf("%+v, %v; want a read inside a write, and the contract", d, err)
		}
		for text, want := range map[string]string{
			`{}`:                     "0 false false false",
			`{"loss_notice":true}`:   "0 true false false",
			`{},"can":["reentrant"]`: "0 false true false",
			`{},"permits":3,"can":["loss","shared","downgrade"]`: "3 true false true",
		} {
			d, err := describe(text)
			if s := d.Subject("x"); err != nil || fmt.Sprint(d.Promises.Holders, s.LossSignal, s.Reentrant, s.Downgrades) != want {
				t.Errorf("%s: %+v, %v; want holders, loss signal, reentrancy and downgrade to be %s", text, d, err, want)
			}
		}
	})
}

// Ending the program would free a lock that its close has wrongly kept. But the program may exit by itself.
func TestCloseLeavesTheProgramRunning(t *testing.T) {
	for _, after := range []string{`{"type":"lost","lease":99}`, "exit"} {
		answer := func(r protocol.Request) []string {
			if r.Type == protocol.Close {
				return []string{`{"type":"ok","id":ID}`, after}
			}
			return []string{`{"type":"ok","id":ID,"protocol":1}`}
		}
		failed := playWith(t, []protocol.Capability{protocol.CanClose}, answer, func(t *testing.T, c *program.Client, s *script) {
			if err := c.Locker().(subject.Closer).Close(t.Context()); err != nil {
				t.Error(err)
			}
			select {
			case <-s.stopped:
				t.Fatal("the program was ended")
			default:
			}
			if _, err := c.Acquire(t.Context(), "a", subject.Options{}); !errors.Is(err, program.ErrStopped) {
				t.Errorf("an acquire after the close returned %v", err)
			}
		})
		if failed != nil {
			t.Errorf("after %s: %v", after, failed)
		}
	}
}
