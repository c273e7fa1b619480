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

// abortMessage ends a sweep before it is complete.
type abortMessage struct {
	Worker string `json:"worker"`
	// Reason is the error message, or "" if the sweep ended because too many runs were stuck.
	Reason string `json:"why"`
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
func (s *Sweep) publishOnce(ctx context.Context, onError func(error), subject string, v any) (stored bool, err error) {
	data, err := compress(v)
	if err != nil {
		return false, err
	}
	if limit := s.js.Conn().MaxPayload(); int64(len(data)) > limit {
		return false, fmt.Errorf("result of %d bytes exceeds the server's limit of %d; start the sweep with a smaller --range", len(data), limit)
	}
	err = retry(ctx, onError, func(ctx context.Context) error {
		_, err := s.js.PublishMsg(ctx, &natsgo.Msg{Subject: subject, Data: data}, jetstream.WithExpectLastSequencePerSubject(0))
		if errors.Is(err, jetstream.ErrNoStreamResponse) { // the server is starting, or the sweep was removed
			if _, gone := s.results.Info(ctx); errors.Is(gone, jetstream.ErrStreamNotFound) {
				return gone
			}
		}
		return err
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
	err = retry(ctx, nil, func(ctx context.Context) error {
		m, err = s.results.GetLastMsgForSubject(ctx, subject)
		return err
	})
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return nil, nil
	}
	return m, err
}

// abort ends the sweep for all workers and coordinators.
func (s *Sweep) abort(ctx context.Context, worker, reason string) error {
	_, err := s.publishOnce(ctx, nil, abortSubject(s.Name), abortMessage{worker, redact.String(reason)})
	return err
}

// AbortError reports that a worker ended the sweep before it was complete.
type AbortError struct{ Worker, Reason string }

func (e *AbortError) Error() string {
	return fmt.Sprintf("%s aborted the sweep: %s", e.Worker, e.Reason)
}

func decodeAbort(m *jetstream.RawStreamMsg) error {
	var e abortMessage
	if err := decompress(m.Data, &e); err != nil {
		return fmt.Errorf("decode abort message: %w", err)
	}
	if e.Reason == "" {
		return nil
	}
	return &AbortError{e.Worker, e.Reason}
}

// storeRuns stores the run folders of failed seeds as seed-N.tar.gz, and returns how many
// it dropped, usually for lack of space. A dropped folder can be recreated by running its
// seed.
func (s *Sweep) storeRuns(ctx context.Context, runs []*harness.Result) (dropped int, err error) {
	if len(runs) == 0 {
		return 0, nil
	}
	dir, err := tempdir.New("sweep")
	if err != nil {
		return len(runs), err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	for i, r := range runs {
		name := fmt.Sprintf("seed-%d", r.Scenario.Seed)
		folder, err := report.WriteFolder(filepath.Join(dir.Path(), name), r)
		if err != nil {
			return len(runs) - i, err
		}
		packed, err := pack(folder.Dir, name)
		if err != nil {
			return len(runs) - i, err
		}
		if err := withTimeout(ctx, func(ctx context.Context) error { return s.put(ctx, name+".tar.gz", packed) }); err != nil {
			return len(runs) - i, err
		}
	}
	return 0, nil
}

func (s *Sweep) put(ctx context.Context, name string, data []byte) error {
	store, err := s.js.ObjectStore(ctx, runsPrefix+s.Name)
	if err != nil {
		return err
	}
	_, err = store.Put(ctx, jetstream.ObjectMeta{Name: name}, bytes.NewReader(data))
	return err
}

// pack returns the files in dir as a tar.gz archive with the top-level directory name.
func pack(dir, name string) ([]byte, error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	archive := tar.NewWriter(z)
	for _, f := range files {
		data, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return nil, err
		}
		if err := archive.WriteHeader(&tar.Header{Name: name + "/" + f.Name(), Mode: 0o644, Size: int64(len(data))}); err != nil {
			return nil, err
		}
		if _, err := archive.Write(data); err != nil {
			return nil, err
		}
	}
	err = errors.Join(archive.Close(), z.Close())
	return b.Bytes(), err
}
