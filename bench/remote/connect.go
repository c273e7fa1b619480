package remote

import (
	"errors"
	"fmt"
	"os"
	"time"

	natsgo "github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/registry"
)

// Connect connects to the NATS server named by NATS_URL, for Config.Conn or Agent.Conn. It
// does not reconnect, because a measurement that spans an outage is useless.
func Connect() (*natsgo.Conn, error) {
	url := os.Getenv("NATS_URL")
	if url == "" {
		return nil, errors.New("no NATS server is named; set NATS_URL to one that all machines reach")
	}
	return connect.NATS(url, natsgo.NoReconnect(), natsgo.Timeout(5*time.Second), natsgo.PingInterval(2*time.Second), natsgo.MaxPingsOutstanding(2))
}

// CheckCandidate returns an error if the named lock and backend cannot be measured across
// machines. It does not connect to anything.
func CheckCandidate(backend, lock string, s subjects.Settings) error {
	subject, err := registry.Find(lock)
	if err != nil {
		return err
	}
	if !subject.PromisesFor(s).Tokens || subject.BucketTTL {
		return fmt.Errorf("lock %s has no fencing tokens, which are needed to order grants across machines", lock)
	}
	kind, err := connect.Find(backend)
	if err != nil || kind.Variable == "" {
		return fmt.Errorf("backend %s cannot be reached from other machines", backend)
	}
	if os.Getenv(kind.Variable) == "" {
		return fmt.Errorf("no %s server is named; set %s, here and for each agent, to one that all machines reach", backend, kind.Variable)
	}
	return nil
}
