//go:build !lite

package servers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/lockproof/lockproof/backends/connect"
	"github.com/lockproof/lockproof/internal/tempdir"
)

// RedisURL returns the URL of the external server in LOCKPROOF_REDIS_URL, or "".
func RedisURL() string { return os.Getenv(connect.RedisVariable) }

// Redis is an external Redis server or a child process. It is safe for concurrent use.
type Redis struct {
	local       *Process // nil for an external server
	external    string   // the address of an external server
	description string
}

// StartRedis returns the server at LOCKPROOF_REDIS_URL if that is set. Otherwise it starts the
// redis-server or valkey-server in PATH with the extra command-line options, waiting up to a
// minute. That server has an append-only file, synced every second.
func StartRedis(ctx context.Context, options ...string) (*Redis, error) {
	ctx, cancel := context.WithTimeout(ctx, processStartTimeout)
	defer cancel()
	if url := RedisURL(); url != "" {
		r := &Redis{external: url}
		info, err := redisInfo(ctx, url)
		if err != nil {
			return nil, fmt.Errorf("servers: Redis (from %s): %w", connect.RedisVariable, err)
		}
		r.description = redisName(info) + ", at " + r.Address()
		return r, nil
	}
	return StartLocalRedis(ctx, options...)
}

// StartLocalRedis is like [StartRedis], but ignores LOCKPROOF_REDIS_URL.
func StartLocalRedis(ctx context.Context, options ...string) (*Redis, error) {
	program, err := redisProgram()
	if err != nil {
		return nil, err
	}
	dir, err := tempdir.New("redis")
	if err != nil {
		return nil, err
	}
	r := &Redis{}
	r.local = &Process{
		name: "Redis", dir: dir, quit: syscall.SIGTERM, now: redisTime,
		command: func(port int) (*exec.Cmd, error) {
			args := []string{"--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", dir.Path(),
				"--appendonly", "yes", "--save", "", "--daemonize", "no"}
			return exec.Command(program, append(args, options...)...), nil
		},
		ping: func(ctx context.Context, address string, pid int) error {
			info, err := redisInfo(ctx, "redis://"+address)
			if err == nil && info["process_id"] != strconv.Itoa(pid) {
				err = errors.New("the port is used by another server")
			}
			return err
		},
	}
	err = r.local.Start(ctx)
	var info map[string]string
	if err == nil {
		info, err = redisInfo(ctx, r.url())
	}
	if err != nil {
		return nil, errors.Join(err, r.Stop())
	}
	r.description = redisName(info)
	return r, nil
}

func redisProgram() (string, error) {
	for _, name := range []string{"redis-server", "valkey-server"} {
		if program, err := exec.LookPath(name); err == nil {
			return program, nil
		}
	}
	return "", &MissingError{"redis", "no redis-server in PATH",
		"install Redis (Debian, Ubuntu: `apt-get install redis-server`; macOS: `brew install redis`), or set " + connect.RedisVariable + " to a running one"}
}

func (r *Redis) url() string {
	if r.local == nil {
		return r.external
	}
	return "redis://" + r.local.Address()
}

// redisInfo returns the fields of INFO, using a temporary connection.
func redisInfo(ctx context.Context, url string) (map[string]string, error) {
	client, err := connect.Redis(connect.Endpoint{Server: url})
	if err != nil {
		return nil, err
	}
	defer func() { _ = client.Close() }()
	text, err := client.Info(ctx).Result()
	info := make(map[string]string)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		info[name] = value
	}
	return info, err
}

// redisTime returns the result of TIME, using a temporary connection.
func redisTime(ctx context.Context, address string) (time.Time, error) {
	client, err := connect.Redis(connect.Endpoint{Server: "redis://" + address})
	if err != nil {
		return time.Time{}, err
	}
	defer func() { _ = client.Close() }()
	return client.Time(ctx).Result()
}

// redisName describes a server's release and persistence.
func redisName(info map[string]string) string {
	name, persistence := "Redis "+info["redis_version"], "without an append-only file"
	if version, ok := info["valkey_version"]; ok {
		name = "Valkey " + version
	}
	if info["aof_enabled"] == "1" {
		persistence = "with an append-only file"
	}
	return name + ", " + persistence
}

// Describe returns a short description of the server, such as its name and version.
func (r *Redis) Describe() string { return r.description }

// Local returns the child process, for shutting it down and restarting it, or nil if the
// server is not one.
func (r *Redis) Local() *Process { return r.local }

// Address returns the server's host:port.
func (r *Redis) Address() string {
	options, err := redis.ParseURL(r.url())
	if err != nil {
		return ""
	}
	return options.Addr
}

// Options returns new client options that honor context deadlines.
func (r *Redis) Options() (*redis.Options, error) {
	options, err := redis.ParseURL(r.url())
	if err != nil {
		return nil, fmt.Errorf("servers: Redis: %w", err)
	}
	options.ContextTimeoutEnabled = true
	return options, nil
}

// Connect returns a new client, which the caller must close. via and dialTimeout are as in
// [connect.Endpoint].
func (r *Redis) Connect(via string, dialTimeout time.Duration) (*redis.Client, error) {
	return connect.Redis(connect.Endpoint{Server: r.url(), Via: via, DialTimeout: dialTimeout})
}

// Stop stops a server started by this process, waits for it to exit and deletes its
// temporary data. It is idempotent, and does nothing to an external server.
func (r *Redis) Stop() error {
	if r.local == nil {
		return nil
	}
	return r.local.Stop()
}
