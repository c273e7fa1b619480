package scenario

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/history"
)

// Moves has the bounds of an exploration, and one schedule within them.
type Moves struct {
	// Ops is the number of calls per client: acquire, release, acquire and so on. Renewals are not
	// counted.
	Ops int `json:"ops"`
	// Tries is the maximum number of acquires that do not wait, over all clients.
	Tries int `json:"tries,omitempty"`
	// Faults is the maximum number of faults, over all clients. Crashes, Drops and Pauses are the
	// maximums for each kind. A drop loses a request or its response.
	Faults  int `json:"faults"`
	Crashes int `json:"crashes"`
	Drops   int `json:"drops"`
	Pauses  int `json:"pauses"`
	// Schedule lists the choices of this run.
	Schedule Schedule `json:"schedule"`
}

// maxMoves is the upper limit of each bound in Moves.
const maxMoves = 100

// DefaultMoves returns the default bounds of an exploration.
func DefaultMoves() Moves { return Moves{Ops: 2, Tries: 1, Faults: 2, Crashes: 1, Drops: 1, Pauses: 1} }

func (s Scenario) validateMoves() error {
	m := s.Moves
	if m == nil {
		return nil
	}
	if s.Backend != BackendSim || len(s.Plan) > 0 || s.Locks != 1 || s.World != nil && (s.World.PreemptEvery > 0 || s.World.Retry > 0 || s.World.WatchLag > 0) {
		return errors.New("moves: an explored schedule has one lock, the simulated store, and no other faults, retries or preemption")
	}
	for _, n := range []struct {
		name  string
		value int
	}{{"ops", m.Ops}, {"tries", m.Tries}, {"faults", m.Faults}, {"crashes", m.Crashes}, {"drops", m.Drops}, {"pauses", m.Pauses}} {
		if n.value < 0 || n.value > maxMoves {
			return fmt.Errorf("moves: %s %d must be between 0 and %d", n.name, n.value, maxMoves)
		}
	}
	return nil
}

// onlySafety returns the safety promises of p. An exploration is too short, and has too many faults,
// to check the others.
func onlySafety(p history.Promises) history.Promises {
	return history.Promises{
		Holders: p.Holders, ShortestLease: p.ShortestLease, ShortestBelief: p.ShortestBelief, Release: p.Release, NoRetake: p.NoRetake,
		EndIsFinal: p.EndIsFinal, Tokens: p.Tokens, FencedOnly: p.FencedOnly,
	}
}

// Schedule is a list of choices. After its end a run always takes choice 0, which injects no fault.
type Schedule []uint8

// MarshalText encodes s as numbers separated by spaces.
func (s Schedule) MarshalText() ([]byte, error) {
	words := make([]string, len(s))
	for i, v := range s {
		words[i] = strconv.Itoa(int(v))
	}
	return []byte(strings.Join(words, " ")), nil
}

// UnmarshalText decodes the output of MarshalText.
func (s *Schedule) UnmarshalText(text []byte) error {
	*s = nil
	for word := range strings.FieldsSeq(string(text)) {
		v, err := strconv.ParseUint(word, 10, 8)
		if err != nil {
			return fmt.Errorf("schedule: %q must be a number between 0 and 255", word)
		}
		*s = append(*s, uint8(v))
	}
	return nil
}
