package local

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

// A session runs one statement on a server, as any local user could.
type session func(statement string) error

// allows fails the test unless every statement succeeds.
func (run session) allows(t *testing.T, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		if err := run(statement); err != nil {
			t.Errorf("%s: %v", statement, err)
		}
	}
}

// refuses fails the test unless every statement fails with an error that contains the reason.
func (run session) refuses(t *testing.T, reason string, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		if err := run(statement); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: the error is %v, want one with %q", statement, err, reason)
		}
	}
}

func psql(t *testing.T, url string) session {
	programs, _ := postgresPrograms() // a server is running
	return func(sql string) error {
		_, err := runClient(t.Context(), filepath.Join(programs, "psql"), "--no-psqlrc", "--no-password", "--command", sql, url)
		return err
	}
}

func TestPostgresClientCannotReachHost(t *testing.T) {
	slow.Test(t)
	p := start(t, postgresKind)
	file := filepath.Join(p.Dir(), "written")
	client := psql(t, PostgresURL(p.Address()))
	client.allows(t, "CREATE TABLE jobs (id int)", "CREATE SCHEMA app", "CREATE DATABASE app", "CREATE EXTENSION pgcrypto",
		"SELECT pg_advisory_lock(1)", "LISTEN jobs", "SET idle_in_transaction_session_timeout = 100")
	client.refuses(t, "ERROR", "COPY jobs TO PROGRAM 'true'", "COPY jobs TO '"+file+"'", "SELECT lo_export(lo_create(0), '"+file+"')",
		"ALTER SYSTEM SET archive_command = 'true'", "GRANT pg_execute_server_program TO lockproof", "ALTER ROLE lockproof SUPERUSER",
		"CREATE EXTENSION file_fdw", "SET ROLE "+postgresSuperuser)
	psql(t, postgresURL(postgresSuperuser, p.Address())).refuses(t, "password", "SELECT 1")
}

func TestPgBouncerHasNoConsole(t *testing.T) {
	slow.Test(t)
	bouncer, err := StartPgBouncer(t.Context(), start(t, postgresKind))
	require.Server(t, "pgbouncer", err)
	t.Cleanup(func() { _ = bouncer.Stop() })
	psql(t, postgresURL(postgresSuperuser, bouncer.Address())).refuses(t, "ERROR", "COPY (SELECT 1) TO PROGRAM 'true'")
	for _, user := range []string{postgresUser, "pgbouncer"} {
		psql(t, "postgres://"+user+"@"+bouncer.Address()+"/pgbouncer").refuses(t, "FATAL", "SHOW CONFIG")
	}
}

func TestRedisClientCannotReachHost(t *testing.T) {
	slow.Test(t)
	old, err := Redis.Start(t.Context(), redisGuards("Redis server v=6.0.16 sha=0")...)
	require.Server(t, "redis", err)
	t.Cleanup(func() { _ = old.Stop() })
	redis := func(p *Process) session {
		return func(command string) error { return redisOK(t.Context(), p, strings.Fields(command)...) }
	}
	files, code := []string{"CONFIG SET dir .", "CONFIG SET dbfilename other"}, []string{"MODULE LOAD none.so", "DEBUG SLEEP 0"}
	redis(old).allows(t, "SET k v")
	redis(old).refuses(t, "unknown command", append(files, code...)...)
	client := redis(start(t, Redis))
	client.allows(t, "SET k v", "CONFIG SET notify-keyspace-events Ex")
	client.refuses(t, "protected config", files...)
	client.refuses(t, "immutable config", "CONFIG SET logfile other", "CONFIG SET appenddirname other")
	client.refuses(t, "not allowed", code...)
}

func TestMariaDBClientCannotReachHost(t *testing.T) {
	slow.Test(t)
	p := start(t, mariaDBKind)
	file := filepath.Join(p.Dir(), "written")
	client := session(func(sql string) error {
		_, err := queryMariaDB(t.Context(), p.Address(), sql)
		return err
	})
	for i := range 2 { // the accounts are made again at each start
		db := fmt.Sprint("app", i)
		client.allows(t, "CREATE DATABASE "+db, "CREATE TABLE "+db+".jobs (id int)", "CREATE PROCEDURE "+db+".p() SELECT 1",
			"CREATE TRIGGER "+db+".t BEFORE INSERT ON "+db+".jobs FOR EACH ROW SET NEW.id = 1", "SELECT GET_LOCK('k', 0)")
		client.refuses(t, "denied", "SELECT 1 INTO OUTFILE '"+file+"'", "SET GLOBAL general_log_file = '"+file+"'",
			"INSTALL SONAME 'ha_blackhole'", "DELETE FROM mysql.db", "CREATE TABLE mysql.other (id int)", "CREATE USER other",
			"GRANT FILE ON *.* TO root@'127.0.0.1'", "CREATE DEFINER = root@localhost PROCEDURE "+db+".q() SELECT 1")
		if err := p.Shutdown(); err != nil {
			t.Fatal(err)
		}
		if err := p.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestConsulRunsNoScript(t *testing.T) {
	slow.Test(t)
	p := start(t, consulKind)
	session(func(body string) error {
		_, err := httpRequest{method: http.MethodPut, url: "http://" + p.Address() + "/v1/agent/check/register", body: body}.send(t.Context())
		return err
	}).refuses(t, "Scripts are disabled", `{"Name": "c", "Args": ["true"], "Interval": "10s"}`)
}

// psql would prefer PGHOSTADDR to the address that it is given, and redis-cli would send REDISCLI_AUTH.
func TestServersInheritNoSettings(t *testing.T) {
	if _, err := os.Stat("/bin/sh"); err != nil {
		t.Skip(err)
	}
	for _, name := range []string{"PGHOSTADDR", "REDISCLI_AUTH", "AWS_ACCESS_KEY_ID", "HTTP_PROXY"} {
		t.Setenv(name, "the user's")
	}
	if out, err := runClient(t.Context(), "/bin/sh", "-c", "env"); err != nil || strings.Contains(out, "the user's") {
		t.Errorf("a client has the user's variables, or did not run: %v", err)
	}
}
