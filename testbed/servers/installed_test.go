package servers_test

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
	"github.com/lockproof/lockproof/testbed/servers"
)

// installedHelperVariable makes this test binary a program that starts the server of
// that name and waits to be killed.
const installedHelperVariable = "LOCKPROOF_TEST_START_INSTALLED"

// own is what the tests ask of a server that a package manager installs.
type own interface {
	Address() string
	Describe() string
	Local() *servers.Process
	Stop() error
}

// packaged are the servers that a package manager installs.
var packaged = map[string]struct {
	variable, scheme, says string
	start                  func(context.Context) (own, error)
	write                  func(context.Context, own) error
	read                   func(context.Context, own) (string, error)
}{
	"postgres": {
		"LOCKPROOF_POSTGRES_URL", "postgres://lockproof@%s/postgres", "PostgreSQL ",
		func(ctx context.Context) (own, error) { return servers.StartPostgres(ctx) },
		func(ctx context.Context, o own) error {
			pool, closeAll, err := o.(*servers.Postgres).Connect(ctx, "", 0)
			if err != nil {
				return err
			}
			defer closeAll()
			_, err = pool.Exec(ctx, "CREATE TABLE t AS SELECT 'kept' AS v")
			return err
		},
		func(ctx context.Context, o own) (v string, err error) {
			pool, closeAll, err := o.(*servers.Postgres).Connect(ctx, o.Address(), 0)
			if err != nil {
				return "", err
			}
			defer closeAll()
			return v, pool.QueryRow(ctx, "SELECT v FROM t").Scan(&v)
		},
	},
	"mongodb": {
		"MONGODB_URI", "mongodb://%s/?directConnection=true&serverSelectionTimeoutMS=1000", "MongoDB ",
		func(ctx context.Context) (own, error) { return servers.StartMongoDB(ctx) },
		func(ctx context.Context, o own) error {
			client, closeAll, err := o.(*servers.MongoDB).Connect("")
			if err != nil {
				return err
			}
			defer closeAll()
			_, err = client.Database("d").Collection("c").InsertOne(ctx, bson.D{{Key: "v", Value: "kept"}})
			return err
		},
		func(ctx context.Context, o own) (string, error) {
			client, closeAll, err := o.(*servers.MongoDB).Connect(o.Address())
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
		func(ctx context.Context) (own, error) { return servers.StartEtcd(ctx) },
		func(ctx context.Context, o own) error {
			client, err := o.(*servers.Etcd).Connect("", 0)
			if err != nil {
				return err
			}
			defer client.Close()
			_, err = client.Put(ctx, "k", "kept")
			return err
		},
		func(ctx context.Context, o own) (string, error) {
			client, err := o.(*servers.Etcd).Connect(o.Address(), 0)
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
		func(ctx context.Context) (own, error) { return servers.StartRedis(ctx) },
		func(ctx context.Context, o own) error {
			client, err := o.(*servers.Redis).Connect("", 0)
			if err != nil {
				return err
			}
			defer client.Close()
			return client.Set(ctx, "k", "kept", 0).Err()
		},
		func(ctx context.Context, o own) (string, error) {
			client, err := o.(*servers.Redis).Connect(o.Address(), 0)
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
	for name := range packaged {
		t.Run(name, func(t *testing.T) {
			t.Setenv(packaged[name].variable, "")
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

func startInstalled(t *testing.T, name string) own {
	t.Helper()
	srv, err := packaged[name].start(t.Context())
	require.Server(t, name, err)
	t.Cleanup(func() {
		if err := srv.Stop(); err != nil {
			t.Error(err)
		}
	})
	return srv
}

func TestInstalledServersKeepAddressAndDataAndLeaveNothing(t *testing.T) {
	eachInstalled(t, func(t *testing.T, name string) {
		srv, kind := startInstalled(t, name), packaged[name]
		if !strings.HasPrefix(srv.Describe(), kind.says) {
			t.Errorf("it is described as %q", srv.Describe())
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
		refused(t, address)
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
		refused(t, address)
		if left := left(t); len(left) != 0 {
			t.Errorf("left behind: %v", left)
		}
		if err := srv.Local().Start(t.Context()); err == nil {
			t.Error("it starts after it was stopped for good")
		}
	})
}

func TestInstalledServersListenOnLoopbackOnly(t *testing.T) {
	eachInstalled(t, func(t *testing.T, name string) {
		_, port, err := net.SplitHostPort(startInstalled(t, name).Address())
		if err != nil {
			t.Fatal(err)
		}
		// All of 127.0.0.0/8 is this machine on Linux, but only 127.0.0.1 was asked for.
		if conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.2", port)); err == nil {
			conn.Close()
			t.Error("it listens on more than 127.0.0.1")
		}
	})
}

func TestInstalledServersDieWithTheirParent(t *testing.T) {
	if name := os.Getenv(installedHelperVariable); name != "" {
		srv, err := packaged[name].start(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Println("address " + srv.Address())
		select {} // until killed
	}
	eachInstalled(t, func(t *testing.T, name string) {
		if err := startInstalled(t, name).Stop(); err != nil { // or says why not
			t.Fatal(err)
		}
		parent := exec.Command(os.Args[0], "-test.run=^TestInstalledServersDieWithTheirParent$", "-test.v")
		parent.Env = append(os.Environ(), installedHelperVariable+"="+name)
		stdout, err := parent.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := parent.Start(); err != nil {
			t.Fatal(err)
		}
		var address, said string
		for lines := bufio.NewScanner(stdout); address == "" && lines.Scan(); {
			_, address, _ = strings.Cut(lines.Text(), "address ")
			said += lines.Text() + "\n"
		}
		if err := parent.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = parent.Wait() // it was killed
		if address == "" {
			t.Fatal("the parent did not start a server:\n" + said)
		}
		refused(t, address)
		if err := startInstalled(t, name).Stop(); err != nil {
			t.Fatal(err)
		}
		if left := left(t); len(left) != 0 {
			t.Errorf("the next start left behind: %v", left)
		}
	})
}

func TestInstalledServersOfTheUsersOwnAreUsedAndLeftAlone(t *testing.T) {
	eachInstalled(t, func(t *testing.T, name string) {
		local, kind := startInstalled(t, name), packaged[name]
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

func TestATemporaryFolderForRootAloneIsNamed(t *testing.T) {
	slow.Test(t)
	if os.Geteuid() != 0 {
		t.Skip("only root starts PostgreSQL under another account")
	}
	startInstalled(t, "postgres") // or says why not
	t.Setenv("LOCKPROOF_POSTGRES_URL", "")
	temp := t.TempDir()
	if err := os.Chmod(temp, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", temp)
	if _, err := servers.StartPostgres(t.Context()); err == nil || !strings.Contains(err.Error(), "may not enter "+temp) {
		t.Errorf("want an error that names the folder, got %v", err)
	}
	if left := left(t); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

// A remedy is only shown where the server is missing: PostgreSQL is also found where
// packages put it, so that an empty PATH does not hide it.
func TestRedisThatIsNotInstalledIsMissing(t *testing.T) {
	t.Setenv("LOCKPROOF_REDIS_URL", "")
	t.Setenv("PATH", t.TempDir())
	_, err := servers.StartRedis(t.Context())
	var missing *servers.MissingError
	if !errors.As(err, &missing) || missing.Server != "redis" || !strings.Contains(err.Error(), "apt-get install redis-server") {
		t.Fatalf("want a MissingError with the command, got %v", err)
	}
}
