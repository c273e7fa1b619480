package nats

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/lock"
)

const (
	// maxDirect is the most subjects for which the server answers a direct get.
	maxDirect = 1024
	// directTimeout limits a direct get, which gets no answer if it is forbidden or goes to a
	// replica that hangs.
	directTimeout = time.Second
	// maxParallelGets limits the requests that one Scan has in flight. A server drops API
	// requests once too many are queued.
	maxParallelGets = 32
)

// Headers of the message that ends the response to a direct get (NATS ADR-31).
const (
	headerStatus = "Status"
	headerUpTo   = "Nats-UpTo-Sequence"
)

// CanScan returns nil if delete markers can expire in the bucket. Otherwise each Scan would
// have to read all keys that the directory ever had.
func (s *Store) CanScan() error {
	if s.expires {
		return nil
	}
	return fmt.Errorf("%s: %w: delete markers cannot expire in it; with nats-server 2.11 or later, "+
		"run `nats stream edit %s --allow-msg-ttl --allow-rollup` and open it again, or create a bucket with CreateBucket",
		s.place, lock.ErrRefused, s.stream)
}

// Scan returns the records in dir, each as the stream leader had it during the call.
//
// The first request asks the leader for the directory's keys and the stream's last sequence. An
// empty directory needs nothing more. The second request reads all records with a direct get.
// Any replica may answer it, so Scan accepts a record only if the replica has reached the
// leader's sequence and the record is not newer than that. It reads the remaining keys from the
// leader, one request each. It reads all keys that way if the bucket does not allow direct gets,
// or if there are more than 1024.
//
// It fails for a directory of more than 100,000 keys.
func (s *Store) Scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := s.CanScan(); err != nil {
		return nil, err
	}
	records, err := s.scan(ctx, dir)
	return s.place.Scanned(dir, records, err)
}

func (s *Store) scan(ctx context.Context, dir string) (map[string]lock.Record, error) {
	if err := outcome.CheckDir(dir, maxKey); err != nil {
		return nil, err
	}
	name, err := s.prepare(ctx, dir)
	if err != nil {
		return nil, err
	}
	filter := s.stored + strings.TrimSuffix(name, emptyToken) + "*"
	names, position, err := s.directory(ctx, filter)
	if err != nil {
		return nil, err
	}
	var known map[string]entry
	if s.direct && len(names) > 1 && len(names) <= maxDirect {
		known = s.entriesAt(ctx, filter, position)
	}
	entries, err := s.lastOfEach(ctx, names, known)
	if err != nil {
		return nil, err
	}
	records := make(map[string]lock.Record)
	for i, e := range entries {
		if key, ok := decodeKey(names[i]); ok && !e.deleted {
			records[key] = e.record()
		}
	}
	return records, nil
}

// infoResponse is the response to STREAM.INFO.
type infoResponse struct {
	Error   *jetstream.APIError    `json:"error"`
	Total   int                    `json:"total"`
	Config  jetstream.StreamConfig `json:"config"`
	State   jetstream.StreamState  `json:"state"`
	Cluster *jetstream.ClusterInfo `json:"cluster"`
}

// fromLeader reports whether the stream leader sent r. Followers also answer while they know of
// no leader. The sender omits itself from the list of replicas, so it is the leader if it names
// a leader that is not in the list.
func (r *infoResponse) fromLeader() bool {
	if r.Cluster == nil {
		return true
	}
	isLeader := func(p *jetstream.PeerInfo) bool { return p.Name == r.Cluster.Leader }
	return r.Cluster.Leader != "" && !slices.ContainsFunc(r.Cluster.Replicas, isLeader)
}

// info asks the stream leader for the stream's state, with the subjects that match filter unless
// that is empty.
func (s *Store) info(ctx context.Context, filter string) (*infoResponse, error) {
	var response infoResponse
	switch err := s.read(ctx, "STREAM.INFO.", map[string]string{"subjects_filter": filter}, &response); {
	case err != nil:
		return nil, err
	case response.Error != nil:
		return nil, readError(ctx, response.Error)
	case !response.fromLeader():
		return nil, fmt.Errorf("%w: the stream has no leader", lock.ErrUnavailable)
	}
	return &response, nil
}

// directory asks the stream leader for the encoded keys that match filter, including those that
// have only a marker, and for the sequence of its last message.
func (s *Store) directory(ctx context.Context, filter string) (names []string, position uint64, err error) {
	response, err := s.info(ctx, filter)
	if err != nil {
		return nil, 0, err
	}
	if response.Total > len(response.State.Subjects) {
		// The server pages by offset, which skips a key if another is removed in between.
		return nil, 0, fmt.Errorf("%w: the directory has %d keys, more than the server lists at once", lock.ErrRefused, response.Total)
	}
	for subject := range response.State.Subjects {
		names = append(names, strings.TrimPrefix(subject, s.stored))
	}
	return names, response.State.LastSeq, nil
}

// entriesAt returns entries that matched filter when position was the stream's last sequence, by
// their encoded keys. It omits those that a direct get cannot provide.
func (s *Store) entriesAt(ctx context.Context, filter string, position uint64) map[string]entry {
	ctx, cancel := context.WithTimeout(ctx, directTimeout)
	defer cancel()
	messages, err := outcome.UntilDone(ctx, func() ([]*natsgo.Msg, error) { return s.directGet(ctx, filter) })
	if err != nil {
		return nil
	}
	upTo, err := strconv.ParseUint(messages[len(messages)-1].Header.Get(headerUpTo), 10, 64)
	if err != nil || upTo < position {
		return nil // an error, or a replica that lags
	}
	entries := make(map[string]entry)
	for _, m := range messages {
		sequence, err := strconv.ParseUint(m.Header.Get(jetstream.SequenceHeader), 10, 64)
		// A mirror may answer too, and a replica may be ahead of the leader.
		if err == nil && m.Header.Get(jetstream.StreamHeader) == s.stream && sequence <= position {
			name := strings.TrimPrefix(m.Header.Get(jetstream.SubjectHeader), s.stored)
			entries[name] = entry{sequence: sequence, deleted: isDeleteMarker(m.Header), value: m.Data}
		}
	}
	return entries
}

// directGet returns the last message of each subject that matches filter, followed by one with
// a status.
func (s *Store) directGet(ctx context.Context, filter string) ([]*natsgo.Msg, error) {
	request, err := json.Marshal(map[string][]string{"multi_last": {filter}})
	if err != nil {
		return nil, err
	}
	// SubscribeSync would allocate a channel for 65,536 messages.
	replies := make(chan *natsgo.Msg, maxDirect+1)
	inbox, err := s.conn.ChanSubscribe(s.conn.NewInbox(), replies)
	if err != nil {
		return nil, err
	}
	defer inbox.Unsubscribe() //nolint:errcheck // it fails if the connection was closed, and then nothing is left to stop
	if err := s.conn.PublishRequest(s.api+"DIRECT.GET."+s.stream, inbox.Subject, request); err != nil {
		return nil, err
	}
	var messages []*natsgo.Msg
	for {
		select {
		case m := <-replies:
			messages = append(messages, m)
			if m.Header.Get(headerStatus) != "" {
				return messages, nil
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// lastOfEach returns the entry of each name. It reads those that are not known from the leader.
func (s *Store) lastOfEach(ctx context.Context, names []string, known map[string]entry) ([]entry, error) {
	entries := make([]entry, len(names))
	var missing []int
	for i, name := range names {
		var ok bool
		if entries[i], ok = known[name]; !ok {
			missing = append(missing, i)
		}
	}
	for batch := range slices.Chunk(missing, maxParallelGets) {
		errs := make([]error, len(batch))
		var gets sync.WaitGroup
		for j, i := range batch {
			gets.Go(func() { entries[i], errs[j] = s.last(ctx, names[i]) })
		}
		gets.Wait()
		if err := cmp.Or(errs...); err != nil {
			return nil, err
		}
	}
	return entries, nil
}
