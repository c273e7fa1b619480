package fleet

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/resultfile"
)

// result is the message that a worker stores for a range.
type result struct {
	Worker string        `json:"worker"`
	Part   *harness.Part `json:"part"`
	// NotKept is how many run folders found no space.
	NotKept int `json:"not_kept,omitempty"`
}

// end is the message that ends a sweep before it is complete.
type end struct {
	Worker string `json:"worker"`
	// Why is the error, or "" if so many runs got stuck that no more are worth the time.
	Why string `json:"why"`
}

// compress returns v as compressed JSON.
func compress(v any) ([]byte, error) {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if err := errors.Join(json.NewEncoder(z).Encode(v), z.Close()); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

func decompress(b []byte, v any) error {
	z, err := resultfile.Gunzip(bytes.NewReader(b))
	if err != nil {
		return err
	}
	return json.NewDecoder(z).Decode(v)
}

func decodeResult(m *jetstream.RawStreamMsg) (*result, error) {
	r := new(result)
	err := decompress(m.Data, r)
	if err == nil && r.Part == nil {
		err = errors.New("it has no part")
	}
	if err != nil {
		return nil, fmt.Errorf("message %d of the results cannot be read: %w", m.Sequence, err)
	}
	return r, nil
}

// add stores a message under a subject that has none yet. stored is false if it had one.
func (s *Sweep) add(ctx context.Context, tell func(error), subject string, v any) (stored bool, err error) {
	data, err := compress(v)
	if err != nil {
		return false, err
	}
	if most := s.js.Conn().MaxPayload(); int64(len(data)) > most {
		return false, fmt.Errorf("a result has %d bytes, and the server takes messages of %d; start the sweep with a smaller --range", len(data), most)
	}
	err = retry(ctx, tell, func(ctx context.Context) error {
		_, err := s.js.PublishMsg(ctx, &natsgo.Msg{Subject: subject, Data: data}, jetstream.WithExpectLastSequencePerSubject(0))
		if errors.Is(err, jetstream.ErrNoStreamResponse) { // the server has just begun, or the sweep was removed
			if _, gone := s.results.Info(ctx); errors.Is(gone, jetstream.ErrStreamNotFound) {
				return gone
			}
		}
		return err
	})
	if taken(err) {
		return false, nil // maybe by this very message, whose answer was lost
	}
	return err == nil, err
}

// resultOf returns the stored result of a range, or nil.
func (s *Sweep) resultOf(ctx context.Context, n int) (*result, error) {
	m, err := s.last(ctx, resultSubject(s.Name, strconv.Itoa(n)))
	if m == nil || err != nil {
		return nil, err
	}
	return decodeResult(m)
}

// last returns the message of a subject of the results, or nil.
func (s *Sweep) last(ctx context.Context, subject string) (m *jetstream.RawStreamMsg, err error) {
	err = retry(ctx, nil, func(ctx context.Context) error {
		m, err = s.results.GetLastMsgForSubject(ctx, subject)
		return err
	})
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	return m, err
}

// stop ends the sweep for everybody.
func (s *Sweep) stop(ctx context.Context, worker, why string) error {
	_, err := s.add(ctx, nil, endSubject(s.Name), end{worker, redact.String(why)})
	return err
}

// EndedError is why a sweep ended before it was complete.
type EndedError struct{ Worker, Why string }

func (e *EndedError) Error() string { return fmt.Sprintf("%s ended the sweep: %s", e.Worker, e.Why) }

func endedBy(m *jetstream.RawStreamMsg) error {
	var e end
	if err := decompress(m.Data, &e); err != nil {
		return fmt.Errorf("the message that ended the sweep cannot be read: %w", err)
	}
	if e.Why == "" {
		return nil
	}
	return &EndedError{e.Worker, e.Why}
}
