package remote

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/lock"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/reference"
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

// findSubject returns a built-in subject. It rejects commands, because agents receive the
// name over the network.
func findSubject(name string) (subjects.Subject, error) {
	if strings.HasPrefix(name, scenario.CommandPrefix) {
		return subjects.Subject{}, errors.New("only built-in subjects can be measured across machines: an agent never runs a command that it received over the network")
	}
	return registry.Find(name)
}

// checkTarget returns an error if the subject cannot be measured across machines on the
// backend. It does not connect to anything.
func (c Config) checkTarget() error {
	subject, err := findSubject(c.Subject)
	if err != nil {
		return err
	}
	if c.Subject == reference.Name {
		// Let the lock validate its settings. New does not use the store.
		if _, err := lock.New(struct{ lock.Store }{}, c.lockConfig()); err != nil {
			return err
		}
	}
	if !subject.PromisesFor(c.settings()).Tokens || subject.BucketTTL {
		return fmt.Errorf("subject %s has no fencing tokens, which are needed to order grants across machines", c.Subject)
	}
	if subject.ValueConditions {
		return fmt.Errorf("subject %s needs writes conditional on the value, which only the simulated store has", c.Subject)
	}
	kind, err := connect.Find(c.Backend)
	if err != nil || kind.Variable == "" {
		return fmt.Errorf("backend %s cannot be reached from other machines", c.Backend)
	}
	if os.Getenv(kind.Variable) == "" {
		return fmt.Errorf("no %s server is named; set %s, here and for each agent, to one that all machines reach", c.Backend, kind.Variable)
	}
	return nil
}

// validNamespace matches the results of newNamespace. Agents write to no other namespace.
var validNamespace = regexp.MustCompile(`^lockbench-[0-9a-f]{16}$`)

func newNamespace() string { return fmt.Sprintf("lockbench-%016x", rand.Uint64()) }

// pingInterval returns how often a connection to the store is checked.
func pingInterval(ttl time.Duration) time.Duration {
	return min(max(ttl/2, 50*time.Millisecond), 5*time.Second)
}
