package adapter_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockproof/lockproof/bench/peers/adapter"
	"github.com/lockproof/lockproof/lock"
)

func TestDialerCut(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	var dialer adapter.Dialer
	closed, err := dialer.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if err := closed.Close(); err != nil {
		t.Fatal(err)
	}
	open, err := dialer.DialContext(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	dialer.Cut()
	dialer.Cut()
	if _, err := open.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("read after Cut: %v", err)
	}
	if _, err := dialer.Dial("tcp", listener.Addr().String()); err == nil {
		t.Error("Dial succeeded after Cut")
	}
}

func TestRenewerRenewsUntilStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		renewals := 0
		k := adapter.StartRenewer(3*time.Second, time.Second, func(context.Context) (bool, error) { renewals++; return false, nil })
		time.Sleep(10*time.Second + time.Millisecond)
		k.Stop()
		k.Stop()
		if renewals != 10 || k.Lost().Err() != nil {
			t.Errorf("%d renewals, lost: %v", renewals, k.Lost().Err())
		}
	})
}

func TestRenewerSignalsLoss(t *testing.T) {
	failing := func(context.Context) (bool, error) { return false, errors.New("no answer") }
	for name, c := range map[string]struct {
		every time.Duration
		renew func(context.Context) (bool, error)
		after time.Duration
	}{
		"taken":        {time.Second, func(context.Context) (bool, error) { return true, nil }, time.Second},
		"unanswered":   {time.Second, failing, 3 * time.Second},
		"hanging":      {time.Second, func(ctx context.Context) (bool, error) { <-ctx.Done(); return false, ctx.Err() }, 3 * time.Second},
		"never meant":  {0, failing, 3 * time.Second},
		"odd interval": {2 * time.Second, failing, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begun := time.Now()
				k := adapter.StartRenewer(3*time.Second, c.every, c.renew)
				defer k.Stop()
				<-k.Lost().Done()
				if took := time.Since(begun); took < c.after || took > c.after+c.every {
					t.Errorf("lost after %s, want %s", took, c.after)
				}
				if !errors.Is(context.Cause(k.Lost()), lock.ErrLost) {
					t.Error(context.Cause(k.Lost()))
				}
			})
		})
	}
}
