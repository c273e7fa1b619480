//go:build !lite

package servers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/testbed/require"
)

// installedHelperVariable makes this test binary start a server and wait to be killed.
const installedHelperVariable = "LOCKPROOF_TEST_START_INSTALLED"

// processServer is what the tests need of a server that runs as a child process.
type processServer interface {
	Address() string
	Describe() string
	Local() *Process
	Stop() error
}

// processServers are the servers that run as a Process.
var processServers = map[string]struct {
	variable, scheme, description string
	start                         func(context.Context) (processServer, error)
	write                         func(context.Context, processServer) error
	read                          func(context.Context, processServer) (string, error)
}{
	"postgres": {
		"LOCKPROOF_POSTGRES_URL", "postgres://lockproof@%s/postgres", "PostgreSQL ",
		func(ctx context.Context) (processServer, error) { return StartPostgres(ctx) },
		func(ctx context.Context, o processServer) error {
			pool, closeAll, err := o.(*Postgres).Connect(ctx, "", 0)
			if err != nil {
				return err
			}
			defer closeAll()
			_, err = pool.Exec(ctx, "CREATE TABLE t AS SELECT 'kept' AS v")
			return err
		},
		func(ctx context.Context, o processServer) (v string, err error) {
			pool, closeAll, err := o.(*Postgres).Connect(ctx, o.Address(), 0)
			if err != nil {
				return "", err
			}
			defer closeAll()
			return v, pool.QueryRow(ctx, "SELECT v FROM t").Scan(&v)
		},
	},
	"mongodb": {
		"MONGODB_URI", "mongodb://%s/?directConnection=true&serverSelectionTimeoutMS=1000", "MongoDB ",
		func(ctx context.Context) (processServer, error) { return StartMongoDB(ctx) },
		func(ctx context.Context, o processServer) error {
			client, closeAll, err := o.(*MongoDB).Connect("")
			if err != nil {
				return err
			}
			defer closeAll()
			_, err = client.Database("d").Collection("c").InsertOne(ctx, bson.D{{Key: "v", Value: "kept"}})
			return err
		},
		func(ctx context.Context, o processServer) (string, error) {
			client, closeAll, err := o.(*MongoDB).Connect(o.Address())
			if err != nil {
				return "", err
			}
			defer closeAll()
			var found struct{ V string }
			err = client.Database("d").Collection("c").FindOne(ctx, bson.D{}).Decode(&found)
			return found.V, err
		},
	},
	"etcd": {
		"ETCDCTL_ENDPOINTS", "%s", "etcd ",
		func(ctx context.Context) (processServer, error) { return StartEtcd(ctx) },
		func(ctx context.Context, o processServer) error {
			client, err := o.(*Etcd).Connect("", 0)
			if err != nil {
				return err
			}
			defer client.Close()
			_, err = client.Put(ctx, "k", "kept")
			return err
		},
		func(ctx context.Context, o processServer) (string, error) {
			client, err := o.(*Etcd).Connect(o.Address(), 0)
			if err != nil {
				return "", err
			}
			defer client.Close()
			answer, err := client.Get(ctx, "k")
			if err != nil || len(answer.Kvs) == 0 {
				return "", err
			}
			return string(answer.Kvs[0].Value), nil
		},
	},
	"redis": {
		"LOCKPROOF_REDIS_URL", "redis://%s", "Redis ",
		func(ctx context.Context) (processServer, error) { return StartRedis(ctx) },
		func(ctx context.Context, o processServer) error {
			client, err := o.(*Redis).Connect("", 0)
			if err != nil {
				return err
			}
			defer client.Close()
			return client.Set(ctx, "k", "kept", 0).Err()
		},
		func(ctx context.Context, o processServer) (string, error) {
			client, err := o.(*Redis).Connect(o.Address(), 0)
			if err != nil {
				return "", err
			}
			defer client.Close()
			return client.Get(ctx, "k").Result()
		},
	},
}

func eachInstalled(t *testing.T, test func(t *testing.T, name string)) {
	slow.Test(t)
	for name := range processServers {
		t.Run(name, func(t *testing.T) {
			t.Setenv(processServers[name].variable, "")
			t.Setenv("LOCKPROOF_DOCKER", "off")
			temp := t.TempDir()
			// PostgreSQL may run under another account, which must get there.
			if err := os.Chmod(filepath.Dir(temp), 0o711); err != nil {
				t.Fatal(err)
			}
			t.Setenv("TMPDIR", temp)
			test(t, name)
		})
	}
}

func startInstalled(t *testing.T, name string) processServer {
	t.Helper()
	srv, err := processServers[name].start(t.Context())
	require.Server(t, name, err)
	t.Cleanup(func() {
		if err := srv.Stop(); err != nil {
			t.Error(err)
		}
	})
	return srv
}

func TestProcessRestartAndStop(t *testing.T) {
	eachInstalled(t, func(t *testing.T, name string) {
		srv, kind := startInstalled(t, name), processServers[name]
		if !strings.HasPrefix(srv.Describe(), kind.description) {
			t.Errorf("Describe() = %q", srv.Describe())
		}
		if err := kind.write(t.Context(), srv); err != nil {
			t.Fatal(err)
		}
		address := srv.Address()
		for range 2 {
			if err := srv.Local().Shutdown(); err != nil {
				t.Fatal(err)
			}
		}
		waitRefused(t, address)
		for range 2 {
			if err := srv.Local().Start(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := kind.read(t.Context(), srv); err != nil || got != "kept" || srv.Address() != address {
			t.Errorf("after a restart at %s, which was at %s: %q, %v", srv.Address(), address, got, err)
		}
		for range 2 {
			if err := srv.Stop(); err != nil {
				t.Fatal(err)
			}
		}
		waitRefused(t, address)
		if left := tempFiles(t); len(left) != 0 {
			t.Errorf("left behind: %v", left)
		}
		if err := srv.Local().Start(t.Context()); err == nil {
			t.Error("Start succeeded after Stop")
		}
	})
}

func TestProcessListensOnLoopbackOnly(t *testing.T) {
	eachInstalled(t, func(t *testing.T, name string) {
		_, port, err := net.SplitHostPort(startInstalled(t, name).Address())
		if err != nil {
			t.Fatal(err)
		}
		// All of 127.0.0.0/8 is local on Linux, but only 127.0.0.1 was asked for.
		if conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.2", port)); err == nil {
			conn.Close()
			t.Error("it listens on more than 127.0.0.1")
		}
	})
}

func TestProcessDiesWithItsParent(t *testing.T) {
	if name := os.Getenv(installedHelperVariable); name != "" {
		srv, err := processServers[name].start(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Println("address " + srv.Address())
		select {} // until killed
	}
	eachInstalled(t, func(t *testing.T, name string) {
		if err := startInstalled(t, name).Stop(); err != nil { // skips or fails if it is missing
			t.Fatal(err)
		}
		parent := exec.Command(os.Args[0], "-test.run=^TestProcessDiesWithItsParent$", "-test.v")
		parent.Env = append(os.Environ(), installedHelperVariable+"="+name)
		stdout, err := parent.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := parent.Start(); err != nil {
			t.Fatal(err)
		}
		var address, output string
		for lines := bufio.NewScanner(stdout); address == "" && lines.Scan(); {
			_, address, _ = strings.Cut(lines.Text(), "address ")
			output += lines.Text() + "\n"
		}
		if err := parent.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = parent.Wait() // it was killed
		if address == "" {
			t.Fatal("the parent did not start a server:\n" + output)
		}
		waitRefused(t, address)
		if err := startInstalled(t, name).Stop(); err != nil {
			t.Fatal(err)
		}
		if left := tempFiles(t); len(left) != 0 {
			t.Errorf("the next start left behind: %v", left)
		}
	})
}

func TestExternalServerIsNotStopped(t *testing.T) {
	eachInstalled(t, func(t *testing.T, name string) {
		local, kind := startInstalled(t, name), processServers[name]
		t.Setenv(kind.variable, fmt.Sprintf(kind.scheme, local.Address()))
		srv, err := kind.start(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if srv.Local() != nil || srv.Address() != local.Address() || !strings.HasSuffix(srv.Describe(), " at "+local.Address()) {
			t.Errorf("local %v, address %s, described as %q", srv.Local(), srv.Address(), srv.Describe())
		}
		if err := errors.Join(srv.Stop(), kind.write(t.Context(), srv)); err != nil {
			t.Error("after Stop:", err)
		}
		if err := local.Stop(); err != nil {
			t.Fatal(err)
		}
		if _, err := kind.start(t.Context()); err == nil || !strings.Contains(err.Error(), kind.variable) {
			t.Errorf("want an error that names the variable, got %v", err)
		}
	})
}

func TestPostgresInaccessibleTempDir(t *testing.T) {
	slow.Test(t)
	if os.Geteuid() != 0 {
		t.Skip("only root starts PostgreSQL under another account")
	}
	startInstalled(t, "postgres") // skips or fails if it is missing
	t.Setenv("LOCKPROOF_POSTGRES_URL", "")
	temp := t.TempDir()
	if err := os.Chmod(temp, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", temp)
	if _, err := StartPostgres(t.Context()); err == nil || !strings.Contains(err.Error(), "cannot access "+temp) {
		t.Errorf("want an error that names the folder, got %v", err)
	}
	if left := tempFiles(t); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

// This test uses Redis because an empty PATH does not hide PostgreSQL.
func TestRedisMissing(t *testing.T) {
	t.Setenv("LOCKPROOF_REDIS_URL", "")
	t.Setenv("PATH", t.TempDir())
	_, err := StartRedis(t.Context())
	var missing *MissingError
	if !errors.As(err, &missing) || missing.Server != "redis" || !strings.Contains(err.Error(), "apt-get install redis-server") {
		t.Fatalf("want a MissingError with the command, got %v", err)
	}
}
