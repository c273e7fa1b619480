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
	Lock     lockName `json:"lock"`
	Mode     string   `json:"mode"`
	Token    uint64   `json:"token"`
	Grant    int64    `json:"grant"`
	Holder   int      `json:"holder"`
	Since    int64    `json:"since"`
	Until    int64    `json:"until"`
	Fenced   bool     `json:"fenced"`
	Value    int64    `json:"value"`
	Requests int32    `json:"requests"`
	Held     bool     `json:"held"`
	Refused  bool     `json:"refused"`
	Unsure   bool     `json:"unsure"`
	Limit    bool     `json:"limit"`
	Try      bool     `json:"try"`
	Renews   bool     `json:"renews"`
	Detail   string   `json:"detail"`
}

// Reader reads a history file one event at a time.
type Reader struct {
	params      Params
	hasPromises bool
	want        *int // event count in the header, if any
	lines       *bufio.Reader
	events      decoder
	read        int
	last        int64 // time of the last event
}

// NewReader reads the header of a history written by Write.
func NewReader(r io.Reader) (*Reader, error) {
	lines := bufio.NewReaderSize(r, 64<<10)
	first, err := readLine(lines)
	if err != nil {
		return nil, lineError(1, err)
	}
	p, header, err := decodeHeader(first)
	if err != nil {
		return nil, lineError(1, err)
	}
	return &Reader{params: p, hasPromises: header.Promises != nil, want: header.Events, lines: lines}, nil
}

// Params returns the parameters in the header. If the header has no promises, LossNotice is
// assumed once an OpExpire has been read.
func (r *Reader) Params() Params { return r.params }

// Next returns the next event. After the last one it returns io.EOF, or an error if the file does
// not match its header. Errors include the 1-based line number.
func (r *Reader) Next() (Event, error) {
	line, err := readLine(r.lines)
	if errors.Is(err, io.EOF) {
		if err := r.checkComplete(); err != nil {
			return Event{}, err
		}
		return Event{}, io.EOF
	}
	if err != nil {
		return Event{}, lineError(r.read+2, err)
	}
	e, err := r.events.event(line)
	if err != nil {
		return Event{}, lineError(r.read+2, err)
	}
	r.read++
	r.last = e.At
	if e.Op == OpExpire && !r.hasPromises {
		r.params.Promises.LossNotice = true
	}
	return e, nil
}

// checkComplete checks the event count and end time against the header.
func (r *Reader) checkComplete() error {
	n, end := r.read, int64(r.params.End)
	if n > 0 && end > 0 && end < r.last {
		return lineError(n+1,
			fmt.Errorf("the event is at %s, after the end of the run in the header, %s", humanize.Exact(r.last), humanize.Exact(end)))
	}
	if r.want != nil && *r.want < n {
		return lineError(*r.want+2, fmt.Errorf("the header declares %d events, but the file has %d", *r.want, n))
	}
	if r.want != nil && *r.want > n {
		return lineError(n+1, fmt.Errorf("truncated: the header declares %d events, but the file ends after %d", *r.want, n))
	}
	return nil
}

// Read reads a history written by Write. It validates each event on its own; use
// linearizability.Validate to check the sequence. Errors include the 1-based line number.
func Read(r io.Reader) (Params, Events, error) {
	in, err := NewReader(r)
	if err != nil {
		return Params{}, nil, err
	}
	var h Events
	for {
		e, err := in.Next()
		if errors.Is(err, io.EOF) {
			return in.Params(), h, nil
		}
		if err != nil {
			return Params{}, nil, err
		}
		h = append(h, e)
	}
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

// decoder decodes events and interns lock names.
type decoder struct {
	names map[string]string
}

func (d *decoder) event(line []byte) (Event, error) {
	e, ok := d.fastEvent(line)
	if !ok {
		var j eventJSON
		if err := unmarshalStrict(line, &j); err != nil {
			return Event{}, err
		}
		var err error
		if e, err = d.fromJSON(&j); err != nil {
			return Event{}, err
		}
	}
	if err := e.Validate(); err != nil {
		return Event{}, err
	}
	return e, nil
}

func (d *decoder) fromJSON(j *eventJSON) (Event, error) {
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
		At: *j.At, Since: j.Since, Until: j.Until, Client: *j.Client, Process: *j.Process, Lock: d.intern(string(j.Lock)),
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

func (d *decoder) intern(s string) string {
	if known, ok := d.names[s]; ok {
		return known
	}
	if d.names == nil {
		d.names = map[string]string{}
	}
	d.names[s] = s
	return s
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
