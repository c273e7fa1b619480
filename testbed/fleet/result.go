package fleet

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/harness/search"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/resultfile"
	"github.com/lockproof/lockproof/internal/tempdir"
	"github.com/lockproof/lockproof/report"
)

// result is the message that a worker stores for a range.
type result struct {
	Worker string              `json:"worker"`
	Shard  *search.ShardResult `json:"part"`
	// Dropped is the number of run folders that could not be stored.
	Dropped int `json:"not_kept,omitempty"`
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
	if err == nil && r.Shard == nil {
		err = errors.New("missing field \"part\"")
	}
	if err != nil {
		return nil, fmt.Errorf("decode result message %d: %w", m.Sequence, err)
	}
	return r, nil
}

// publishOnce publishes v unless the subject already has a message, and reports whether it did.
// onError, if set, is called with the first transient error.
func (s *Sweep) publishOnce(ctx context.Context, onError func(error), subject string, v any) (stored bool, err error) {
	data, err := compress(v)
	if err != nil {
		return false, err
	}
	if limit := s.js.Conn().MaxPayload(); int64(len(data)) > limit {
		return false, fmt.Errorf("result of %d bytes exceeds the server's limit of %d; start the sweep with a smaller --range", len(data), limit)
	}
	_, err = retry(ctx, func(ctx context.Context) (*jetstream.PubAck, error) {
		ack, err := s.js.PublishMsg(ctx, &natsgo.Msg{Subject: subject, Data: data}, jetstream.WithExpectLastSequencePerSubject(0))
		if errors.Is(err, jetstream.ErrNoStreamResponse) { // the server is starting, or the sweep was removed
			if _, gone := s.results.Info(ctx); errors.Is(gone, jetstream.ErrStreamNotFound) {
				return nil, gone
			}
		}
		if err != nil && isTransient(err) && onError != nil {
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

// resultOf returns the stored result of a range, or nil.
func (s *Sweep) resultOf(ctx context.Context, n int) (*result, error) {
	m, err := s.lastMessage(ctx, resultSubject(s.Name, strconv.Itoa(n)))
	if m == nil || err != nil {
		return nil, err
	}
	return decodeResult(m)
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

// abort ends the sweep for all workers and coordinators.
func (s *Sweep) abort(ctx context.Context, worker, reason string) error {
	_, err := s.publishOnce(ctx, nil, abortSubject(s.Name), AbortError{worker, redact.String(reason)})
	return err
}

// AbortError reports that a worker ended the sweep before it was complete. It is also the message that
// ends the sweep; that has no Reason if too many runs were stuck.
type AbortError struct{ Worker, Reason string }

func (e *AbortError) Error() string {
	return fmt.Sprintf("%s aborted the sweep: %s", e.Worker, e.Reason)
}

func decodeAbort(m *jetstream.RawStreamMsg) error {
	var e AbortError
	if err := decompress(m.Data, &e); err != nil {
		return fmt.Errorf("decode abort message: %w", err)
	}
	if e.Reason == "" {
		return nil
	}
	return &e
}

// storeRun stores the run folder of a failed seed as seed-N.tar.gz.
func (s *Sweep) storeRun(ctx context.Context, r *harness.Result) (err error) {
	dir, err := tempdir.New("sweep")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	name := fmt.Sprintf("seed-%d", r.Scenario.Seed)
	if _, err := report.WriteFolder(filepath.Join(dir.Path(), name), report.Section{Result: r}); err != nil {
		return err
	}
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	archive := tar.NewWriter(z)
	if err := errors.Join(archive.AddFS(os.DirFS(dir.Path())), archive.Close(), z.Close()); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	store, err := s.js.ObjectStore(ctx, runsPrefix+s.Name)
	if err != nil {
		return err
	}
	_, err = store.Put(ctx, jetstream.ObjectMeta{Name: name + ".tar.gz"}, &packed)
	return err
}
