package version

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/lockproof/lockproof/backends/internal/watch"
	"github.com/lockproof/lockproof/lock"
)

func TestRevisionsAreUniqueAndOrderedWithinIncarnation(t *testing.T) {
	first := First()
	second, rival, other := first.next(), first.next(), First()
	if second == rival {
		t.Error("two writes have the same revision")
	}
	for _, c := range []struct {
		a, b         Revision
		newer, known bool
	}{
		{second, first, true, true},
		{first, second, false, true},
		{first, first, false, true},
		{other, second, false, false},
		{Revision{}, second, false, false},
		{second, Revision{}, true, false},
		{Revision{}, Revision{}, false, false},
	} {
		newer, known := c.a.supersedes(c.b)
		if known != c.known || known && newer != c.newer {
			t.Errorf("%v after %v: %v, known %v", c.a, c.b, newer, known)
		}
	}
}

func TestAfter(t *testing.T) {
	created, err := After("")
	if err != nil || created.count != 1 {
		t.Fatal(created, err)
	}
	next, err := After(lock.Revision(created.String()))
	if newer, known := next.supersedes(created); err != nil || !newer || !known {
		t.Errorf("%v after %v, %v", next, created, err)
	}
	if _, err := After("7"); !errors.Is(err, lock.ErrRefused) {
		t.Errorf("a revision of another store: %v", err)
	}
}

func TestZeroVersionAndRecordCopy(t *testing.T) {
	if (Version{}).Exists() || (Version{}).Name() != "" {
		t.Error("the zero Version has a revision")
	}
	v := Version{First(), []byte("v")}
	v.Record().Value[0] = 'w'
	if string(v.Value) != "v" || v.Record().Revision != v.Name() {
		t.Errorf("%v became %v", v, v.Record())
	}
}

// Anyone can send a notice, so a notice without a write must not end a wait.
func FuzzNotice(f *testing.F) {
	const key = "k\x00\n"
	first := First()
	for _, s := range []string{"", " ", Notice(key), Notice(key) + " gone", Notice(key) + " " + first.next().String() + " e30"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, forged string) {
		synctest.Test(t, func(t *testing.T) {
			sessions := make(chan *watch.Session[Version], 1)
			hub := watch.NewHub(watch.Config[Version]{Run: func(s *watch.Session[Version]) {
				sessions <- s
				s.Ready()
				<-s.Context().Done()
			}})
			defer hub.Close()
			stored := Version{Revision: first}
			var got Version
			go func() {
				got, _ = Wait(t.Context(), hub, key, stored.Name(), func(context.Context) (Version, error) { return stored, nil })
			}()
			session := <-sessions
			synctest.Wait()
			Deliver(session, forged)
			synctest.Wait()
			stored = Version{Revision: first.next()}
			Deliver(session, Notice(key))
			synctest.Wait()
			if got.Name() != stored.Name() {
				t.Errorf("after %q, Wait returned %q, want %q", forged, got.Name(), stored.Name())
			}
		})
	})
}

func FuzzRevision(f *testing.F) {
	for _, s := range []string{First().next().String(), "", "1", "--", "ABCDEFGHIJKLM-18446744073709551615-ABCDEFGHIJKLMNOPQRSTUVWXYZ"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		r, err := Parse(s)
		if err != nil {
			if !errors.Is(err, lock.ErrRefused) {
				t.Errorf("%q: %v", s, err)
			}
			return
		}
		if r.String() != s {
			t.Errorf("%q parsed as %q", s, r)
		}
		if newer, known := r.next().supersedes(r); !newer || !known {
			t.Errorf("the successor of %q does not supersede it", s)
		}
	})
}
