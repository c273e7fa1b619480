package bench

import (
	"context"
	"slices"
	"time"

	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/models"
	"github.com/lockproof/lockproof/subjects/reference"
)

// oursPolling is the reference lock on a simulated store that does not tell of a release.
const oursPolling = ReferencePeer + "-polling"

// oursBeside is the name of the reference lock that p is compared with. In the simulator it is one
// that learns of a release as p does.
func (p Peer) oursBeside() string {
	if p.sim != nil && !p.sim.watch {
		return oursPolling
	}
	return ReferencePeer
}

// simPeer is how a peer runs in the simulator.
type simPeer struct {
	subject subjects.Subject
	// watch: the store tells waiting clients of a change.
	watch bool
}

// published are the settings that a protocol was published with. The models scale their
// renewals and polls with the ttl.
type published struct {
	subject           subjects.Subject
	ttl, renew, looks time.Duration
}

// publishedProtocols are the models to be compared. Lockgate tries to renew every 3 s, but not within
// 3 s of the end of the last renewal, so it renews every 6 s. A candidate of leader election looks again after
// 2 s and up to 1.2 times that on top.
func publishedProtocols() []published {
	const second = time.Second
	return []published{
		{models.DocLock(), 30 * second, 9 * second, second / 2},
		{models.DynamoLock(), 20 * second, 5 * second, second},
		{models.LockGate2020(), 10 * second, 3 * second, second},
		{models.LockGate(), 10 * second, 6 * second, 2 * second},
		{models.LeaderElection(), 15 * second, 2 * second, 4400 * time.Millisecond},
		{models.EtcdMutex(), 60 * second, 20 * second, 0},
	}
}

// settings are those of a model with a lease of ttl.
func (p published) settings(ttl time.Duration) subjects.Settings {
	s := DefaultSettings(ttl)
	s.RenewEvery = p.renew * (ttl / time.Millisecond) / (p.ttl / time.Millisecond)
	s.PollEvery = p.looks * (ttl / time.Millisecond) / (p.ttl / time.Millisecond)
	return s
}

// Models returns the reference lock and the models of published protocols, side by side in the
// simulator: on the same store, with the same network, in virtual time. ttl is the lease of
// those with the same settings.
func Models(_ context.Context, ttl time.Duration) (*PeerServer, error) {
	return &PeerServer{
		Name:        "sim",
		Description: "simulated store that answers within 1 to 3 ms; all times are virtual, without those of a processor",
		Peers:       slices.Concat(simPeers(PublishedSettings, 0), simPeers(SameSettings, ttl)),
		Notes: []string{
			"sim: the locks named -model are our models of published protocols, not the libraries; with the same lease, their renewals and polls are as long in proportion to it as published, and natslock's, which its user decides, are ours",
			"sim: lockproof is told of a release, as etcd-mutex-model is; lockproof-polling is the same lock on a store that cannot do that, and the locks that poll are compared with it",
		},
		Stop: func() error { return nil },
	}, nil
}

// simPeers are the locks with a lease of ttl, or with their own if it is 0.
func simPeers(preset Preset, ttl time.Duration) []Peer {
	peer := func(name, module string, subject subjects.Subject, s subjects.Settings) Peer {
		return Peer{
			Candidate: Candidate{Name: name, Settings: s}, Module: module, Preset: preset,
			sim: &simPeer{subject: subject, watch: s.PollEvery == 0},
		}
	}
	polling, natslock := DefaultSettings(ttl), DefaultSettings(ttl)
	watching := polling
	watching.PollEvery = 0
	if ttl == 0 {
		natslock = NATSLockSettings()
	}
	model := func(subject subjects.Subject, s subjects.Settings) Peer {
		return peer(subject.Name+"-model", subject.Source, subject, s)
	}
	all := []Peer{
		peer(ReferencePeer, "", reference.Subject(), watching),
		peer(oursPolling, "", reference.Subject(), polling),
		model(models.NATSLock(), natslock),
	}
	for _, p := range publishedProtocols() {
		lease := ttl
		if lease == 0 {
			lease = p.ttl
		}
		all = append(all, model(p.subject, p.settings(lease)))
	}
	return all
}
