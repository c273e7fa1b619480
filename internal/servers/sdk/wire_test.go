//go:build sdk

package sdk_test

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/servers/sdk"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/wire"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/sim"
)

// The decoders follow the traffic between real SDKs and real servers, and the SDKs understand a
// rejection.
func TestRequestsAreDecoded(t *testing.T) {
	slow.Test(t)
	for name, c := range map[string]struct {
		want    string // matches the requests of a write, a conflicting write and a read
		rejects bool
	}{
		"redis":    {`(?s)EVAL(SHA)? [0-9a-f]{4} \([a-z ]+\) \S*key .*first.*second.*key "" -> .*first`, true},
		"postgres": {`(?s)first.* -> \w+ [0 ]*1.*second.*SELECT .* -> SELECT 1 \(.*first`, true},
		"nats":     {`(?s)KV.Create key first -> revision \d+.*KV.Create key second -> error 10071.*KV.Get key -> revision \d+: first`, true},
		"dynamodb": {`(?s)Item .*first.* -> OK.*second.* -> error ConditionalCheckFailedException.*GetItem .* -> .*first`, true},
		"etcd":     {`(?s)KV/Txn .* -> \d+ bytes.*KV/Txn .* -> \d+ bytes.*KV/Range .* -> \d+ bytes`, false},
	} {
		t.Run(name, func(t *testing.T) {
			conn, log, proxy := logged(t, name)
			store := conn.Store
			if _, err := store.CompareAndSwap(t.Context(), "key", "", []byte("first")); err != nil {
				t.Fatal(err)
			}
			if _, err := store.CompareAndSwap(t.Context(), "key", "", []byte("second")); !errors.Is(err, lock.ErrConflict) {
				t.Fatal(err)
			}
			get(t, store, "key")
			if c.rejects {
				rejectRead(t, store, proxy)
			}
			var text strings.Builder
			for _, r := range log.Since(0) {
				if r.Opaque {
					t.Errorf("%q is opaque", r.Text)
				}
				if !r.Background {
					fmt.Fprintln(&text, r.Text, "->", r.Reply)
				}
			}
			t.Log("\n" + text.String())
			if !regexp.MustCompile(c.want).MatchString(text.String()) {
				t.Errorf("the requests do not match %s", c.want)
			}
		})
	}
}

// A transaction that gets a conflict fails on the server too, and can be repeated on its connection.
func TestPostgresConflict(t *testing.T) {
	slow.Test(t)
	c, _, p := logged(t, "postgres")
	url := fmt.Sprintf("postgres://%s:%s@%s/postgres?sslmode=disable", c.Access.User, c.Access.Password, p.Addr())
	targets := live.Targets{Clients: []live.Client{{Proxies: []*live.Proxy{p}}}}
	// The second mode is that of lib/pq.
	for _, mode := range []string{"simple_protocol", "describe_exec", "cache_statement", "exec"} {
		for _, op := range []string{"INSERT", "COMMIT"} {
			t.Run(mode+"/"+op, func(t *testing.T) {
				ctx := t.Context()
				conn, err := pgx.Connect(ctx, url+"&default_query_exec_mode="+mode)
				must(t, err)
				defer conn.Close(ctx)
				exec := func(sql string, args ...any) error { _, err := conn.Exec(ctx, sql, args...); return err }
				attempt := func() error {
					return errors.Join(exec("BEGIN ISOLATION LEVEL SERIALIZABLE"), exec("UPDATE t SET n = n + 1"), exec("INSERT INTO t VALUES ($1)", 10), exec("COMMIT"))
				}
				must(t, exec("CREATE TEMPORARY TABLE t AS SELECT 0 AS n"))
				end, err := targets.Inject(fault.Fault{Effect: fault.ConflictReply, Op: op, Nth: 1}, nil)
				must(t, err)
				if err := attempt(); !strings.Contains(fmt.Sprint(err), "SQLSTATE 40001") || conn.PgConn().TxStatus() != 'I' {
					t.Errorf("got %v and status %c", err, conn.PgConn().TxStatus())
				}
				must(t, errors.Join(end(), attempt()))
				var sum int
				must(t, conn.QueryRow(ctx, "SELECT sum(n) FROM t").Scan(&sum))
				if sum != 11 {
					t.Errorf("the sum is %d, which is not that of one transaction", sum)
				}
			})
		}
	}
}

// logged connects to a new server through a proxy that logs the requests.
func logged(t *testing.T, name string) (*backend.Connection, *wire.Log, *live.Proxy) {
	t.Helper()
	k, err := backend.Find(sdk.All(), name)
	if err != nil {
		t.Fatal(err)
	}
	opened, start := open(t, k), time.Now()
	log := wire.NewLog(func() time.Duration { return time.Since(start) }, nil)
	p, err := live.NewProxy(opened.Address(0), live.ProxyConfig{Name: "c0", Chooser: live.NewSyncChooser(sim.NewRandom(1)), Log: log, Protocol: k.Protocol})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	c, err := opened.Connect(t.Context(), 0, p.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, log, p
}

// rejectRead checks that a rejected read returns without a deadline, and that the next one works.
func rejectRead(t *testing.T, store lock.Store, p *live.Proxy) {
	t.Helper()
	fired := make(chan struct{})
	targets := live.Targets{Clients: []live.Client{{Proxies: []*live.Proxy{p}}}}
	end, err := targets.Inject(fault.Fault{Effect: fault.ErrorReply, Nth: 1}, func() { close(fired) })
	if err != nil {
		t.Fatal(err)
	}
	_, err = store.Get(t.Context(), "key")
	t.Log("a rejected read returns", err) // nil if the SDK retries
	select {
	case <-fired:
	default:
		t.Error("the read was not rejected")
	}
	if err := end(); err != nil {
		t.Fatal(err)
	}
	if got := get(t, store, "key"); got != "first" {
		t.Errorf("after a rejection the value is %q", got)
	}
}
