package local

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/lockproof/lockproof/internal/tempdir"
)

// Redis is the kind "redis".
var Redis = Kind{Name: "redis", Variable: RedisVariable, locate: redisProgram, prepare: prepareRedis}

// prepareRedis returns the redis-server or valkey-server in PATH.
// It syncs every write, so that a program that refuses an unsafe server can be tested unchanged.
func prepareRedis(ctx context.Context, program string, dir *tempdir.Dir) (*Process, error) {
	version, err := runClient(ctx, program, "--version")
	if err != nil {
		return nil, err
	}
	return &Process{
		name: "Redis", quit: syscall.SIGTERM, now: redisTime,
		command: func(port int) (*exec.Cmd, error) {
			args := []string{"--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", dir.Path(),
				"--appendonly", "yes", "--appendfsync", "always", "--save", "", "--daemonize", "no"}
			return exec.Command(program, append(args, redisGuards(version)...)...), nil
		},
		ping: func(ctx context.Context, address string, c *childProcess) (string, error) {
			info, err := redisCommand(ctx, address, "INFO")
			switch {
			case err != nil:
				return "", err
			case infoField(info, "process_id") != strconv.Itoa(c.cmd.Process.Pid):
				return "", errPortTaken
			case infoField(info, "loading") != "0":
				return "", errors.New("it is loading its data")
			}
			return DescribeRedis(info), nil
		},
	}, nil
}

// redisGuards returns the options that keep a client from choosing the server's files or loading code, given the
// output of --version. Before release 7, only whole commands can be taken away.
func redisGuards(version string) []string {
	if regexp.MustCompile(`\bv=[0-6]\.`).MatchString(version) {
		return []string{"--rename-command", "CONFIG", "", "--rename-command", "MODULE", "", "--rename-command", "DEBUG", ""}
	}
	return []string{"--enable-protected-configs", "no", "--enable-module-command", "no", "--enable-debug-command", "no"}
}

// redisProgram returns the path of the server. The client must be installed too.
func redisProgram() (string, error) {
	if _, err := redisTool("-cli"); err != nil {
		return "", err
	}
	return redisTool("-server")
}

func redisTool(suffix string) (string, error) {
	if program := firstProgram("redis"+suffix, "valkey"+suffix); program != "" {
		return program, nil
	}
	return "", &MissingError{"redis", "redis-server and redis-cli are not both in PATH",
		"install Redis (Debian, Ubuntu: `apt-get install redis-server`; macOS: `brew install redis`), or set " +
			RedisVariable + " to a running one"}
}

// redisCommand returns the reply to a command, which may be the text of an error.
func redisCommand(ctx context.Context, address string, command ...string) (string, error) {
	program, err := redisTool("-cli")
	if err != nil {
		return "", err
	}
	return runClient(ctx, program, append([]string{"--raw", "-u", "redis://" + address}, command...)...)
}

// infoField returns a field of the reply to INFO, or "".
func infoField(info, name string) string {
	for line := range strings.Lines(info) {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// redisTime returns the result of TIME.
func redisTime(ctx context.Context, address string) (time.Time, error) {
	reply, err := redisCommand(ctx, address, "TIME")
	if err != nil {
		return time.Time{}, err
	}
	var seconds, microseconds int64
	if _, err := fmt.Sscan(reply, &seconds, &microseconds); err != nil {
		return time.Time{}, fmt.Errorf("TIME returned %q", reply)
	}
	return time.Unix(seconds, microseconds*1000), nil
}

// DescribeRedis returns the release and persistence of a server, given its reply to INFO.
func DescribeRedis(info string) string {
	name, persistence := "Redis "+infoField(info, "redis_version"), "without an append-only file"
	if version := infoField(info, "valkey_version"); version != "" {
		name = "Valkey " + version
	}
	if infoField(info, "aof_enabled") == "1" {
		persistence = "with an append-only file"
	}
	return name + ", " + persistence
}
