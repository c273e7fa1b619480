//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
)

// operated is a store with the means to use it as a holder and as an operator.
type operated struct {
	*testing.T
	server testServer
	store  lock.Store
}

func newOperated(t *testing.T) operated {
	t.Parallel()
	s := startNATS(t)
	o := connect.Options{Server: s.address, Logger: slog.New(slog.DiscardHandler)}
	store, closeStore, err := s.kind(t).Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(closeStore)
	return operated{t, s, store}
}

func (o operated) acquire(owner, name string, options ...lock.Option) *lock.Lease {
	o.Helper()
	client, err := lock.New(o.store, lock.Config{Owner: owner, TTL: time.Hour})
	if err != nil {
		o.Fatal(err)
	}
	o.Cleanup(func() { _ = client.Close(context.Background()) })
	lease, err := client.TryAcquire(o.Context(), name, options...)
	if err != nil {
		o.Fatal(err)
	}
	return lease
}

// want runs an operator's command, checks its exit code and what it says, and returns its output.
func (o operated) want(line string, code int, says ...string) string {
	o.Helper()
	got, stdout, stderr := lockrun(append(strings.Fields(line), "--backend=nats", "--server", o.server.address)...)
	if got != code {
		o.Fatalf("%s: exit code %d, want %d\n%s%s", line, got, code, stdout, stderr)
	}
	for _, text := range says {
		if !strings.Contains(stdout+stderr, text) {
			o.Errorf("%s: no %q in\n%s%s", line, text, stdout, stderr)
		}
	}
	return stdout
}

func (o operated) inspect(name string) (v lockView) {
	o.Helper()
	if err := json.Unmarshal([]byte(o.want("inspect --json --lock "+name, exitOK)), &v); err != nil {
		o.Fatal(err)
	}
	return v
}

func TestOperateList(t *testing.T) {
	o := newOperated(t)
	o.want("list", exitOK, "No locks found.")
	o.want("list --json", exitOK, "[]")
	o.acquire("ann", "job.a")
	o.acquire("bob", "job.b", lock.WithMode(lock.Shared))
	released := o.acquire("cat", "other").Release(t.Context())
	_, written := o.store.CompareAndSwap(t.Context(), "foreign", "", []byte("text"))
	if err := errors.Join(released, written); err != nil {
		t.Fatal(err)
	}
	o.want("list", exitOK, `LOCK     TOKEN  WAITERS  STATE
foreign      0        0  unreadable
job.a        1        0  held by "ann"
job.b        1        0  shared by 1 reader
other        1        0  free
`)
	o.want("list --prefix oth --json", exitOK, `[{"name":"other","token":1,"holders":[],"waiters":[]}]`)
	o.want("inspect --lock foreign", exitInternal, "not a lock record")
}

// refusingStore refuses to read the key "a", as a backend does if another program wrote it.
type refusingStore struct{ *memory.Store }

func (s refusingStore) Get(ctx context.Context, key string) (lock.Record, error) {
	if key == "a" {
		return lock.Record{}, lock.ErrRefused
	}
	return s.Store.Get(ctx, key)
}

func TestOperateListShowsRefusedKey(t *testing.T) {
	store := refusingStore{memory.New()}
	for _, key := range []string{"a", "b"} {
		if _, err := store.Put(t.Context(), key, []byte(`{"v":1,"token":3}`)); err != nil {
			t.Fatal(err)
		}
	}
	client, err := lock.New(store, lock.Config{})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	err = new(operator).list(t.Context(), client, &out)
	const want = "LOCK  TOKEN  WAITERS  STATE\na         0        0  unreadable\nb         3        0  free\n"
	if err != nil || out.String() != want {
		t.Errorf("%v, with this output:\n%s", err, &out)
	}
}

func TestOperateListNeedsLister(t *testing.T) {
	client, err := lock.New(struct{ lock.Store }{memory.New()}, lock.Config{})
	if err != nil {
		t.Fatal(err)
	}
	err = new(operator).list(t.Context(), client, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "cannot list") {
		t.Error(err)
	}
}

func TestOperateOutputIsSafe(t *testing.T) {
	evil := "\x1b[2J\n\u009b\u202e" + strings.Repeat("錠", 60)
	v := viewOf(lock.Info{
		Name: evil, Token: 1 << 63, Data: []byte(evil + "\xff"), Attributes: map[string]string{evil: evil},
		Holders: []lock.HolderInfo{{ID: evil, Owner: evil}}, Queue: []lock.WaiterInfo{{Owner: evil}},
	})
	var out strings.Builder
	if err := new(operator).print(&out, nil, v.details()); err != nil {
		t.Fatal(err)
	}
	rows := table([]lockView{v})
	wantFitsScreen(t, out.String()+rows)
	if strings.Count(rows, "\n") != 2 {
		t.Errorf("want a heading and one row:\n%s", rows)
	}
}

func TestOperateCreatesNothing(t *testing.T) {
	o := newOperated(t)
	o.want("inspect --lock a", exitNotFound, `there is no lock "a"`)
	o.want("force-release --lock a --holder x", exitNotFound, `there is no lock "a"`)
	o.want("list", exitOK, "No locks found.")
	o.want("list --namespace typo", exitInternal, "typo")

	dir := t.TempDir()
	code, _, stderr := lockrun("list", "--backend=file", "--namespace", dir)
	if left, _ := os.ReadDir(dir); code != exitInternal || len(left) > 0 {
		t.Errorf("exit code %d, created %v: %s", code, left, stderr)
	}
}

func TestOperateForceRelease(t *testing.T) {
	o := newOperated(t)
	first := o.acquire("ann", "a")
	id := o.inspect("a").Holders[0].ID
	o.want("inspect --lock a", exitOK, `Lock "a" is held by "ann". Its last token is 1.`, "holder "+id)
	o.want("force-release --lock a --holder "+id, exitOK, id+`: "ann"`, "until its next renewal")
	second := o.acquire("ann", "a")
	if err := first.Renew(t.Context()); !errors.Is(err, lock.ErrLost) || second.Token() <= first.Token() {
		t.Errorf("renewal: %v; token %d after %d", err, second.Token(), first.Token())
	}
	o.want("force-release --lock a --holder "+id, exitNotFound, "nothing was removed", `held by "ann"`)
	if err := second.Renew(t.Context()); err != nil {
		t.Errorf("the same owner's next lease: %v", err)
	}
}

func TestOperateForceReleaseKeepsOtherReaders(t *testing.T) {
	o := newOperated(t)
	o.acquire("ann", "a", lock.WithMode(lock.Shared))
	o.acquire("bob", "a", lock.WithMode(lock.Shared))
	before := o.inspect("a").Holders
	o.want("force-release --lock a --holder unknown --holder "+before[0].ID, exitNotFound, "nothing was removed")
	o.want("force-release --json --lock a --holder "+before[0].ID, exitOK, `"removed":[{"id":"`+before[0].ID)
	if after := o.inspect("a").Holders; len(after) != 1 || after[0].ID != before[1].ID {
		t.Errorf("holders %v, then %v", before, after)
	}
}

func TestOperateFirstTokenNeverLowersToken(t *testing.T) {
	t.Parallel()
	s := startNATS(t)
	for _, c := range []struct{ first, want string }{{"42", "42\n"}, {"7", "43\n"}} {
		p := start(t, s.flags("", "--first-token", c.first, "--", "sh", "-c", "echo $LOCKPROOF_TOKEN")...)
		p.want(t, exitOK)
		if got := p.stdout.String(); got != c.want {
			t.Errorf("--first-token %s: token %q, want %q", c.first, got, c.want)
		}
	}
}
