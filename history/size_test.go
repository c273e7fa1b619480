package history

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

const (
	plainHeader = `{"schema":"lockproof.history/v2"}` + "\n"
	plainEvent  = `{"at":1200,"client":1,"process":1,"op":"ask","phase":"ok","lock":"lock-0","grant":17,"ttl":5000}` + "\n"
)

// An endless reader repeats its text for ever.
type endless string

func (e endless) Read(b []byte) (int, error) { return copy(b, e), nil }

func TestReadRefusesAHistoryPastTheLimit(t *testing.T) {
	three := plainHeader + strings.Repeat(plainEvent, 3)
	limit := size{events: 3, bytes: len(three) + 2*len(plainEvent)}
	for name, test := range map[string]struct {
		text io.Reader
		want string
	}{
		"events":      {io.MultiReader(strings.NewReader(plainHeader), endless(plainEvent)), "line 5: the history is too large: it has more than 3 events"},
		"blank lines": {io.MultiReader(strings.NewReader(three), endless("\n")), fmt.Sprint("it has more than ", limit.bytes, " bytes")},
		"declared":    {strings.NewReader(`{"schema":"lockproof.history/v2","events":4}`), "line 1: the history is too large"},
	} {
		if _, _, _, err := read(test.text, limit); !errors.Is(err, errTooLarge) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
	if _, h, _, err := read(strings.NewReader(three), size{3, len(three)}); err != nil || len(h) != 3 {
		t.Errorf("at the limit: %d events, %v", len(h), err)
	}
}

func TestReadAllocatesLittleForEachEvent(t *testing.T) {
	const events = 2000
	text := plainHeader + strings.Repeat(plainEvent, events)
	allocations := testing.AllocsPerRun(1, func() {
		if _, _, err := Read(strings.NewReader(text)); err != nil {
			t.Fatal(err)
		}
	})
	// The race detector drops a part of what is put in a pool, such as package json's decoders.
	if perEvent := allocations / events; perEvent > 5 {
		t.Errorf("%.1f allocations an event", perEvent)
	}
}
