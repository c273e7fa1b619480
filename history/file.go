package history

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
)

// schema identifies the file format and its version.
const schema = "lockproof.history/v2"

// A header is the first line of a file.
type header struct {
	// Schema is the value of the constant schema when the file was written.
	Schema string `json:"schema"`
	// Events is the number of events that follow, which reveals a truncated file. It is nil if the
	// header does not say.
	Events *int `json:"events"`
	Params
}

// Write writes a history as JSON Lines: a header with p, then one event per line. Invalid UTF-8
// is replaced in Event.Detail, but is an error in a lock name, because two names could collide.
func Write(w io.Writer, p Params, h Events) error {
	buffered := bufio.NewWriter(w)
	lines := json.NewEncoder(buffered)
	lines.SetEscapeHTML(false)
	if err := lines.Encode(textual(&header{schema, new(len(h)), p})); err != nil {
		return fmt.Errorf("history header: %w", err)
	}
	for i := range h {
		if err := checkUTF8(h[i].Lock); err != nil {
			return lineError(i+2, err)
		}
		if err := lines.Encode(&h[i]); err != nil {
			return lineError(i+2, err)
		}
	}
	if err := buffered.Flush(); err != nil {
		return fmt.Errorf("history: %w", err)
	}
	return nil
}

// lineError adds the line number n to err.
func lineError(n int, err error) error { return fmt.Errorf("history line %d: %w", n, err) }
