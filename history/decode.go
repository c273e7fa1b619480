package history

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/lockproof/lockproof/internal/humanize"
)

// maxLine is the maximum length of a line of a history file.
const maxLine = 1 << 20

// eventJSON is one event as written in a line.
type eventJSON struct {
	At       *int64   `json:"at"`
	Client   *int     `json:"client"`
	Process  *int     `json:"process"`
	Op       string   `json:"op"`
	Phase    string   `json:"phase"`
	Lock     lockName `json:"lock,omitempty"`
	Mode     string   `json:"mode,omitempty"`
	Token    uint64   `json:"token,omitempty"`
	Grant    int64    `json:"grant,omitempty"`
	Holder   int      `json:"holder,omitempty"`
	Since    int64    `json:"since,omitempty"`
	Until    int64    `json:"until,omitempty"`
	Fenced   bool     `json:"fenced,omitempty"`
	Value    int64    `json:"value,omitempty"`
	Requests int32    `json:"requests,omitempty"`
	Refused  bool     `json:"refused,omitempty"`
	Held     bool     `json:"held,omitempty"`
	Unsure   bool     `json:"unsure,omitempty"`
	Limit    bool     `json:"limit,omitempty"`
	Try      bool     `json:"try,omitempty"`
	Renews   bool     `json:"renews,omitempty"`
	Detail   string   `json:"detail,omitempty"`
}

// Read reads a history written by Write. It validates each event on its own; use
// linearizability.Validate to check the sequence. Errors include the 1-based line number.
// If the header has no promises, an OpExpire implies LossNotice.
func Read(r io.Reader) (Params, Events, error) {
	lines := bufio.NewReader(r)
	first, err := readLine(lines)
	if err != nil {
		return Params{}, nil, lineError(1, err)
	}
	p, header, err := decodeHeader(first)
	if err != nil {
		return Params{}, nil, lineError(1, err)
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
		if e.Op == OpExpire && header.Promises == nil {
			p.Promises.LossNotice = true
		}
		h = append(h, e)
	}
	if err := checkComplete(h, int64(p.End), header.Events); err != nil {
		return Params{}, nil, err
	}
	return p, h, nil
}

// checkComplete checks h against the end time and the number of events in its header, if it has them.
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

func lineError(n int, err error) error {
	if errors.Is(err, io.EOF) {
		err = errors.New("empty: no header")
	}
	return fmt.Errorf("history line %d: %w", n, err)
}

// readLine returns the next line without its line break. A last line without one means that
// the file is truncated.
func readLine(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		long := bytes.Clone(line)
		for errors.Is(err, bufio.ErrBufferFull) && len(long) <= maxLine {
			line, err = r.ReadSlice('\n')
			long = append(long, line...)
		}
		line = long
	}
	if len(line) > maxLine {
		return nil, fmt.Errorf("longer than %d bytes", maxLine)
	}
	if errors.Is(err, io.EOF) && len(line) > 0 {
		return nil, errors.New("truncated: the file ends inside a line")
	}
	if err != nil {
		return nil, err
	}
	return line[:len(line)-1], nil
}

func decodeHeader(line []byte) (Params, *headerJSON, error) {
	var version struct {
		Schema string `json:"schema"`
	}
	if err := json.Unmarshal(line, &version); err != nil {
		return Params{}, nil, fmt.Errorf("not a header: %w", err)
	}
	if version.Schema != Schema {
		return Params{}, nil, fmt.Errorf("schema %q is not supported; this version reads %q", version.Schema, Schema)
	}
	var j headerJSON
	if err := unmarshalStrict(line, &j); err != nil {
		return Params{}, nil, err
	}
	if err := j.check(); err != nil {
		return Params{}, nil, err
	}
	p := j.params()
	if err := p.Validate(); err != nil {
		return Params{}, nil, err
	}
	return p, &j, nil
}

// readEvent reads and validates the next line. After the last it returns io.EOF.
func readEvent(lines *bufio.Reader) (Event, error) {
	line, err := readLine(lines)
	if err != nil {
		return Event{}, err
	}
	var j eventJSON
	if err := unmarshalStrict(line, &j); err != nil {
		return Event{}, err
	}
	e, err := j.event()
	if err != nil {
		return Event{}, err
	}
	return e, e.Validate()
}

func (j *eventJSON) event() (Event, error) {
	op, ok := parseOp(j.Op)
	if !ok {
		return Event{}, fmt.Errorf("unknown op %q", j.Op)
	}
	phase, ok := parsePhase(j.Phase)
	if !ok {
		return Event{}, fmt.Errorf("unknown phase %q", j.Phase)
	}
	mode, ok := parseMode(j.Mode)
	if !ok {
		return Event{}, fmt.Errorf("unknown mode %q", j.Mode)
	}
	if err := j.checkRequired(op); err != nil {
		return Event{}, err
	}
	return Event{
		At: *j.At, Since: j.Since, Until: j.Until, Client: *j.Client, Process: *j.Process, Lock: string(j.Lock),
		Token: j.Token, Grant: j.Grant, Holder: j.Holder, Value: j.Value, Detail: j.Detail,
		Requests: j.Requests, Op: op, Phase: phase, Mode: mode, Fenced: j.Fenced,
		Held: j.Held, Refused: j.Refused, Unsure: j.Unsure, Limit: j.Limit, Try: j.Try, Renews: j.Renews,
	}, nil
}

// checkRequired rejects an event that lacks a required field, which would otherwise decode as 0.
// An OpTamper needs no client or process.
func (j *eventJSON) checkRequired(op Op) error {
	zero := 0
	if op == OpTamper && j.Client == nil && j.Process == nil {
		j.Client, j.Process = &zero, &zero
	}
	switch {
	case j.At == nil:
		return errors.New("at is missing")
	case j.Client == nil:
		return errors.New("client is missing")
	case j.Process == nil:
		return errors.New("process is missing")
	}
	return nil
}

func parseOp(s string) (Op, bool) {
	for i := OpAcquire; int(i) < len(opNames); i++ {
		if opNames[i] == s {
			return i, true
		}
	}
	return OpInvalid, false
}

func parsePhase(s string) (Phase, bool) {
	for i := Invoke; int(i) < len(phaseNames); i++ {
		if phaseNames[i] == s {
			return i, true
		}
	}
	return PhaseInvalid, false
}

func parseMode(s string) (Mode, bool) {
	switch s {
	case "", "exclusive":
		return Exclusive, true
	case "shared":
		return Shared, true
	}
	return Exclusive, false
}

// unmarshalStrict decodes a single object. It rejects unknown fields, duplicate keys and trailing
// data.
func unmarshalStrict(line []byte, into any) error {
	dec := json.NewDecoder(bytes.NewReader(line))
	dec.DisallowUnknownFields()
	if err := dec.Decode(into); err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return errors.New("not a complete JSON object")
		}
		return err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return errors.New("more than one JSON value")
	}
	return checkKeys(json.NewDecoder(bytes.NewReader(line)))
}

// checkKeys rejects duplicate keys, of which encoding/json would keep the last. Like
// encoding/json, it ignores case.
func checkKeys(dec *json.Decoder) error {
	type level struct {
		keys   map[string]bool // nil in a list
		inside bool            // a key was read, and its value is next
	}
	var levels []level
	for {
		token, err := dec.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		top := len(levels) - 1
		if key, isText := token.(string); isText && top >= 0 && levels[top].keys != nil && !levels[top].inside {
			folded := strings.ToLower(strings.ToUpper(key))
			if levels[top].keys[folded] {
				return fmt.Errorf("duplicate key %q", key)
			}
			levels[top].keys[folded], levels[top].inside = true, true
			continue
		}
		switch token {
		case json.Delim('{'):
			levels = append(levels, level{keys: map[string]bool{}})
			continue
		case json.Delim('['):
			levels = append(levels, level{})
			continue
		case json.Delim('}'), json.Delim(']'):
			levels = levels[:top]
			top--
		}
		if top >= 0 {
			levels[top].inside = false
		}
	}
}

// lockName is a lock name in JSON. It must be valid UTF-8, because encoding/json replaces invalid
// bytes, which could make two names collide.
type lockName string

func (n *lockName) UnmarshalJSON(b []byte) error {
	var s string
	if err := json.Unmarshal(b, &s); err != nil {
		return fmt.Errorf("lock: %w", err)
	}
	switch {
	case !utf8.Valid(b):
		return fmt.Errorf("lock name is not UTF-8: %q", b)
	case loneSurrogate(b):
		return fmt.Errorf("lock name has a lone surrogate: %s", b)
	}
	*n = lockName(s)
	return nil
}

// loneSurrogate reports whether a JSON string contains an escaped lone surrogate.
func loneSurrogate(b []byte) bool {
	unit := func(i int) rune {
		if i+6 > len(b) || b[i] != '\\' || b[i+1] != 'u' {
			return 0
		}
		n, err := strconv.ParseUint(string(b[i+2:i+6]), 16, 32)
		if err != nil {
			return 0
		}
		return rune(n)
	}
	for i := 0; i < len(b); i++ {
		if b[i] != '\\' {
			continue
		}
		if utf16.IsSurrogate(unit(i)) {
			if utf16.DecodeRune(unit(i), unit(i+6)) == utf8.RuneError {
				return true
			}
			i += 6
		}
		i++ // an escaped backslash does not start another escape
	}
	return false
}
