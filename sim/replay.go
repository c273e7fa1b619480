package sim

import (
	"errors"
	"fmt"
)

// Choice is one recorded choice.
type Choice struct {
	Stream string
	N      uint64
	Value  uint64
}

// Recorder is a Chooser that records the choices of another one, in order.
type Recorder struct {
	inner   Chooser
	choices []Choice
}

// NewRecorder returns a Recorder around inner.
func NewRecorder(inner Chooser) *Recorder { return &Recorder{inner: inner} }

// Choose implements Chooser.
func (r *Recorder) Choose(stream string, n uint64) uint64 {
	if n <= 1 {
		return 0
	}
	v := r.inner.Choose(stream, n)
	r.choices = append(r.choices, Choice{Stream: stream, N: n, Value: v})
	return v
}

// Choices returns what was recorded so far. The caller must not change it.
func (r *Recorder) Choices() []Choice { return r.choices }

// ErrDiverged is wrapped by the error of a Replayer that was asked for a choice other
// than the recorded one: the program is not deterministic, or not the one recorded.
var ErrDiverged = errors.New("the run diverged from the recorded one")

// Replayer is a Chooser that repeats recorded choices.
type Replayer struct {
	choices []Choice
	next    int
	err     error
}

// NewReplayer returns a Replayer of choices, which it does not change.
func NewReplayer(choices []Choice) *Replayer { return &Replayer{choices: choices} }

// Choose implements Chooser. From the first mismatch on it returns 0; Err then describes
// the mismatch, and World.Run returns it.
func (r *Replayer) Choose(stream string, n uint64) uint64 {
	if n <= 1 || r.err != nil {
		return 0
	}
	if r.next == len(r.choices) {
		r.err = fmt.Errorf("sim: %w: %q of %d asked after all %d recorded choices", ErrDiverged, stream, n, r.next)
		return 0
	}
	c := r.choices[r.next]
	if c.Stream != stream || c.N != n || c.Value >= n {
		r.err = fmt.Errorf("sim: %w at choice %d: %q of %d asked, %q of %d recorded (answer %d)",
			ErrDiverged, r.next, stream, n, c.Stream, c.N, c.Value)
		return 0
	}
	r.next++
	return c.Value
}

// Err returns the first mismatch, or nil.
func (r *Replayer) Err() error { return r.err }

// Remaining returns the number of recorded choices that have not been used.
func (r *Replayer) Remaining() int { return len(r.choices) - r.next }

var (
	_ Chooser = (*Recorder)(nil)
	_ Chooser = (*Replayer)(nil)
)
