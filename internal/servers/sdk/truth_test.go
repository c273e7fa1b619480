//go:build sdk

package sdk_test

// The tests in this file compare what the proxy says of a request with what a real server has done, or would have said.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/live"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/internal/wire"
)

// unit matches the name of a unit of work, such as w7.
var unit = regexp.MustCompile(`\bw\d+\b`)

// checkWork compares the units that a server has stored with those of the requests that are said to have taken effect.
func checkWork(t *testing.T, log *wire.Log, stored []string) {
	t.Helper()
	var seen []string
	for _, q := range log.Since(0) {
		if q.Opaque {
			t.Fatalf("a connection is opaque after %q", seen)
		}
		if !q.Background && q.TookEffect() > 0 {
			seen = append(seen, unit.FindAllString(q.Text, -1)...)
		}
	}
	slices.Sort(seen)
	if slices.Sort(stored); !slices.Equal(seen, stored) || len(stored) == 0 {
		t.Errorf("the log has %q, and the server %q", seen, stored)
	}
}

func injectOnce(t *testing.T, p *live.Proxy, effect fault.Effect, op string, do func() error) error {
	t.Helper()
	end, err := live.Targets{Clients: []live.Client{{Proxies: []*live.Proxy{p}}}}.Inject(fault.Fault{Effect: effect, Op: op, Nth: 1}, nil)
	must(t, err)
	defer func() { must(t, end()) }()
	return do()
}

func TestWorkOnPostgres(t *testing.T) {
	slow.Test(t)
	for name, script := range map[string][]string{
		"savepoint": {"BEGIN", "+w1", "SAVEPOINT a", "+w2", "SELECT 1/0", "ROLLBACK TO SAVEPOINT a", "+w3", "COMMIT"},
		"with":      {"BEGIN", "WITH i AS (INSERT INTO t VALUES ('w1') RETURNING *) SELECT * FROM i", "ROLLBACK", "+w2"},
		"call": {
			"CREATE PROCEDURE p(s text) AS $$ BEGIN INSERT INTO t VALUES (s); END $$ LANGUAGE plpgsql",
			"CREATE FUNCTION f(s text) RETURNS int AS $$ INSERT INTO t VALUES (s); SELECT 1 $$ LANGUAGE sql",
			"BEGIN", "CALL p('w1')", "SELECT f('w2')", "DO $$ BEGIN CALL p('w3'); END $$", "ROLLBACK", "CALL p('w4')",
		},
		"one query": {"BEGIN; INSERT INTO t VALUES ('w1'); ROLLBACK", "INSERT INTO t VALUES ('w2'); SELECT 1/0", "+w3"},
		"chain":     {"BEGIN", "+w1", "ROLLBACK AND CHAIN", "+w2", "COMMIT AND CHAIN", "+w3", "ROLLBACK"},
		"copy":      {"COPY t FROM STDIN", "COPY t TO STDOUT", "+w1"},
		"cursor":    {"BEGIN", "DECLARE c CURSOR FOR SELECT generate_series(1, 9)", "FETCH 2 FROM c", "+w1", "COMMIT"},
		"long":      {"SELECT repeat('x', 1000) FROM generate_series(1, 20000)", "SELECT length('" + strings.Repeat("x", 17<<20) + "')", "+w1"},
	} {
		t.Run(name, func(t *testing.T) {
			c, log, p := logged(t, "postgres")
			ctx := t.Context()
			conn, err := pgx.Connect(ctx, fmt.Sprintf("postgres://%s:%s@%s/postgres?sslmode=disable", c.Access.User, c.Access.Password, p.Addr()))
			must(t, err)
			defer conn.Close(ctx)
			for _, sql := range slices.Insert(script, 0, "CREATE TEMPORARY TABLE t (s text)") {
				switch {
				case sql[0] == '+':
					_, err = conn.Exec(ctx, "INSERT INTO t VALUES ($1)", sql[1:])
				case strings.HasSuffix(sql, "STDIN"):
					_, err = conn.PgConn().CopyFrom(ctx, strings.NewReader("a\nb\n"), sql)
				case strings.HasSuffix(sql, "STDOUT"):
					_, err = conn.PgConn().CopyTo(ctx, io.Discard, sql)
				default:
					_, err = conn.Exec(ctx, sql)
				}
				if (err != nil) != strings.Contains(sql, "1/0") {
					t.Fatalf("%.80s: %v", sql, err)
				}
			}
			var stored string
			must(t, conn.QueryRow(ctx, "SELECT string_agg(s, ' ') FROM t").Scan(&stored))
			checkWork(t, log, unit.FindAllString(stored, -1))
		})
	}
}

func TestWorkOnMariaDB(t *testing.T) {
	slow.Test(t)
	file := filepath.Join(t.TempDir(), "rows")
	must(t, os.WriteFile(file, []byte("a\nb\n"), 0o600))
	for name, script := range map[string]string{
		"savepoint": "BEGIN; +w1; SAVEPOINT a; +w2; ROLLBACK TO a; +w3; COMMIT",
		"call":      "CREATE PROCEDURE p(x text) INSERT INTO t VALUES (x); BEGIN; CALL p('w1'); ROLLBACK; CALL p('w2')",
		"implicit":  "BEGIN; +w1; BEGIN; +w2; ROLLBACK; BEGIN; +w3; CREATE TABLE u (n int); ROLLBACK",
		"first":     "SET autocommit = 0; SAVEPOINT a; +w1; ROLLBACK TO a; +w2; COMMIT",
		"xa":        "XA START 'x'; +w1; XA END 'x'; XA ROLLBACK 'x'; +w2",
		"file":      "LOAD DATA LOCAL INFILE '" + file + "' INTO TABLE t; +w1",
		"long":      "SELECT repeat('x', 1000) FROM seq_1_to_20000; SELECT repeat('x', 9e6), repeat('y', 9e6); +w1",
		"compress":  "+w1",
	} {
		t.Run(name, func(t *testing.T) {
			c, log, p := logged(t, "mariadb")
			host, port, _ := net.SplitHostPort(p.Addr())
			script = regexp.MustCompile(`\+(w\d)`).ReplaceAllString(script, "INSERT INTO t VALUES ('$1')")
			// From MariaDB 11.4 on, this client and the server use TLS.
			out, err := exec.CommandContext(t.Context(), "mariadb", "--no-defaults", "--host="+host, "--port="+port, "--user="+c.Access.User,
				"--password="+c.Access.Password, "--local-infile", "--max-allowed-packet=64M", fmt.Sprint("--compress=", name == "compress"),
				"--execute=CREATE DATABASE d; USE d; CREATE TABLE t (s text); "+script+"; SELECT * FROM t").CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %s", err, out[max(0, len(out)-300):])
			}
			checkWork(t, log, unit.FindAllString(string(out[bytes.LastIndex(out, []byte("s\n")):]), -1))
		})
	}
}

func mongoThroughProxy(t *testing.T, settings string) (*mongo.Collection, *wire.Log, *live.Proxy) {
	t.Helper()
	_, log, p := logged(t, "mongodb")
	client, err := mongo.Connect(options.Client().ApplyURI("mongodb://" + p.Addr() + "/?directConnection=true" + settings))
	must(t, err)
	t.Cleanup(func() { _ = client.Disconnect(context.Background()) })
	return client.Database("d").Collection("t"), log, p
}

func insert(ctx context.Context, c *mongo.Collection, id string) error {
	_, err := c.InsertOne(ctx, bson.M{"_id": id})
	return err
}

func storedIDs(t *testing.T, c *mongo.Collection) (ids []string) {
	t.Helper()
	must(t, c.Distinct(t.Context(), "_id", bson.M{"_id": bson.M{"$type": "string"}}).Decode(&ids))
	return ids
}

func TestWorkOnMongoDB(t *testing.T) {
	slow.Test(t)
	for name, settings := range map[string]string{"plain": "", "compressed": "&compressors=zstd,snappy,zlib"} {
		t.Run(name, func(t *testing.T) {
			c, log, _ := mongoThroughProxy(t, settings)
			session, err := c.Database().Client().StartSession()
			must(t, err)
			defer session.EndSession(t.Context())
			ctx := mongo.NewSessionContext(t.Context(), session)
			must(t, errors.Join(
				insert(ctx, c, "w1"),
				session.StartTransaction(), insert(ctx, c, "w2"), session.AbortTransaction(ctx),
				session.StartTransaction(), insert(ctx, c, "w3"), session.CommitTransaction(ctx),
			))
			_, err = c.InsertMany(ctx, slices.Repeat([]bson.M{{"long": strings.Repeat(" ", 9<<20)}}, 2))
			must(t, errors.Join(err, insert(ctx, c, "w4")))
			checkWork(t, log, storedIDs(t, c))
		})
	}
}

// A driver repeats a write or a transaction only if the error has the label for that.
func TestMongoDBErrorsHaveLabels(t *testing.T) {
	slow.Test(t)
	c, log, p := mongoThroughProxy(t, "")
	ctx := t.Context()
	if err := injectOnce(t, p, fault.ErrorReply, "insert", func() error { return insert(ctx, c, "w1") }); err != nil {
		t.Errorf("a retryable write gets %v", err)
	}
	if err := injectOnce(t, p, fault.ConflictReply, "insert", func() error { return insert(ctx, c, "w2") }); err != nil {
		t.Errorf("a write outside of a transaction gets %v", err)
	}
	session, err := c.Database().Client().StartSession()
	must(t, err)
	defer session.EndSession(ctx)
	in := mongo.NewSessionContext(ctx, session)
	must(t, errors.Join(session.StartTransaction(), insert(in, c, "w3")))
	err = injectOnce(t, p, fault.ConflictReply, "insert", func() error { return insert(in, c, "w4") })
	if e, ok := errors.AsType[mongo.ServerError](err); !ok || !e.HasErrorCode(112) || !e.HasErrorLabel("TransientTransactionError") {
		t.Errorf("a write in a transaction gets %v", err)
	}
	if err := session.CommitTransaction(in); err == nil {
		t.Error("the server has committed the transaction")
	}
	checkWork(t, log, storedIDs(t, c))
}

// The server's own table of commands says which of them it serves while it is busy or loading.
func TestRedisErrorsFitTheirCommands(t *testing.T) {
	slow.Test(t)
	_, _, p := logged(t, "redis")
	client := redis.NewClient(&redis.Options{Addr: p.Addr()})
	defer client.Close()
	commands, err := client.Command(t.Context()).Result()
	must(t, err)
	for name := range strings.FieldsSeq("get set eval watch unwatch multi discard exec publish subscribe time role") {
		for flag, reject := range map[string]func(*wire.Conn, wire.ID) ([]byte, bool){"allow_busy": (*wire.Conn).Reject, "loading": (*wire.Conn).Conflict} {
			conn := wire.NewLog(func() time.Duration { return 1 }, nil).NewConn(0, 0)
			frames := conn.FromClient(fmt.Appendf(nil, "*1\r\n$%d\r\n%s\r\n", len(name), name))
			if reply, ok := reject(conn, frames[0].ID); ok && slices.Contains(commands[name].Flags, flag) {
				t.Errorf("%s has the flag %s, and gets %q", name, flag, reply)
			}
		}
	}
}
