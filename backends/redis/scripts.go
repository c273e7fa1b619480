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

// Each script touches one hash, so that it can run on a cluster. Its first argument is
// the suffix of the record's fields (see locate). The write scripts then take the old
// revision, the channel, the notice and further arguments of their own. If they write
// nothing, they return the current revision and value.
//
// A script error does not roll back earlier commands, so nothing after the single
// write may raise one. PUBLISH therefore uses pcall; a user who may not publish
// only gets slower waits.
const (
	fieldsScript = `
local revision, value = 'revision' .. ARGV[1], 'value' .. ARGV[1]
`
	readScript = `
local now = redis.call('HMGET', KEYS[1], revision, value)
if not now[1] and (now[2] or ARGV[1] == '' and redis.call('EXISTS', KEYS[1]) == 1) then return {'foreign', ''} end
`
	// compareScript reads the value only if the revision differs, because copying it into
	// Lua is expensive.
	compareScript = fieldsScript + `
if redis.call('HGET', KEYS[1], revision) ~= ARGV[2] then` + readScript + `
if (now[1] or '') ~= ARGV[2] then return {now[1] or '', now[2] or ''} end
end
`
	publishScript = `
redis.pcall('PUBLISH', ARGV[3], ARGV[4])
`
	// masterScript calls PERSIST, a no-op here, so that a replica rejects a read as a
	// write. A plain HMGET costs less, but a client or proxy may send it to a replica.
	masterScript = `
redis.call('PERSIST', KEYS[1])
`
)

var (
	get    = newScript(masterScript + fieldsScript + readScript + `return {now[1] or '', now[2] or ''}`)
	getAll = newScript(masterScript + `return redis.call('HGETALL', KEYS[1])`)
	swap   = newScript(compareScript + `redis.call('HSET', KEYS[1], revision, ARGV[5], value, ARGV[6])` + publishScript)
	remove = newScript(compareScript +
		`if ARGV[1] == '' then redis.call('DEL', KEYS[1]) else redis.call('HDEL', KEYS[1], revision, value) end` + publishScript)
)

// locate returns the hash that holds the record of key, and the suffix of its two fields.
func (s *Store) locate(key string) (hash, suffix string) {
	dir := outcome.DirOf(key)
	if dir == "" {
		return s.prefix + key, ""
	}
	return s.prefix + dir, ":" + key[len(dir):]
}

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
	hash, suffix := s.locate(key)
	more := append([]any{1, hash, suffix}, args...)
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
