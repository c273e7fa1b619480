package remote

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/lockproof/lockproof/bench"
	"github.com/lockproof/lockproof/subjects"
)

// schema names the format of the messages.
const schema = "lockproof.agents/v1"

func joinSubject(name string) string { return "lockproof.bench." + name + ".join" }

// agentSubject is where an agent listens: for questions after its clock, for orders, and for the end.
func agentSubject(name, id, what string) string {
	return "lockproof.bench." + name + ".agent." + id + "." + what
}

const (
	aboutClock = "clock"
	aboutOrder = "order"
	aboutEnd   = "end"
)

var validName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,100}$`)

// CheckName refuses a name that a measurement cannot have.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("%q cannot be the name of a measurement: it may have letters, digits, - and _, and at most 100 of them", name)
	}
	return nil
}

// hello is what an agent says to join. One without an ID only asks whether there is a coordinator.
type hello struct {
	Schema  string        `json:"schema"`
	Build   string        `json:"build"`
	ID      string        `json:"id"`
	Name    string        `json:"name"` // for people
	Machine bench.Machine `json:"machine"`
}

// welcome is the answer.
type welcome struct {
	Schema string `json:"schema"`
	Build  string `json:"build"`
	// Refused says why the agent cannot join; empty: it has.
	Refused string `json:"refused,omitempty"`
}

// refuse says why two programs cannot measure together: they may run different locks.
func refuse(theirSchema, theirBuild, ourBuild string) error {
	switch {
	case theirSchema != schema:
		return fmt.Errorf("another version of lockbench, %s, which speaks %q and not %q", theirBuild, theirSchema, schema)
	case theirBuild != ourBuild:
		return fmt.Errorf("another build of lockbench, %s, and this is %s", theirBuild, ourBuild)
	}
	return nil
}

// spec is the lock under test and its store.
type spec struct {
	Backend   string            `json:"backend"`
	Container string            `json:"container"`
	Lock      string            `json:"lock"`
	Settings  subjects.Settings `json:"settings"`
	Think     time.Duration     `json:"think"`
	Hold      time.Duration     `json:"hold"`
}

// What an order asks for.
const (
	doPrepare = "prepare"  // connect Clients to the store of Spec
	doRound   = "round"    // let them compete for Lock, for Length
	doHold    = "hold"     // connect the clients of trials, and let those of Hold acquire
	doWait    = "wait"     // let those of Wait ask for the locks that others hold
	doFail    = "failover" // crash the holders, and wait until the others have the locks
)

type order struct {
	Do      string        `json:"do"`
	Spec    *spec         `json:"spec,omitempty"`
	Clients []int         `json:"clients,omitempty"`
	Lock    string        `json:"lock,omitempty"`
	Length  time.Duration `json:"length,omitempty"`
	Hold    []int         `json:"hold,omitempty"`
	Wait    []int         `json:"wait,omitempty"`
}

// answer is what came of an order. All times are those of the agent's clock.
type answer struct {
	Error     string     `json:"error,omitempty"`
	Grants    []grant    `json:"grants,omitempty"`
	Crashes   []crash    `json:"crashes,omitempty"`
	Takeovers []takeover `json:"takeovers,omitempty"`
}

// grant is a lock that a client had in a round. The names are short because there are many.
type grant struct {
	Client    int           `json:"c"`
	Token     uint64        `json:"t"`
	Asked     time.Duration `json:"a"`
	Granted   time.Duration `json:"g"`
	Releasing time.Duration `json:"r"`
	// Unconfirmed: the store has not said that it released the lock.
	Unconfirmed bool `json:"u,omitempty"`
}

// crash is the end of a holder. Phase is how long before it had sent its last successful write. Void: it had
// lost its lock by then.
type crash struct {
	Trial int           `json:"trial"`
	At    time.Duration `json:"at"`
	Phase time.Duration `json:"phase"`
	Void  bool          `json:"void,omitempty"`
}

// takeover is the grant of its lock to another client.
type takeover struct {
	Trial int           `json:"trial"`
	At    time.Duration `json:"at"`
}

// encode never fails: all types above can be written.
func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return b
}

// decodeAnswer reads the answer to an order.
func decodeAnswer(b []byte) (answer, error) {
	var a answer
	if err := json.Unmarshal(b, &a); err != nil {
		return a, fmt.Errorf("its answer cannot be read: %w", err)
	}
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}
