package nats

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/lock"
)

// entry is the last message of a key. A key without any message has sequence 0 and
// is deleted.
type entry struct {
	sequence uint64
	deleted  bool
	value    []byte
}

func (e entry) record() lock.Record {
	return lock.Record{Value: e.value, Revision: e.revision()}
}

// revision returns e's revision, or "" if there is no record.
func (e entry) revision() lock.Revision {
	if e.deleted {
		return ""
	}
	return version.Number(e.sequence)
}

// prepare returns the encoded key. It fails with a definite error if the key is
// invalid, ctx is done or the connection is down.
func (s *Store) prepare(ctx context.Context, key string) (name string, err error) {
	if name, err = encodeKey(key); err != nil {
		return "", err
	}
	if err := outcome.CheckContext(ctx); err != nil {
		return "", err
	}
	return name, s.status.check(ctx)
}

// write publishes one message and returns its sequence. Without an option that
// names an expected sequence it is unconditional.
func (s *Store) write(ctx context.Context, name string, header natsgo.Header, value []byte, options ...jetstream.PublishOpt) (uint64, error) {
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	message := &natsgo.Msg{Subject: s.publish + name, Header: header, Data: bytes.Clone(value)} // may outlive the call
	// No responders means that nothing was written. The library would retry, and
	// report a timeout if ctx expired in between.
	options = append(options, jetstream.WithRetryAttempts(0), jetstream.WithExpectStream(s.stream))
	ack, err := outcome.UntilDone(ctx, func() (*jetstream.PubAck, error) { return s.js.PublishMsg(ctx, message, options...) })
	if err != nil {
		return 0, writeError(ctx, err, s.replicated)
	}
	return ack.Sequence, nil
}

// The backoff of swap after errWriteInFlight doubles each time, for about 250 ms in
// total.
const (
	inFlightBackoff     = time.Millisecond
	maxInFlightAttempts = 9
)

// swap is like write, but only if the last message of name has the expected
// sequence.
//
// A cluster's leader acknowledges a write just before it clears its in-flight mark,
// and may reject the next write even with the right sequence. It does the same
// while another client's write is being replicated. Nothing was proposed, so a
// retry is safe:
//
//	write(7) -> in flight -> last message: 8 -> conflict
//	                                       7 -> wait, write(7)
func (s *Store) swap(ctx context.Context, name string, header natsgo.Header, value []byte, expected uint64) (uint64, error) {
	pause := inFlightBackoff
	for try := 1; ; try++ {
		sequence, err := s.write(ctx, name, header, value, jetstream.WithExpectLastSequencePerSubject(expected))
		if !errors.Is(err, errWriteInFlight) || try == maxInFlightAttempts {
			return sequence, err
		}
		e, readErr := s.last(ctx, name)
		switch {
		case readErr != nil:
			return 0, notWritten(readErr)
		case e.sequence != expected:
			return 0, fmt.Errorf("%w (the last sequence is %d)", &lock.ConflictError{}, e.sequence)
		}
		select {
		case <-ctx.Done():
			return 0, notWritten(lock.CauseOf(ctx))
		case <-time.After(pause):
		}
		pause *= 2
	}
}

// create writes name if it has no record. A delete marker is a message too, so
// overwriting one requires its sequence. Each failed attempt is definite, so only
// the outcome of the last one matters.
//
//	create(0) -> wrong last sequence -> last message: a record -> conflict
//	                                                  a marker -> create(marker)
//
// The read may find the very sequence that the rejected write expected. The conflict was then
// with a message that has since been discarded, such as a marker that expired, and create
// repeats the same write once.
func (s *Store) create(ctx context.Context, name string, value []byte) (uint64, error) {
	if err := s.checkRoom(ctx, name); err != nil {
		return 0, err
	}
	var expected uint64
	var repeated bool
	for {
		sequence, err := s.swap(ctx, name, natsgo.Header{}, value, expected)
		if !errors.Is(err, lock.ErrConflict) {
			return sequence, err
		}
		e, readErr := s.last(ctx, name)
		switch {
		case readErr != nil:
			return 0, notWritten(readErr)
		case !e.deleted || e.sequence == expected && repeated:
			return 0, err
		case ctx.Err() != nil:
			return 0, notWritten(lock.CauseOf(ctx))
		}
		repeated = e.sequence == expected
		expected = e.sequence
	}
}

// deleteError reads the key after a rejected delete, to distinguish a missing key
// from a conflict.
func (s *Store) deleteError(ctx context.Context, name string, conflict error) error {
	e, err := s.last(ctx, name)
	switch {
	case err != nil:
		return notWritten(err)
	case e.deleted:
		return lock.ErrNotFound
	}
	return conflict
}

// notWritten returns the error for a write that was rejected for a reason that
// could not be determined. It must not wrap a cause that claims more.
func notWritten(err error) error {
	return fmt.Errorf("%w: the write was rejected, and the follow-up read failed: %w", lock.ErrUnavailable, err)
}

// getResponse is the response to STREAM.MSG.GET.
type getResponse struct {
	Error   *jetstream.APIError `json:"error"`
	Message *struct {
		Sequence uint64 `json:"seq"`
		Header   []byte `json:"hdrs"`
		Data     []byte `json:"data"`
	} `json:"message"`
}

// last reads the last message of name from the stream leader. The library's Get
// would read from any replica if the bucket allows direct gets, as buckets from
// `nats kv add` do.
func (s *Store) last(ctx context.Context, name string) (entry, error) {
	var response getResponse
	if err := s.read(ctx, "STREAM.MSG.GET.", map[string]string{"last_by_subj": s.stored + name}, &response); err != nil {
		return entry{}, err
	}
	switch {
	case response.Error != nil && response.Error.ErrorCode == jetstream.JSErrCodeMessageNotFound:
		return entry{deleted: true}, nil
	case response.Error != nil:
		return entry{}, readError(ctx, response.Error)
	case response.Message == nil:
		return entry{}, errors.New("malformed response: neither message nor error")
	}
	header, err := decodeHeader(response.Message.Header)
	if err != nil {
		return entry{}, fmt.Errorf("malformed response: %w", err)
	}
	return entry{
		sequence: response.Message.Sequence,
		deleted:  isDeleteMarker(header),
		value:    response.Message.Data,
	}, nil
}

// read calls an operation of the stream's API that changes nothing.
func (s *Store) read(ctx context.Context, operation string, request, response any) error {
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	resp, err := outcome.UntilDone(ctx, func() (*natsgo.Msg, error) {
		return s.conn.RequestWithContext(ctx, s.api+operation+s.stream, body)
	})
	if err != nil {
		return readError(ctx, err)
	}
	if err := json.Unmarshal(resp.Data, response); err != nil {
		return fmt.Errorf("malformed response: %w", err)
	}
	return nil
}

func decodeHeader(encoded []byte) (natsgo.Header, error) {
	if len(encoded) == 0 {
		return nil, nil
	}
	return natsgo.DecodeHeadersMsg(encoded)
}

// isDeleteMarker reports whether a message marks a delete, either by a client
// (KV-Operation) or by a server limit (Nats-Marker-Reason).
func isDeleteMarker(header natsgo.Header) bool {
	switch header.Get(headerOperation) {
	case operationDelete, operationPurge:
		return true
	}
	return header.Get(jetstream.MarkerReasonHeader) != ""
}
