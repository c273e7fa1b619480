package history

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/lockproof/lockproof/internal/humanize"
)

// maxLine is the maximum length of a line of a history file.
const maxLine = 1 << 20

// schema identifies the file format and its version.
const schema = "lockproof.history/v2"

// A header is the first line of a file.
type header struct {
	// Schema is the value of the constant schema when the file was written.
	Schema string `json:"schema"`
	// Events is the number of lines that follow, which reveals a truncated file. It is nil if the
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

// Read reads a history written by Write. It validates each event on its own; use
// linearizability.Validate to check the sequence. Errors include the 1-based line number.
// If the header has no promises, they are [LeasePromises], and an OpExpire implies LossNotice.
// If it has no kind, [Params.InferKind] supplies one.
func Read(r io.Reader) (Params, Events, error) {
	lines := bufio.NewReaderSize(r, maxLine)
	head, hasPromises, err := readHeader(lines)
	if err != nil {
		return Params{}, nil, lineError(1, err)
	}
	p := head.Params
	p.InferKind()
	if !hasPromises {
		p.Promises = LeasePromises(p.TTL, p.MaxClockDriftPPM)
	}
	var h Events
	for {
		e, err := readEvent(lines)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return Params{}, nil, lineError(len(h)+2, err)
		}
		if e.Op == OpExpire && !hasPromises {
			p.Promises.LossNotice = true
		}
		h = append(h, e)
	}
	if err := checkComplete(h, int64(p.End), head.Events); err != nil {
		return Params{}, nil, err
	}
	return p, h, nil
}

// checkComplete checks h against the end time and the number of events that its header declares.
// end is 0 and want is nil if the header does not declare them.
func checkComplete(h Events, end int64, want *int) error {
	n := len(h)
	switch {
	case n > 0 && end > 0 && end < h[n-1].At:
		return lineError(n+1,
			fmt.Errorf("the event is at %s, after the end of the run in the header, %s", humanize.Exact(h[n-1].At), humanize.Exact(end)))
	case want != nil && *want < n:
		return lineError(*want+2, fmt.Errorf("the header declares %d events, but the file has %d", *want, n))
	case want != nil && *want > n:
		return lineError(n+1, fmt.Errorf("truncated: the header declares %d events, but the file ends after %d", *want, n))
	}
	return nil
}

// lineError adds the line number n to err. Only the header can be missing, so io.EOF means that the
// file is empty.
func lineError(n int, err error) error {
	if errors.Is(err, io.EOF) {
		err = errors.New("empty: no header")
	}
	return fmt.Errorf("history line %d: %w", n, err)
}

// readLine returns the next line. A last line without a line break means that the file is truncated.
func readLine(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return nil, fmt.Errorf("longer than %d bytes", maxLine)
	case errors.Is(err, io.EOF) && len(line) > 0:
		return nil, errors.New("truncated: the file ends inside a line")
	}
	return line, err
}

// readHeader reads and validates the first line. hasPromises reports whether the header has the key
// "promises", because empty promises do not mean the same as none.
func readHeader(lines *bufio.Reader) (head header, hasPromises bool, err error) {
	line, err := readLine(lines)
	if err != nil {
		return head, false, err
	}
	// Look at the schema first, so that a file of another version is not blamed for unknown fields.
	var version struct{ Schema string }
	if err := json.Unmarshal(line, &version); err != nil {
		return head, false, fmt.Errorf("not a header: %w", err)
	}
	if version.Schema != schema {
		return head, false, fmt.Errorf("schema %q is not supported; this version reads %q", version.Schema, schema)
	}
	keys, err := unmarshalStrict(upgradeHeader(line), textual(&head))
	return head, keys["promises"], cmp.Or(err, head.Validate())
}

// readEvent reads and validates the next line. After the last line it returns io.EOF.
func readEvent(lines *bufio.Reader) (e Event, err error) {
	line, err := readLine(lines)
	if err != nil {
		return e, err
	}
	keys, err := unmarshalStrict(line, &e)
	if err != nil {
		return e, err
	}
	required := []string{"at", "op", "phase", "client", "process"}
	if e.Op == OpTamper && !keys["client"] && !keys["process"] {
		required = []string{"at", "phase"} // no client is responsible for tampering
	}
	for _, key := range required {
		if !keys[key] { // a missing field would be taken for 0
			return e, fmt.Errorf("%s is missing", key)
		}
	}
	return e, e.Validate()
}
