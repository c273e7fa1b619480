package bench

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/subjects"
)

// The intervals of a model are its own: what a cell says of them must be true.
func TestModelsRenewAndPollAsTheirCellsSay(t *testing.T) {
	requests := map[string]struct{ renewal, look float64 }{ // of one each
		"lockproof": {1, 0}, "natslock-model": {2, 1}, "doclock-model": {2, 1}, "dynamolock-model": {1, 1},
		"lockgate-2020-model": {2, 1}, "lockgate-model": {2, 3}, "leaderelection-model": {1, 1}, "etcd-mutex-model": {1, 0},
	}
	for _, p := range append(simPeers(PublishedSettings, 0), simPeers(SameSettings, 3*time.Second)...) {
		want, known := requests[p.Name]
		if !known { // ours polls at growing intervals
			continue
		}
		w, err := newSimWorld(p, 2, 1)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 2 {
			w.client(i, func(locker subjects.Locker, _ *countingStore) error {
				w.sleep(i, time.Duration(i)*simHold)
				_, err := w.acquire(i, locker)
				return err
			})
		}
		const renewals = 60
		settled := p.Settings.TTL / 10
		length := renewals * p.Settings.RenewEvery
		if err := w.run(t.Context(), settled, nil); err != nil {
			t.Fatal(err)
		}
		holder, waiter := w.stores[0].counts().Requests, w.stores[1].counts().Requests
		if err := w.run(t.Context(), settled+length, nil); err != nil {
			t.Fatal(err)
		}
		holder, waiter = w.stores[0].counts().Requests-holder, w.stores[1].counts().Requests-waiter
		w.close()
		if got := float64(holder) / want.renewal; got < renewals*0.95 || got > renewals*1.05 {
			t.Errorf("%s, ttl %s: %v renewals in %s, want one every %s", p.Name, p.Settings.TTL, got, length, p.Settings.RenewEvery)
		}
		if want.look == 0 {
			continue
		}
		looks := float64(length) / float64(p.Settings.PollEvery)
		if p.Name == "leaderelection-model" {
			looks *= 4.4 / 3.2 // PollEvery is the longest
		}
		if got := float64(waiter) / want.look; got < looks*0.85 || got > looks*1.1 {
			t.Errorf("%s, ttl %s: %v looks in %s, want about %v", p.Name, p.Settings.TTL, got, length, looks)
		}
	}
}
