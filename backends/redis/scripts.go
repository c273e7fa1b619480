package redis

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/internal/outcome"
	"github.com/lockproof/lockproof/backends/internal/version"
	"github.com/lockproof/lockproof/lock"
)

// Each script touches one key, so that it can run on a cluster. The write scripts
// take the old revision, the channel, the notice and further arguments of their
// own. If they write nothing, they return the current revision and value.
//
// A script error does not roll back earlier commands, so nothing after the single
// write may raise one. PUBLISH therefore uses pcall; a user who may not publish
// only gets slower waits.
const readScript = `
local now = redis.call('HMGET', KEYS[1], 'revision', 'value')
if not now[1] and redis.call('EXISTS', KEYS[1]) == 1 then return {'foreign', ''} end
`

// compareScript reads the value only if the revision differs, because copying it into Lua is
// expensive.
const compareScript = `
if redis.call('HGET', KEYS[1], 'revision') ~= ARGV[1] then` + readScript + `
if (now[1] or '') ~= ARGV[1] then return {now[1] or '', now[2] or ''} end
end
`

var (
	// get calls PERSIST, a no-op here, so that a replica rejects the script as a
	// write. A plain HMGET costs less, but a client or proxy may send it to a replica.
	get    = newScript(`redis.call('PERSIST', KEYS[1])` + readScript + `return {now[1] or '', now[2] or ''}`)
	swap   = newScript(compareScript + `redis.call('HSET', KEYS[1], 'revision', ARGV[4], 'value', ARGV[5]) redis.pcall('PUBLISH', ARGV[2], ARGV[3])`)
	remove = newScript(compareScript + `redis.call('DEL', KEYS[1]) redis.pcall('PUBLISH', ARGV[2], ARGV[3])`)
)

// script is a Lua script and its SHA-1.
type script struct{ text, hash string }

func newScript(text string) script {
	sum := sha1.Sum([]byte(text))
	return script{text, hex.EncodeToString(sum[:])}
}

var errForeign = fmt.Errorf("%w: the key in Redis was not written by this package; delete it, or use another prefix", lock.ErrRefused)

// current reads a record. It returns the zero Version if there is none.
func (s *Store) current(ctx context.Context, key string) (version.Version, error) {
	resp, err := s.run(ctx, get, key)
	if err != nil {
		return version.Version{}, err
	}
	return decode(resp)
}

// write runs a write script.
func (s *Store) write(ctx context.Context, sc script, key string, args ...any) error {
	resp, err := s.run(ctx, sc, key, args...)
	if err != nil || resp == nil {
		return err
	}
	current, err := decode(resp)
	if err != nil {
		return err
	}
	return &lock.ConflictError{Current: current.Record(), Known: true}
}

// decode parses a script's reply. It rejects a record that was not written by a
// Store, because the key may protect something else.
func decode(resp any) (version.Version, error) {
	fields, _ := resp.([]any)
	if len(fields) != 2 {
		return version.Version{}, fmt.Errorf("malformed reply: %v", resp)
	}
	revision, _ := fields[0].(string)
	value, _ := fields[1].(string)
	if revision == "" {
		return version.Version{}, nil
	}
	r, err := version.Parse(revision)
	if err != nil {
		return version.Version{}, errForeign
	}
	return version.Version{Revision: r, Value: []byte(value)}, nil
}

// run runs a script by its hash, or by its text if the server has not cached it.
// The reply is nil if the script returns nothing.
func (s *Store) run(ctx context.Context, sc script, key string, args ...any) (any, error) {
	if err := outcome.CheckKey(key, maxKey); err != nil {
		return nil, err
	}
	if err := outcome.CheckContext(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := outcome.WithDefaultTimeout(ctx)
	defer cancel()
	more := append([]any{1, s.prefix + key}, args...)
	resp, err := s.sendOnce(ctx, append([]any{"evalsha", sc.hash}, more...))
	if redis.HasErrorPrefix(err, "NOSCRIPT") {
		resp, err = s.sendOnce(ctx, append([]any{"eval", sc.text}, more...))
	}
	if errors.Is(err, redis.Nil) {
		return nil, nil
	}
	if err != nil {
		return nil, classify(ctx, err)
	}
	return resp, nil
}

// noRetryCmd is a command that the client does not retry.
type noRetryCmd struct{ *redis.Cmd }

// NoRetry implements [redis.Cmder].
func (noRetryCmd) NoRetry() bool { return true }

// sendOnce sends a command without retries. It returns as soon as ctx is done,
// which the client ignores while it waits for a reply.
func (s *Store) sendOnce(ctx context.Context, args []any) (any, error) {
	return outcome.UntilDone(ctx, func() (any, error) {
		cmd := noRetryCmd{redis.NewCmd(ctx, args...)}
		err := s.client.Process(ctx, cmd)
		return cmd.Val(), err
	})
}
