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

// RedisURL returns the value of LOCKPROOF_REDIS_URL, the server that the user wants
// used ("redis://127.0.0.1:6379"), or "".
func RedisURL() string { return os.Getenv(connect.RedisVariable) }

// Redis is a Redis server: the user's own, or one that this process started. Its
// methods may be called from any goroutine.
type Redis struct {
	local    *Process // nil for the user's own
	own      string   // the URL of the user's own
	describe string
}

// StartRedis returns the server that LOCKPROOF_REDIS_URL names if that is set, and
// otherwise starts the redis-server or valkey-server in PATH, once it answers. It keeps
// an append-only file and syncs that every second, as is the default where there is one.
// ctx bounds the start (one minute at most), not the server's life: call Stop. On Linux
// the server also ends with this process, however this process ends; what it leaves in
// the temporary folder, the next start removes. Options are more words for its command
// line, which the user's own server does not get.
//
// If none is installed, the error is a *MissingError.
func StartRedis(ctx context.Context, options ...string) (*Redis, error) {
	ctx, cancel := context.WithTimeout(ctx, installedStartTimeout)
	defer cancel()
	if url := RedisURL(); url != "" {
		r := &Redis{own: url}
		info, err := askRedis(ctx, url)
		if err != nil {
			return nil, fmt.Errorf("servers: Redis, which %s names: %w", connect.RedisVariable, err)
		}
		r.describe = redisName(info) + ", at " + r.Address()
		return r, nil
	}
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
		name: "Redis", dir: dir, quit: syscall.SIGTERM,
		command: func(port int) (*exec.Cmd, error) {
			words := []string{"--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", dir.Path(),
				"--appendonly", "yes", "--save", "", "--daemonize", "no"}
			return exec.Command(program, append(words, options...)...), nil
		},
		answers: func(ctx context.Context, address string, pid int) error {
			info, err := askRedis(ctx, "redis://"+address)
			if err == nil && info["process_id"] != strconv.Itoa(pid) {
				err = errors.New("another server has the port")
			}
			return err
		},
	}
	err = r.local.Start(ctx)
	var info map[string]string
	if err == nil {
		info, err = askRedis(ctx, r.url())
	}
	if err != nil {
		return nil, errors.Join(err, r.Stop())
	}
	r.describe = redisName(info)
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
		return r.own
	}
	return "redis://" + r.local.Address()
}

// askRedis asks a server what it is, on a connection of its own.
func askRedis(ctx context.Context, url string) (map[string]string, error) {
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

// redisName says which release a server is, and whether it keeps anything.
func redisName(info map[string]string) string {
	name, keeps := "Redis "+info["redis_version"], "nothing or snapshots kept on disk"
	if version, ok := info["valkey_version"]; ok {
		name = "Valkey " + version
	}
	if info["aof_enabled"] == "1" {
		keeps = "with an append-only file"
	}
	return name + ", " + keeps
}

// Describe says in a few words what the server is.
func (r *Redis) Describe() string { return r.describe }

// Local returns the server if it was started here, to stop and start it, and else nil.
func (r *Redis) Local() *Process { return r.local }

// Address is host:port of the server, for a proxy.
func (r *Redis) Address() string {
	options, err := redis.ParseURL(r.url())
	if err != nil {
		return ""
	}
	return options.Addr
}

// Options are those of a client, a fresh copy. They have contexts' deadlines obeyed.
func (r *Redis) Options() (*redis.Options, error) {
	options, err := redis.ParseURL(r.url())
	if err != nil {
		return nil, fmt.Errorf("servers: Redis: %w", err)
	}
	options.ContextTimeoutEnabled = true
	return options, nil
}

// Connect returns a client with connections of its own, which the caller closes. via, if
// not empty, takes the place of the server's address, for a proxy; a certificate is
// still verified under the server's own name. A connection that is not made within
// dialTimeout is given up; 0 means that the client's default applies.
func (r *Redis) Connect(via string, dialTimeout time.Duration) (*redis.Client, error) {
	return connect.Redis(connect.Endpoint{Server: r.url(), Via: via, DialTimeout: dialTimeout})
}

// Stop ends a server that was started here, with its data, and leaves the user's own
// alone. It returns when the process is gone and may be called more than once.
func (r *Redis) Stop() error {
	if r.local == nil {
		return nil
	}
	return r.local.Stop()
}
