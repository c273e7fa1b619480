package remote

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/lockproof/lockproof/bench/result"
	"github.com/lockproof/lockproof/subjects"
)

// schema identifies the message format.
const schema = "lockproof.agents/v1"

func joinSubject(name string) string { return "lockproof.bench." + name + ".join" }

// agentSubject returns the NATS subject on which an agent receives one kind of request.
func agentSubject(name, id, what string) string {
	return "lockproof.bench." + name + ".agent." + id + "." + what
}

const (
	topicClock   = "clock"
	topicCommand = "order"
	topicEnd     = "end"
)

var validName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,100}$`)

// CheckName returns an error if name is not a valid measurement name.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return fmt.Errorf("invalid measurement name %q: use 1 to 100 letters, digits, - and _", name)
	}
	return nil
}

// joinRequest is sent by an agent. Without an ID, it only probes for a coordinator.
type joinRequest struct {
	Schema  string         `json:"schema"`
	Build   string         `json:"build"`
	ID      string         `json:"id"`
	Name    string         `json:"name"` // for messages
	Machine result.Machine `json:"machine"`
}

type joinResponse struct {
	Schema string `json:"schema"`
	Build  string `json:"build"`
	// Refused is the reason for a rejection, or empty if the agent has joined.
	Refused string `json:"refused,omitempty"`
}

// checkBuild returns an error if the other side is a different build, whose lock may
// behave differently.
func checkBuild(theirSchema, theirBuild, ourBuild string) error {
	switch {
	case theirSchema != schema:
		return fmt.Errorf("another version of lockbench, %s, which speaks %q and not %q", theirBuild, theirSchema, schema)
	case theirBuild != ourBuild:
		return fmt.Errorf("another build of lockbench, %s; this is %s", theirBuild, ourBuild)
	}
	return nil
}

// spec is the lock under test and its store.
type spec struct {
	Backend   string            `json:"backend"`
	Namespace string            `json:"namespace"`
	Subject   string            `json:"subject"`
	Settings  subjects.Settings `json:"settings"`
	Think     time.Duration     `json:"think"`
	Hold      time.Duration     `json:"hold"`
}

// Command verbs.
const (
	doPrepare = "prepare"  // connect Clients to the store of Spec
	doRound   = "round"    // contend for Lock, for Length
	doHold    = "hold"     // connect the trials' clients and acquire the locks of Hold
	doWait    = "wait"     // start the acquires of Wait
	doFail    = "failover" // crash the holders and wait for the takeovers
)

type command struct {
	Do      string        `json:"do"`
	Spec    *spec         `json:"spec,omitempty"`
	Clients []int         `json:"clients,omitempty"`
	Lock    string        `json:"lock,omitempty"`
	Length  time.Duration `json:"length,omitempty"`
	Hold    []int         `json:"hold,omitempty"`
	Wait    []int         `json:"wait,omitempty"`
}

// response is the result of a command. Times are on the agent's clock.
type response struct {
	Error     string     `json:"error,omitempty"`
	Grants    []grant    `json:"grants,omitempty"`
	Crashes   []crash    `json:"crashes,omitempty"`
	Takeovers []takeover `json:"takeovers,omitempty"`
}

// grant is one acquisition in a round. The JSON keys are short because there are many.
type grant struct {
	Client    int           `json:"c"`
	Token     uint64        `json:"t"`
	Asked     time.Duration `json:"a"`
	Granted   time.Duration `json:"g"`
	Releasing time.Duration `json:"r"`
	// Unconfirmed is set if the release is in doubt.
	Unconfirmed bool `json:"u,omitempty"`
}

// crash is the crash of a holder. Phase is the age of its last successful CompareAndSwap. Invalid
// is set if it had already lost the lock.
type crash struct {
	Trial   int           `json:"trial"`
	At      time.Duration `json:"at"`
	Phase   time.Duration `json:"phase"`
	Invalid bool          `json:"void,omitempty"`
}

// takeover is the grant that follows a crash.
type takeover struct {
	Trial int           `json:"trial"`
	At    time.Duration `json:"at"`
}

// encode marshals one of the types above, which cannot fail.
func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return b
}

// decodeResponse parses a response and returns the error it carries, if any.
func decodeResponse(b []byte) (response, error) {
	var a response
	if err := json.Unmarshal(b, &a); err != nil {
		return a, fmt.Errorf("invalid response: %w", err)
	}
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}
