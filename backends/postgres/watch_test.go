//go:build sdk

package postgres

import (
	"context"
	"maps"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/backends/internal/watch"
)

func TestNotificationWakesOnlyItsWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sessions := make(chan *watch.Session[version.Version], 1)
		hub := watch.NewHub(watch.Config[version.Version]{Run: func(s *watch.Session[version.Version]) {
			sessions <- s
			s.Ready()
			<-s.Context().Done()
		}})
		defer hub.Close()
		rows := map[string]version.Version{"a": {Revision: version.First()}, "b": {Revision: version.First()}, "absent": {}}
		var mu sync.Mutex
		reads := map[string]int{}
		for key, row := range rows {
			go version.Wait(t.Context(), hub, topic(key, row.Name()), row.Name(), func(context.Context) (version.Version, error) { //nolint:errcheck // Close ends it
				mu.Lock()
				defer mu.Unlock()
				reads[key]++
				return row, nil
			})
		}
		session := <-sessions
		for payload, want := range map[string]map[string]int{
			notice(rows["a"].Name()): {"a": 1},
			notice(""):               {"absent": 1},
			version.Notice("a"):      {"a": 1, "b": 1, "absent": 1},
		} {
			synctest.Wait()
			clear(reads)
			deliver(session, payload)
			synctest.Wait()
			if !maps.Equal(reads, want) {
				t.Errorf("%q caused the reads %v, want %v", payload, reads, want)
			}
		}
	})
}
