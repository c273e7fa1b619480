package lock

import (
	"context"
	"log/slog"
	"time"
)

// races counts the writes in a row that a client has lost to others.
type races struct {
	lost  int
	since time.Duration // when the first of them was sent
}

func (r *races) lose(sentAt time.Duration) {
	r.lost++
	if r.lost == 1 {
		r.since = sentAt
	}
}

// outrun reports whether other clients write so often that retrying is not enough. One
// conflict may only mean that the client's view was old.
func (r *races) outrun(c *Client) bool { return r.lost >= 2 && c.rt.Now()-r.since >= c.cfg.instant() }

// backOff sleeps for a random time after a repeated conflict. The window doubles with each
// one, up to a round trip for each client of a full queue.
func (r *races) backOff(ctx context.Context, c *Client) error {
	if r.lost < 2 {
		return nil
	}
	slots := time.Duration(min(1<<min(r.lost-1, 30), maxQueue))
	slot := max(c.roundTrip(), time.Microsecond) // a coarse clock may measure 0
	return c.rt.Sleep(ctx, time.Duration(c.rt.Uint64()%uint64(min(slots*slot, c.cfg.PollEvery))))
}

// errorBackoff returns how long to sleep after n consecutive failed requests: from limit/16,
// doubling up to limit, ±25 %. r is a random number.
func errorBackoff(n int, limit time.Duration, r uint64) time.Duration {
	d := limit >> max(0, 5-n)
	return d - d/4 + time.Duration(r%uint64(d/2+1))
}

// afterFailures backs off after n consecutive failed requests, and reports whether ctx allows
// another try.
func (c *Client) afterFailures(ctx context.Context, n int) bool {
	return c.rt.Sleep(ctx, errorBackoff(n, c.cfg.PollEvery, c.rt.Uint64())) == nil
}

// logRetry logs the nth consecutive failure. Only the first of an outage is a warning.
func (c *Client) logRetry(ctx context.Context, op, name string, n int, err error) {
	level := slog.LevelDebug
	if n == 1 {
		level = slog.LevelWarn
	}
	c.log.Log(ctx, level, op+": retrying", "lock", name, "failures", n, "error", err)
}
