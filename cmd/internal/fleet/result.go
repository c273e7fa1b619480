package fleet

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/safefile"
)

// Result is what a worker has stored for a job.
type Result struct {
	Worker string
	Data   []byte
}

// The headers of a result. If it names an object, that has its data.
const workerHeader, objectHeader = "Lockproof-Worker", "Lockproof-Object"

// label returns the line with which the stored result of a job begins. The line names the job, so that a
// result cannot be taken for that of another job, or of a sweep with another subject or other settings.
func (s *Sweep) label(key string) []byte { return []byte(s.Spec.ShortHash() + " " + key + "\n") }

// invalidResult returns the error for a stored result that cannot be used, given the reason.
func (s *Sweep) invalidResult(key string, reason error) error {
	return fmt.Errorf("the result of the job %s is invalid: %w; remove it with locksim sweep stop --name %s", key, reason, s.Name)
}

// storeResult stores r unless the job already has a result, and reports whether it did. onError is as in publishOnce.
func (s *Sweep) storeResult(ctx context.Context, onError func(error), key string, r Result) (stored bool, err error) {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, err = z.Write(append(s.label(key), r.Data...))
	if err := errors.Join(err, z.Close()); err != nil {
		return false, err
	}
	m := &natsgo.Msg{Subject: resultSubject(s.Name, key), Header: natsgo.Header{workerHeader: {r.Worker}}, Data: b.Bytes()}
	if int64(b.Len()) > s.js.Conn().MaxPayload()/2 {
		name := key + "-" + rand.Text()
		if err := s.putObject(ctx, name, m.Data); err != nil {
			return false, fmt.Errorf("store a result of %d bytes, which counts against --runs-mb: %w", b.Len(), err)
		}
		m.Header.Set(objectHeader, name)
		m.Data = nil
	}
	return s.publishOnce(ctx, onError, m)
}

// publishOnce publishes m unless its subject already has a message, and reports whether it did.
// onError, if set, is called with the first transient error.
func (s *Sweep) publishOnce(ctx context.Context, onError func(error), m *natsgo.Msg) (stored bool, err error) {
	_, err = retry(ctx, func(ctx context.Context) (*jetstream.PubAck, error) {
		ack, err := s.js.PublishMsg(ctx, m, jetstream.WithExpectLastSequencePerSubject(0))
		if errors.Is(err, jetstream.ErrNoStreamResponse) { // the server is starting, or the sweep was removed
			if _, gone := s.js.Stream(ctx, sweepPrefix+s.Name); errors.Is(gone, jetstream.ErrStreamNotFound) {
				return nil, gone
			}
		}
		retries := err != nil && isTransient(err) && !errors.Is(err, context.Canceled)
		if retries && onError != nil {
			onError(err)
			onError = nil
		}
		return ack, err
	})
	if isDuplicate(err) {
		return false, nil // possibly our own message, if the response was lost
	}
	return err == nil, err
}

// resultOf returns the stored result of a job, or nil.
func (s *Sweep) resultOf(ctx context.Context, key string) (*Result, error) {
	m, err := s.lastMessage(ctx, resultSubject(s.Name, key))
	if m == nil || err != nil {
		return nil, err
	}
	if name := m.Header.Get(objectHeader); name != "" {
		if m.Data, err = s.getObject(ctx, name); err != nil {
			return nil, err
		}
	}
	r := &Result{Worker: m.Header.Get(workerHeader)}
	z, err := safefile.Gunzip(bytes.NewReader(m.Data))
	if err == nil {
		r.Data, err = io.ReadAll(z)
	}
	if err != nil {
		return nil, s.invalidResult(key, err)
	}
	data, labeled := bytes.CutPrefix(r.Data, s.label(key))
	if !labeled {
		return nil, s.invalidResult(key, errors.New("it is that of another job"))
	}
	r.Data = data
	return r, nil
}

// lastMessage returns the message for a subject in the result stream, or nil.
func (s *Sweep) lastMessage(ctx context.Context, subject string) (m *jetstream.RawStreamMsg, err error) {
	m, err = retry(ctx, func(ctx context.Context) (*jetstream.RawStreamMsg, error) {
		return s.results.GetLastMsgForSubject(ctx, subject)
	})
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	return m, err
}

// end ends the sweep for all workers and coordinators. A reason makes that an error.
func (s *Sweep) end(ctx context.Context, worker, reason string) error {
	m := &natsgo.Msg{Subject: endSubject(s.Name), Header: natsgo.Header{workerHeader: {worker}}, Data: []byte(redact.String(reason))}
	_, err := s.publishOnce(ctx, nil, m)
	return err
}

// ended reports whether the sweep is over. If it was aborted, it also returns an *AbortError.
func (s *Sweep) ended(ctx context.Context) (bool, error) {
	m, err := s.lastMessage(ctx, endSubject(s.Name))
	if m != nil && len(m.Data) > 0 {
		return true, &AbortError{m.Header.Get(workerHeader), string(m.Data)}
	}
	return m != nil, wrapError(s.Name, err)
}

// AbortError reports that a worker ended the sweep before it was complete.
type AbortError struct{ Worker, Reason string }

func (e *AbortError) Error() string {
	return fmt.Sprintf("%s aborted the sweep: %s", e.Worker, e.Reason)
}

func (s *Sweep) putObject(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	store, err := s.js.ObjectStore(ctx, runsPrefix+s.Name)
	if err != nil {
		return err
	}
	_, err = store.PutBytes(ctx, name, data)
	return err
}

func (s *Sweep) getObject(ctx context.Context, name string) ([]byte, error) {
	return retry(ctx, func(ctx context.Context) ([]byte, error) {
		store, err := s.js.ObjectStore(ctx, runsPrefix+s.Name)
		if err != nil {
			return nil, err
		}
		return store.GetBytes(ctx, name)
	})
}
