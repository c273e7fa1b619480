//go:build sdk && unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/internal/servers/connect"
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
	o.want("list", exitOK, "foreign      0        0        -  unreadable\n", `s  held by "ann"`, "s  shared by 1 reader",
		"other        1        0        -  free\n")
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
		if _, err := store.Put(t.Context(), key, []byte(`{"v":3,"token":3}`)); err != nil {
			t.Fatal(err)
		}
	}
	client, err := newClients(store, lock.Config{})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	err = new(operator).list(t.Context(), client, &out)
	const want = `LOCK  TOKEN  WAITERS  RENEWED  STATE
a         0        0        -  unreadable
b         3        0        -  free
`
	if err != nil || out.String() != want {
		t.Errorf("%v, with this output:\n%s", err, &out)
	}
}

func TestOperateListShowsDeadHolder(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.hold("--lock=days --owner=ann").crash()
		time.Sleep(72 * time.Hour)
		f.hold("--lock=dead --owner=bob").crash()
		f.hold("--lock=mixed --shared").crash()
		f.hold("--lock=mixed --shared --ttl=1h")
		holder := f.hold("--lock=live --owner=cat")
		f.start("--lock=live --fair")
		f.start("--lock=live --fair").crash()
		defer f.release(holder)
		time.Sleep(5*time.Minute + 2*time.Second)
		f.wantOutput(new(operator).list, `LOCK   TOKEN  WAITERS  RENEWED  STATE
days       1        0       3d  expired, last held by "ann"
dead       1        0       5m  expired, last held by "bob"
live       1        1       2s  held by "cat"
mixed      1        0       2s  shared by 1 reader
`)
	})
}

// operate runs an operator's command, and returns what it prints.
func (f *fleet) operate(op operation) (string, error) {
	f.Helper()
	client, err := newClients(f.store, lock.Config{Runtime: f.rt})
	if err != nil {
		f.Fatal(err)
	}
	var out strings.Builder
	ctx, cancel := context.WithTimeout(f.Context(), operationTimeout)
	defer cancel()
	err = op(ctx, client, &out)
	return out.String(), err
}

// wantOutput runs an operator's command, and checks all that it prints.
func (f *fleet) wantOutput(op operation, want string) {
	f.Helper()
	if out, err := f.operate(op); err != nil || out != want {
		f.Errorf("%v, with this output:\n%swant:\n%s", err, out, want)
	}
}

func TestOperateInspectSemaphore(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.flags = "--fair"
		f.hold("--lock=a.other")
		holders := []*contender{f.hold("--semaphore=2 --owner=p"), f.hold("--semaphore=2 --owner=q")}
		f.start("--semaphore=2 --owner=first")
		f.start("--semaphore=2 --owner=second")
		f.wantOutput((&operator{lock: "a"}).inspect, `Lock "a" is held by "p". Its last token is 1.
holder `+f.holderID("a")+`: "p", ttl 30s, renewed 0s ago
waiter 1: "first", exclusive
waiter 2: "second", exclusive
As a semaphore it has used 2 permits:
LOCK  TOKEN  WAITERS  RENEWED  STATE
a         1        2       0s  held by "p"
a.1       1        2       0s  held by "q"
`)
		for _, holder := range holders {
			f.release(holder)
		}
	})
}

// holderID returns the ID of the holder of the named lock.
func (f *fleet) holderID(name string) string {
	f.Helper()
	client, err := lock.New(f.store, lock.Config{Runtime: f.rt})
	if err != nil {
		f.Fatal(err)
	}
	info, err := client.Inspect(f.Context(), name)
	if err != nil || !info.Held() {
		f.Fatalf("%+v, %v", info, err)
	}
	return info.Holders[0].ID
}

// Prune may have deleted the first permits of a semaphore.
func TestOperateInspectSemaphoreWithoutFirstPermit(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.hold("--lock=a.2 --owner=p")
		f.wantOutput((&operator{lock: "a"}).inspect, `Lock "a" is free. Its last token is 0.
As a semaphore it has used 2 permits:
LOCK  TOKEN  WAITERS  RENEWED  STATE
a         0        0        -  free
a.2       1        0       0s  held by "p"
`)
	})
}

func TestOperatePrune(t *testing.T) {
	o := newOperated(t)
	o.acquire("ann", "job.held")
	for key, value := range map[string]string{
		"job.old": `{"v":3,"token":99}`, "job.new": `{"v":3,"token":100}`, "job.data": `{"v":3,"token":1,"data":"AQI="}`,
		"job.foreign": "text", "other": `{"v":3,"token":1}`, "lockproof-readers/job.old/x": `{"v":3}`,
	} {
		if _, err := o.store.CompareAndSwap(t.Context(), key, "", []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	o.want("prune --prefix job. --first-token 100", exitOK, "Pruned 1 of 5 locks.")
	left, err := o.store.(lock.Lister).List(t.Context(), "")
	if slices.Sort(left); err != nil || strings.Join(left, " ") != "job.data job.foreign job.held job.new other" {
		t.Errorf("left %q, %v", left, err)
	}
	o.want("prune --first-token 100 --json", exitOK, `{"locks":5,"pruned":1}`)

	p := start(t, o.server.flags("", "--lock=job.old", "--first-token=100", "--", "sh", "-c", "echo $LOCKPROOF_TOKEN")...)
	if p.want(t, exitOK); p.stdout.String() != "100\n" {
		t.Errorf("token %q after the lock was pruned", &p.stdout)
	}
}

func TestOperatePruneRemovesDeadKeys(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.flags = "--fair"
		for i := range 2 * parallelReads {
			f.hold(fmt.Sprint("--shared --ttl=1m --lock=r", i)).crash()
		}
		holder := f.hold("")
		f.start("").crash()
		waiter, began := f.start(""), time.Now()
		f.wantOutput(new(operator).prune, "Checked 33 locks, and removed any dead waiters and readers.\n")
		keys, took := f.keys(), time.Since(began)
		if strings.Count(keys, "lockproof-") != 1 || len(strings.Fields(keys)) != 34 || took > 70*time.Second {
			f.Errorf("after %s the store has %s", took, keys)
		}
		f.release(holder)
		f.granted(waiter)
	})
}

// noScanStore refuses to scan, like a store whose user lacks a permission.
type noScanStore struct{ *memory.Store }

func (noScanStore) Scan(context.Context, string) (map[string]lock.Record, error) {
	return nil, lock.ErrRefused
}

func TestOperateWithoutPermissionToScan(t *testing.T) {
	inFleet(t, func(f *fleet) {
		f.store = noScanStore{memory.New()}
		f.hold("--owner=ann")
		f.wantOutput(new(operator).list, `LOCK  TOKEN  WAITERS  RENEWED  STATE
a         1        0       0s  held by "ann"
`)
	})
}

func TestOperatePruneSkipsRefusedKey(t *testing.T) {
	store := refusingStore{memory.New()}
	for _, key := range []string{"a", "b"} {
		if _, err := store.Put(t.Context(), key, []byte(`{"v":3,"token":3}`)); err != nil {
			t.Fatal(err)
		}
	}
	client, err := newClients(store, lock.Config{FirstToken: 4})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := (&operator{firstToken: 4}).prune(t.Context(), client, &out); err != nil || out.String() != "Pruned 1 of 2 locks.\n" {
		t.Errorf("%v, with this output:\n%s", err, &out)
	}
}

func TestOperateLostRecordKillsJob(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, restored, says string }{
		{"deleted", "", "freed by somebody else"},
		{"restored", `{"v":3,"token":1}`, "--first-token"},
	} {
		t.Run(c.name, func(t *testing.T) {
			o, dir := newOperated(t), t.TempDir()
			// The lease outlasts the test, so only a renewal can end the job.
			holder := start(t, o.server.flags("", append([]string{longTTL, "--first-token=5"}, work(dir, "work")...)...)...)
			await(t, dir, "work")
			for err := lock.ErrConflict; err != nil; {
				record, getErr := o.store.Get(t.Context(), "nightly")
				switch {
				case getErr != nil:
					t.Fatal(getErr)
				case c.restored == "":
					err = o.store.Delete(t.Context(), "nightly", record.Revision)
				default:
					_, err = o.store.CompareAndSwap(t.Context(), "nightly", record.Revision, []byte(c.restored))
				}
			}
			holder.want(t, exitLost)
			if got := holder.stderr.String(); !strings.Contains(got, "the command was killed") || !strings.Contains(got, c.says) {
				t.Errorf("got %q", got)
			}
		})
	}
}

// A waiter of a build with another format must leave the running job alone.
func TestOperateOtherFormatIsRefused(t *testing.T) {
	o := newOperated(t)
	const held = `{"v":1,"token":3,"mode":"exclusive","holders":[{"id":"a","owner":"old","ttl_ms":1,"beat":0}]}`
	revision, err := o.store.CompareAndSwap(t.Context(), "nightly", "", []byte(held))
	if err != nil {
		t.Fatal(err)
	}
	p := start(t, o.server.flags("", "--", "true")...)
	if p.want(t, exitInternal); !strings.Contains(p.stderr.String(), "format version 1") {
		t.Errorf("got %q", &p.stderr)
	}
	if record, err := o.store.Get(t.Context(), "nightly"); err != nil || record.Revision != revision {
		t.Errorf("the record is now %s, %v", record.Value, err)
	}
}

func TestOperateListNeedsLister(t *testing.T) {
	client, err := newClients(struct{ lock.Store }{memory.New()}, lock.Config{})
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

// A writer that dies while it waits for readers holds nothing, but keeps everybody out for its ttl.
func TestOperateForceReleaseRemovesWaitingWriter(t *testing.T) {
	for name, c := range map[string]struct {
		readerLeaves, readerIsRemoved bool
		age                           time.Duration
		next                          string // the flags of a job that must then be granted at once
	}{
		"reader stays":      {next: "--shared"},
		"reader has left":   {readerLeaves: true},
		"reader is removed": {readerIsRemoved: true},
		"writer is expired": {age: 2 * time.Hour, next: "--shared"},
	} {
		t.Run(name, func(t *testing.T) {
			inBothOrders(t, func(f *fleet) {
				reader := f.hold("--shared")
				f.start("--ttl=1h").crash()
				time.Sleep(c.age)
				if c.readerLeaves {
					f.release(reader)
				}
				view := f.inspect()
				if len(view.Waiters) != 1 || view.Waiters[0].ID == "" || view.Waiters[0].Expired != (c.age > 0) {
					f.Fatalf("inspect shows the waiters %+v", view.Waiters)
				}
				ids := []string{view.Waiters[0].ID}
				if !strings.Contains(view.details(), ids[0]) {
					f.Errorf("inspect does not show the writer's ID:\n%s", view.details())
				}
				if c.readerIsRemoved {
					ids = append(ids, view.Holders[0].ID)
				}
				out, err := f.operate((&operator{lock: "a", holders: ids}).forceRelease)
				if err != nil || strings.Count(out, ", renewed ") != len(ids) {
					f.Fatalf("%v, with this output:\n%s", err, out)
				}
				if stays := !c.readerLeaves && !c.readerIsRemoved; stays != (len(f.inspect().Holders) == 1) {
					f.Errorf("the holders are now %+v", f.inspect().Holders)
				}
				f.granted(f.atOnce(c.next))
			})
		})
	}
}

// inspect returns what the command inspect says about the lock "a".
func (f *fleet) inspect() (v lockView) {
	f.Helper()
	out, err := f.operate((&operator{lock: "a", json: true}).inspect)
	if err := errors.Join(err, json.Unmarshal([]byte(out), &v)); err != nil {
		f.Fatal(err)
	}
	return v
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
