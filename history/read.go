package history

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/textfile"
)

// maxLine is the maximum length of a line of a history file.
const maxLine = 1 << 20

// Read reads a history in the format of docs/reference/histories.md, which Write writes. It validates
// each event on its own; use linearizability.Validate to check the sequence. Errors include the
// 1-based line number. If the header has no promises, they are [LeasePromises], and an OpExpire implies
// LossNotice. If it has no kind, [Params.InferKind] supplies one.
func Read(r io.Reader) (Params, Events, error) {
	p, h, _, err := ReadNumbered(r)
	return p, h, err
}

// ReadNumbered is like [Read], but also returns the 1-based line number of each event. Those do not
// follow from the indexes, because a file may have blank lines.
func ReadNumbered(r io.Reader) (p Params, h Events, lines []int, err error) {
	in := &lineReader{text: bufio.NewReaderSize(textfile.NewReader(r), maxLine)}
	head, hasPromises, err := in.header()
	if err != nil {
		return Params{}, nil, nil, lineError(in.number, err)
	}
	p = head.Params
	p.InferKind()
	if !hasPromises {
		p.Promises = LeasePromises(p.TTL, p.MaxClockDriftPPM)
	}
	for {
		e, err := in.event()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return Params{}, nil, nil, lineError(in.number, err)
		}
		if e.Op == OpExpire && !hasPromises {
			p.Promises.LossNotice = true
		}
		h = append(h, e)
		lines = append(lines, in.number)
	}
	switch n, want := len(h), head.Events; {
	case n > 0 && p.End > 0 && p.End < h[n-1].Time():
		err = lineError(lines[n-1], fmt.Errorf("the event is at %s, after the end of the run in the header, %s",
			humanize.Exact(h[n-1].At), humanize.Exact(int64(p.End))))
	case want != nil && *want < n:
		err = lineError(lines[*want], fmt.Errorf("the header declares %d events, but the file has %d", *want, n))
	case want != nil && *want > n:
		err = lineError(in.number, fmt.Errorf("truncated: the header declares %d events, but the file ends after %d", *want, n))
	default:
		return p, h, lines, nil
	}
	return Params{}, nil, nil, err
}

// A lineReader reads the lines of a history file that are not blank.
type lineReader struct {
	text *bufio.Reader
	// number is that of the line which was read last.
	number int
	// raw is that line, with its line break.
	raw []byte
	// unended reports that this line has no line break, and so is the last.
	unended bool
}

// next returns the next line, which is valid until the next call. After the last it returns io.EOF.
func (r *lineReader) next() ([]byte, error) {
	for {
		line, err := r.text.ReadSlice('\n')
		r.raw = line
		r.unended = errors.Is(err, io.EOF)
		if r.unended && len(line) == 0 {
			return nil, io.EOF
		}
		r.number++
		switch line = bytes.TrimSpace(line); {
		case errors.Is(err, bufio.ErrBufferFull):
			return nil, fmt.Errorf("longer than %d bytes", maxLine)
		case errors.Is(err, io.ErrUnexpectedEOF):
			return nil, fmt.Errorf("truncated: %w", err)
		case err != nil && !r.unended:
			return nil, err
		case len(line) > 0:
			return line, nil
		}
	}
}

// header reads and validates the first line. hasPromises reports whether the header has the field
// "promises", because empty promises do not mean the same as none.
func (r *lineReader) header() (head header, hasPromises bool, err error) {
	line, err := r.next()
	if errors.Is(err, io.EOF) {
		r.number = 1
		return head, false, errors.New("empty: no header")
	} else if err != nil {
		return head, false, err
	}
	var first struct {
		Schema   string         `json:"schema"`
		Promises jsontext.Value `json:"promises"`
	}
	switch err := textfile.Peek(line, &first); {
	case err != nil:
		return head, false, cmp.Or(textfile.Damage(r.raw), fmt.Errorf("not a header: %w", r.explain(err)))
	case first.Schema == "":
		return head, false, fmt.Errorf(`not a header: the first line needs "schema":%q`, schema)
	case first.Schema != schema:
		return head, false, fmt.Errorf("schema %q is not supported; this version reads %q", first.Schema, schema)
	}
	err = textfile.Unmarshal(upgradeHeader(line), textual(&head))
	if head.Events != nil {
		err = cmp.Or(err, inRange("events", *head.Events, 0, math.MaxInt))
	}
	return head, first.Promises != nil, cmp.Or(err, head.Validate())
}

// event reads and validates the next line. After the last line it returns io.EOF.
func (r *lineReader) event() (Event, error) {
	line, err := r.next()
	if err != nil {
		return Event{}, err
	}
	// A required number that is missing must not be taken for 0, so it starts with an invalid value.
	const missing = math.MinInt
	e := Event{At: missing, Client: missing, Process: missing}
	if err := textfile.Unmarshal(line, &e); err != nil {
		return e, cmp.Or(textfile.Damage(r.raw), r.explain(err))
	}
	if e.Op == OpTamper && e.Client == missing && e.Process == missing {
		e.Client, e.Process = 0, 0 // no client is responsible for tampering
	}
	switch {
	case e.At == missing:
		return e, errors.New("at is missing")
	case e.Op == opInvalid:
		return e, errors.New("op is missing")
	case e.Phase == PhaseInvalid:
		return e, errors.New("phase is missing")
	case e.Client == missing:
		return e, errors.New("client is missing")
	case e.Process == missing:
		return e, errors.New("process is missing")
	case e.At > maxTime:
		return e, fmt.Errorf("time %d is out of range; %s", e.At, timeHint)
	}
	return e, e.Validate()
}

const timeHint = "times are nanoseconds since the start of the run, not since the epoch"

// explain adds the likely cause to an error in the JSON of the line that was read last.
func (r *lineReader) explain(err error) error {
	switch bad, ok := errors.AsType[*textfile.Error](err); {
	case !ok:
	case bad.CutShort && r.unended:
		return errors.New("truncated: the file ends inside a line")
	case bad.CutShort:
		return errors.New("not a complete JSON object: it is truncated, or spread over lines that jq -c would join")
	case bad.Syntax && bad.Field == "":
		return fmt.Errorf("%w; each line must be one JSON object, and end with LF or CRLF", err)
	case bad.Field == "at":
		return fmt.Errorf("%w; %s", err, timeHint)
	case bad.Field == "schema" && r.number > 1:
		return fmt.Errorf("%w; a file has only one header, and holds one run", err)
	}
	return err
}
