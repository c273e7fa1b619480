package explore_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/locktest/subject"
)

// rwToy is a read-write lock whose record lists its holders. Its zero value is correct.
type rwToy struct {
	countsReaders bool // a reader's release removes any reader, and so is not idempotent
	releasesOnce  bool // a release that fails is not tried again, which is no bug by itself
	leaksReader   bool // after a failed acquire, the client takes itself for a reader, and lets more readers in
	// refusalsWrite makes a refused acquire rewrite the record. A release then has a conflict, because it
	// first writes on the version of its acquire.
	refusalsWrite bool
}

func (t rwToy) subject() subjects.Subject {
	return subjects.Subject{
		Name: "rw-toy", BucketTTL: true, SharedMode: true, Contract: history.Contract{Lease: history.Fixed},
		New: func(env subject.Env) (subject.Locker, error) {
			return &rwClient{rwToy: t, base: &toyClient{env: env}}, nil
		}}
}

type rwClient struct {
	rwToy
	base   *toyClient
	leaked string        // the lock, with leaksReader
	wrote  lock.Revision // by the last change
}

type rwLease struct {
	*toyLease
	rw    *rwClient
	alone lock.Revision // the version that its acquire wrote, if that has no other holder
}

// change replaces the holders of a lock by what f returns.
func (c *rwClient) change(ctx context.Context, name string, f func(holders []string) ([]string, error)) error {
	store, err := c.base.env.Store, lock.ErrConflict
	for errors.Is(err, lock.ErrConflict) {
		err = c.base.call(ctx, func(ctx context.Context) error {
			r, err := store.Get(ctx, name)
			if err != nil && !errors.Is(err, lock.ErrNotFound) {
				return err
			}
			holders, err := f(strings.Fields(string(r.Value)))
			if err == nil {
				c.wrote, err = store.CompareAndSwap(ctx, name, r.Revision, []byte(strings.Join(holders, " ")+" "))
			} else if c.refusalsWrite && errors.Is(err, lock.ErrHeld) {
				_, _ = store.CompareAndSwap(ctx, name, r.Revision, r.Value)
			}
			return err
		})
	}
	return err
}

func (c *rwClient) Acquire(ctx context.Context, name string, o subject.Options) (subject.Lease, error) {
	rt := c.base.env.Runtime
	id := fmt.Sprint(map[bool]string{false: "w", true: "r"}[o.Shared], rt.Uint64())
	l := rwLease{toyLease: &toyLease{c: c.base, name: name, value: []byte(id), lost: context.Background()}, rw: c}
	for {
		if l.extend(rt.Now()); o.Shared && c.leaked == name {
			return l, nil
		}
		first := false
		err := c.change(ctx, name, func(holders []string) ([]string, error) {
			first = len(holders) == 0
			if len(holders) > 0 && (!o.Shared || holders[0][0] == 'w') {
				return nil, &lock.HeldError{Name: name}
			}
			return append(holders, id), nil
		})
		if err == nil {
			if first {
				l.alone = c.wrote
			}
			return l, nil
		}
		if errors.Is(err, lock.ErrHeld) && !o.Try {
			err = rt.Sleep(ctx, c.base.env.Settings.PollEvery)
		}
		if err != nil {
			if c.leaksReader && o.Shared {
				c.leaked = name
			}
			return nil, err
		}
	}
}

// Release tries again after an error.
func (l rwLease) Release(ctx context.Context) error {
	if l.rw.refusalsWrite && l.alone != "" {
		free := func(ctx context.Context) error { return l.c.env.Store.Delete(ctx, l.name, l.alone) }
		if l.c.call(ctx, free) == nil {
			return nil
		}
	}
	remove := func(holders []string) ([]string, error) {
		i := slices.IndexFunc(holders, func(id string) bool {
			return id == string(l.value) || l.rw.countsReaders && id[0] == 'r' && l.value[0] == 'r'
		})
		if i < 0 {
			return nil, lock.ErrLost
		}
		return slices.Delete(holders, i, i+1), nil
	}
	err := l.rw.change(ctx, l.name, remove)
	if err != nil && !errors.Is(err, lock.ErrLost) && !l.rw.releasesOnce {
		return l.rw.change(ctx, l.name, remove)
	}
	return err
}

func TestReadWriteLocks(t *testing.T) {
	for toy, want := range map[rwToy]string{
		{}:                    "",
		{countsReaders: true}: "release/interrupted/two-holders",
		{countsReaders: true, releasesOnce: true}: "release/late/two-holders",
		{leaksReader: true}:                       "reuse/any/two-holders",
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			got := ids(run(t, toy.subject(), watchable, allOr("release-one/2/reset-reply", "A.acquire-shared+pass+B.acquire-shared", "acquire-shared/1/reset-request")), false)
			if want == "" && len(got) > 0 || want != "" && !slices.Contains(got, want) {
				t.Errorf("violations %q", got)
			}
		})
	}
}
