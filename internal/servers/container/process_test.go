//go:build sdk

package container

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.uber.org/goleak"

	"github.com/lockproof/lockproof/backends/dynamodb"
	"github.com/lockproof/lockproof/internal/servers/connect"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

// processServers are the servers that run as a Process.
var processServers = map[string]struct {
	variable, scheme, description string
	write                         func(context.Context, *Server) error
	read                          func(context.Context, *Server) (string, error)
}{
	"postgres": {
		"LOCKPROOF_POSTGRES_URL", "postgres://lockproof@%s/postgres", "PostgreSQL ",
		func(ctx context.Context, o *Server) error {
			pool, closeAll, err := connect.Postgres(ctx, o.Endpoint("", 0))
			if err != nil {
				return err
			}
			defer closeAll()
			_, err = pool.Exec(ctx, "CREATE TABLE t AS SELECT 'kept' AS v")
			return err
		},
		func(ctx context.Context, o *Server) (v string, err error) {
			pool, closeAll, err := connect.Postgres(ctx, o.Endpoint(o.Address(), 0))
			if err != nil {
				return "", err
			}
			defer closeAll()
			return v, pool.QueryRow(ctx, "SELECT v FROM t").Scan(&v)
		},
	},
	"mongodb": {
		"LOCKPROOF_MONGODB_URL", "mongodb://%s/?directConnection=true&serverSelectionTimeoutMS=1000", "MongoDB ",
		func(ctx context.Context, o *Server) error {
			client, closeAll, err := connect.MongoDB(o.Endpoint("", 0))
			if err != nil {
				return err
			}
			defer closeAll()
			_, err = client.Database("d").Collection("c").InsertOne(ctx, bson.D{{Key: "v", Value: "kept"}})
			return err
		},
		func(ctx context.Context, o *Server) (string, error) {
			client, closeAll, err := connect.MongoDB(o.Endpoint(o.Address(), 0))
			if err != nil {
				return "", err
			}
			defer closeAll()
			var found struct{ V string }
			err = client.Database("d").Collection("c").FindOne(ctx, bson.D{}).Decode(&found)
			return found.V, err
		},
	},
	"dynamodb": {
		"LOCKPROOF_DYNAMODB_ENDPOINT", "http://%s", "DynamoDB Local ",
		func(ctx context.Context, o *Server) error {
			client, closeIdle := o.DynamoDB("")
			defer closeIdle()
			return dynamodb.CreateTable(ctx, client, dynamodb.TableConfig{Table: "kept"})
		},
		func(ctx context.Context, o *Server) (string, error) {
			client, closeIdle := o.DynamoDB("")
			defer closeIdle()
			list, err := client.ListTables(ctx, nil)
			if err != nil {
				return "", err
			}
			return strings.Join(list.TableNames, ","), nil
		},
	},
	"etcd": {
		"LOCKPROOF_ETCD_URL", "%s", "etcd ",
		func(ctx context.Context, o *Server) error {
			client, err := connect.Etcd(o.Endpoint("", 0))
			if err != nil {
				return err
			}
			defer client.Close()
			_, err = client.Put(ctx, "k", "kept")
			return err
		},
		func(ctx context.Context, o *Server) (string, error) {
			client, err := connect.Etcd(o.Endpoint(o.Address(), 0))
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
		func(ctx context.Context, o *Server) error {
			client, err := connect.Redis(o.Endpoint("", 0))
			if err != nil {
				return err
			}
			defer client.Close()
			return client.Set(ctx, "k", "kept", 0).Err()
		},
		func(ctx context.Context, o *Server) (string, error) {
			client, err := connect.Redis(o.Endpoint(o.Address(), 0))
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

func startInstalled(t *testing.T, name string) *Server {
	t.Helper()
	srv, err := Start(t.Context(), name)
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

func TestExternalServerIsNotStopped(t *testing.T) {
	eachInstalled(t, func(t *testing.T, name string) {
		own, kind := startInstalled(t, name), processServers[name]
		t.Setenv(kind.variable, fmt.Sprintf(kind.scheme, own.Address()))
		srv, err := Start(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		if srv.Local() != nil || srv.Address() != own.Address() || !strings.HasSuffix(srv.Describe(), " at "+own.Address()) {
			t.Errorf("local %v, address %s, described as %q", srv.Local(), srv.Address(), srv.Describe())
		}
		if err := errors.Join(srv.Stop(), kind.write(t.Context(), srv)); err != nil {
			t.Error("after Stop:", err)
		}
		if err := own.Stop(); err != nil {
			t.Fatal(err)
		}
		if _, err := Start(t.Context(), name); err == nil || !strings.Contains(err.Error(), kind.variable) {
			t.Errorf("want an error that names the variable, got %v", err)
		}
	})
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
