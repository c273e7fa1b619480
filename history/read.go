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
	"slices"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/textfile"
)

// maxLine is the maximum length of a line of a history file.
const maxLine = 1 << 20

// A size is that of a history file, after any decompression.
type size struct{ events, bytes int }

// maxSize is the size of the largest history that is read.
var maxSize = size{events: 10_000_000, bytes: 1 << 30}

// errTooLarge is wrapped by the error for a history that exceeds maxSize.
var errTooLarge = errors.New("the history is too large")

func tooManyEvents(limit int) error {
	return fmt.Errorf("%w: it has more than %s events; record a shorter run", errTooLarge, humanize.Count(limit))
}

// Read reads a history in the format of docs/reference/histories.md, which Write writes. It validates
// each event on its own; use linearizability.Validate to check the sequence. Errors include the
// 1-based line number. If the header has no promises, they are [LeasePromises], and an OpExpire implies
// LossNotice. If it has no kind, [Params.InferKind] supplies one.
//
// A history may have 10 million events and 1 GiB, and a line 1 MiB.
func Read(r io.Reader) (Params, Events, error) {
	p, h, _, err := ReadNumbered(r)
	return p, h, err
}

// ReadNumbered is like [Read], but also returns the 1-based line number of each event. Those do not
// follow from the indexes, because a file may have blank lines.
func ReadNumbered(r io.Reader) (p Params, h Events, lines []int, err error) {
	return read(r, maxSize)
}

func read(r io.Reader, limit size) (p Params, h Events, lines []int, err error) {
	in := &lineReader{text: bufio.NewReaderSize(textfile.NewReader(r), maxLine), limit: limit}
	head, hasPromises, err := in.header()
	if err != nil {
		return Params{}, nil, nil, lineError(in.number, err)
	}
	p = head.Params
	p.InferKind()
	if !hasPromises {
		p.Promises = LeasePromises(p.TTL, p.MaxClockDriftPPM)
	}
	if h, lines, err = in.events(); err != nil {
		return Params{}, nil, nil, err
	}
	for i := range h {
		if h[i].Op == OpExpire && !hasPromises {
			p.Promises.LossNotice = true
		}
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
	// line is the one that was read last.
	line
	limit size
	// bytes counts what has been read.
	bytes int
}

// A line is a line of a history file.
type line struct {
	number int
	// raw is its text, with any line break.
	raw []byte
}

// next returns the next line, which is valid until the next call. After the last it returns io.EOF.
func (r *lineReader) next() ([]byte, error) {
	for {
		line, err := r.text.ReadSlice('\n')
		r.raw = line
		unended := errors.Is(err, io.EOF)
		if unended && len(line) == 0 {
			return nil, io.EOF
		}
		r.number++
		r.bytes += len(line)
		switch line = bytes.TrimSpace(line); {
		case r.bytes > r.limit.bytes:
			return nil, fmt.Errorf("%w: it has more than %s bytes; record a shorter run", errTooLarge, humanize.Count(r.limit.bytes))
		case errors.Is(err, bufio.ErrBufferFull):
			return nil, fmt.Errorf("longer than %d bytes", maxLine)
		case errors.Is(err, io.ErrUnexpectedEOF):
			return nil, fmt.Errorf("truncated: %w", err)
		case err != nil && !unended:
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
		if err == nil && *head.Events > r.limit.events {
			err = tooManyEvents(r.limit.events)
		}
	}
	return head, first.Promises != nil, cmp.Or(err, head.Validate())
}

// events reads and validates the remaining lines, and also returns their numbers. It reads them all before
// it decodes any. So a history that is too large is refused quickly, and the events are never copied.
func (r *lineReader) events() (h Events, numbers []int, err error) {
	var all []line
	for _, err = r.next(); err == nil; _, err = r.next() {
		if len(all) == r.limit.events {
			err = tooManyEvents(r.limit.events)
			break
		}
		all = append(all, line{r.number, bytes.Clone(r.raw)})
	}
	if errors.Is(err, errTooLarge) {
		return nil, nil, lineError(r.number, err)
	}
	h, numbers = slices.Grow(h, len(all))[:len(all)], slices.Grow(numbers, len(all))
	for i, l := range all {
		if err := l.decode(&h[i]); err != nil {
			return nil, nil, lineError(l.number, err)
		}
		numbers = append(numbers, l.number)
	}
	if !errors.Is(err, io.EOF) {
		return nil, nil, lineError(r.number, err)
	}
	return h, numbers, nil
}

// decode sets e to the event of the line, and validates it.
func (l line) decode(e *Event) error {
	// A required number that is missing must not be taken for 0, so it starts with an invalid value.
	const missing = math.MinInt
	*e = Event{At: missing, Client: missing, Process: missing}
	if err := textfile.Unmarshal(bytes.TrimSpace(l.raw), e); err != nil {
		return cmp.Or(textfile.Damage(l.raw), l.explain(err))
	}
	if e.Op == OpTamper && e.Client == missing && e.Process == missing {
		e.Client, e.Process = 0, 0 // no client is responsible for tampering
	}
	switch {
	case e.At == missing:
		return errors.New("at is missing")
	case e.Op == opInvalid:
		return errors.New("op is missing")
	case e.Phase == PhaseInvalid:
		return errors.New("phase is missing")
	case e.Client == missing:
		return errors.New("client is missing")
	case e.Process == missing:
		return errors.New("process is missing")
	case e.At > maxTime:
		return fmt.Errorf("time %d is out of range; %s", e.At, timeHint)
	}
	return e.Validate()
}

const timeHint = "times are nanoseconds since the start of the run, not since the epoch"

// explain adds the likely cause to an error in the JSON of the line.
func (l line) explain(err error) error {
	switch bad, ok := errors.AsType[*textfile.Error](err); {
	case !ok:
	case bad.CutShort && !bytes.HasSuffix(l.raw, []byte("\n")):
		return errors.New("truncated: the file ends inside a line")
	case bad.CutShort:
		return errors.New("not a complete JSON object: it is truncated, or spread over lines that jq -c would join")
	case bad.Syntax && bad.Field == "":
		return fmt.Errorf("%w; each line must be one JSON object, and end with LF or CRLF", err)
	case bad.Field == "at":
		return fmt.Errorf("%w; %s", err, timeHint)
	case bad.Field == "schema" && l.number > 1:
		return fmt.Errorf("%w; a file has only one header, and holds one run", err)
	}
	return err
}
