package history

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"unicode/utf8"
)

// Schema identifies the file format and its version.
const Schema = "lockproof.history/v1"

type headerJSON struct {
	Schema string `json:"schema"`
	// Events is the number of lines that follow, to detect a truncated file.
	Events *int `json:"events,omitempty"`
	paramsJSON
}

// Write writes a history as JSON Lines: a header with p, then one event per line. Invalid UTF-8
// is replaced in Event.Detail, but is an error in a lock name, because two names could collide.
func Write(w io.Writer, p Params, h Events) error {
	n := len(h)
	buffered := bufio.NewWriter(w)
	lines := json.NewEncoder(buffered)
	lines.SetEscapeHTML(false)
	if err := lines.Encode(headerJSON{Schema: Schema, Events: &n, paramsJSON: p.toJSON()}); err != nil {
		return fmt.Errorf("history header: %w", err)
	}
	for i := range h {
		if !utf8.ValidString(h[i].Lock) {
			return lineError(i+2, fmt.Errorf("lock name is not UTF-8: %q", h[i].Lock))
		}
		if err := lines.Encode(h[i].toJSON()); err != nil {
			return lineError(i+2, err)
		}
	}
	if err := buffered.Flush(); err != nil {
		return fmt.Errorf("history: %w", err)
	}
	return nil
}

func (e *Event) toJSON() *eventJSON {
	j := &eventJSON{
		At: &e.At, Since: e.Since, Until: e.Until, Client: &e.Client, Process: &e.Process, Lock: lockName(e.Lock),
		Token: e.Token, Grant: e.Grant, Holder: e.Holder, Value: e.Value, Detail: e.Detail,
		Requests: e.Requests, Op: e.Op.String(), Phase: e.Phase.String(), Fenced: e.Fenced,
		Held: e.Held, Refused: e.Refused, Unsure: e.Unsure, Limit: e.Limit, Try: e.Try, Renews: e.Renews,
	}
	if e.Mode == Shared {
		j.Mode = "shared"
	}
	return j
}
