package scenario

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/lockproof/lockproof/history"
)

// Moves is the size of an exploration, and one of its schedules.
type Moves struct {
	// Ops is the number of calls of each client: acquire, release, acquire and so on. The lock renews
	// its leases by itself.
	Ops int `json:"ops"`
	// Tries is the most acquires of a schedule that do not wait, of all clients together.
	Tries int `json:"tries,omitempty"`
	// Faults is the most faults of a schedule, of all clients together, and Crashes, Drops and Pauses
	// are the most of each kind. A drop loses a request or its answer.
	Faults  int `json:"faults"`
	Crashes int `json:"crashes"`
	Drops   int `json:"drops"`
	Pauses  int `json:"pauses"`
	// Schedule says what was chosen, as far as it was not the first possibility.
	Schedule Schedule `json:"schedule"`
}

// maxMoves is the largest number of turns, and of faults of a kind.
const maxMoves = 100

// DefaultMoves returns the default size of an exploration.
func DefaultMoves() Moves { return Moves{Ops: 2, Tries: 1, Faults: 2, Crashes: 1, Drops: 1, Pauses: 1} }

func (s Scenario) validateMoves() error {
	m := s.Moves
	if m == nil {
		return nil
	}
	if s.Backend != BackendSim || len(s.Plan) > 0 || s.Locks != 1 || s.World != nil && (s.World.PreemptEvery > 0 || s.World.Retry > 0 || s.World.WatchLag > 0) {
		return errors.New("moves: an explored schedule has one lock, the simulated store, and no other faults, retries or interruptions")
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

// onlySafety returns what p promises about safety. An exploration has too little time, and too
// many faults for it, to judge anything else.
func onlySafety(p history.Promises) history.Promises {
	return history.Promises{
		Holders: p.Holders, ShortestLease: p.ShortestLease, ShortestBelief: p.ShortestBelief, Release: p.Release, NoRetake: p.NoRetake,
		EndIsFinal: p.EndIsFinal, Tokens: p.Tokens, FencedOnly: p.FencedOnly,
	}
}

// Schedule is a list of choices. After them, the first possibility is always chosen, with which
// nothing goes wrong.
type Schedule []uint8

// MarshalText writes numbers and spaces.
func (s Schedule) MarshalText() ([]byte, error) {
	words := make([]string, len(s))
	for i, v := range s {
		words[i] = strconv.Itoa(int(v))
	}
	return []byte(strings.Join(words, " ")), nil
}

// UnmarshalText reads what MarshalText writes.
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
