//go:build linux

package replica_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/executor/backend"
	"github.com/lockproof/lockproof/internal/executor/scenario"
	"github.com/lockproof/lockproof/internal/explore"
	"github.com/lockproof/lockproof/internal/subjects"
	"github.com/lockproof/lockproof/internal/workload/apptest"
	"github.com/lockproof/lockproof/internal/workload/replica"
)

// environmentOf returns the variables that a replica of a gets on a backend. The
// variable FILES lists its home, and KUBECONFIG_TEXT has that file. GIVEN has the ports in its
// command, and PORTS those in its files.
func environmentOf(t *testing.T, backendName string, a subjects.Application) map[string]string {
	file := filepath.Join(t.TempDir(), "env")
	script := `GIVEN="{free-port} {free-port}" PORTS=$(cat {dir}/../{name}/port-* | xargs) FILES=$(ls -A "$HOME" 2>&1) KUBECONFIG_TEXT=$(cat "$KUBECONFIG") env >` + file + "; echo EADDRINUSE; false"
	a.Command, a.Work = []string{"sh", "-c", script}, "tick"
	server, err := backend.Find(nil, backend.TCPPrefix+apptest.StartStore(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("OTHER_URL", server.Name+"0")
	t.Setenv("SAME_URL", server.Name)
	t.Setenv("ALIAS_URL", strings.Replace(server.Name, "127.0.0.1", "localhost", 1))
	kind := backend.Kind{Name: backendName, Open: server.Open}
	subject := subjects.Subject{Name: scenario.ApplicationPrefix + "test", Application: &a}
	_, err = explore.Run(t.Context(), subject, scenario.Scenario{Backend: backendName}, explore.Config{Backends: []backend.Kind{kind}})
	if err == nil || !strings.Contains(err.Error(), "collide on a port") { // which ends the run at once
		t.Fatalf("got %v", err)
	}
	text, _ := os.ReadFile(file)
	env := map[string]string{}
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		env[name] = value
	}
	return env
}

func wantVariables(t *testing.T, env, want map[string]string) {
	t.Helper()
	for name, value := range want {
		if env[name] != value {
			t.Errorf("%s is %q, want %q", name, env[name], value)
		}
	}
}

func TestTTLPlaceholders(t *testing.T) {
	for ttl, want := range map[time.Duration]string{90 * time.Second: "90 90s 90000 ${ttl}", 1500 * time.Millisecond: "1.5 1.5s 1500 ${ttl}"} {
		a := subjects.Application{TTL: scenario.Duration(ttl), Env: []string{"LEASE={ttl} {ttl}s {ttl-ms} ${ttl}"}}
		wantVariables(t, environmentOf(t, "redis", a), map[string]string{"LEASE": want})
	}
}

func TestEnvironmentLeadsToNoOtherServer(t *testing.T) {
	home := t.TempDir()
	if err := os.WriteFile(filepath.Join(home, ".my.cnf"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	for name := range strings.FieldsSeq("AWS_ENDPOINT_URL_S3 AWS_PROFILE DATABASE_URL KUBECONFIG KUBERNETES_MASTER HTTP_PROXY XDG_CONFIG_HOME MY_DB") {
		t.Setenv(name, "production")
	}
	env := environmentOf(t, "s3", subjects.Application{})
	wantVariables(t, env, map[string]string{
		"FILES": "", "AWS_PROFILE": "", "HTTP_PROXY": "", "XDG_CONFIG_HOME": "", "MY_DB": "", "OTHER_URL": "", "PGUSER": "",
		"AWS_ENDPOINT_URL": env["LOCKSIM_URL"], "AWS_ENDPOINT_URL_S3": env["LOCKSIM_URL"], "SAME_URL": "tcp://" + env["LOCKSIM_ADDRESS"],
		"ALIAS_URL": "tcp://" + env["LOCKSIM_ADDRESS"], "PGPORT": "1", "MYSQL_TCP_PORT": "1", "MONGO_PORT": "1",
	})
	const closed = `DATABASE_URL REDIS_URL CELERY_BROKER_URL AWS_ENDPOINT_URL_DYNAMODB KUBERNETES_MASTER KUBECONFIG_TEXT
		REDIS_URI REDIS_ADDR VALKEY_URL DB_URL DATABASE_DSN SQLALCHEMY_DATABASE_URI POSTGRES_URI NATS_ADDRESS`
	for name := range strings.FieldsSeq(closed) {
		if !strings.Contains(env[name]+"/", "127.0.0.1:1/") && !strings.Contains(env[name], `127.0.0.1:1"`) {
			t.Errorf("%s is %q, want the closed port", name, env[name])
		}
	}
}

func TestEnvironmentLetsInterpretersFindPackages(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	for _, name := range []string{"PYENV_ROOT", "PYTHONUSERBASE", "GOPATH", "GOENV", "XDG_CONFIG_HOME"} {
		t.Setenv(name, "") // so that it is restored
		os.Unsetenv(name)
	}
	want := map[string]string{"VIRTUAL_ENV": "/venv", "PYTHONPATH": "/py", "NODE_PATH": "/node", "LC_TIME": "C", "RUSTUP_HOME": "/rust"}
	for name, value := range want {
		t.Setenv(name, value)
	}
	want["PATH"], want["PYENV_ROOT"], want["PYTHONUSERBASE"], want["GOPATH"] = os.Getenv("PATH"), home+"/.pyenv", home+"/.local", home+"/go"
	wantVariables(t, environmentOf(t, "redis", subjects.Application{}), want)
}

func TestEnvPassesVariables(t *testing.T) {
	t.Setenv("MINE", "{name}")
	t.Setenv("DATABASE_URL", "postgres://staging")
	env := environmentOf(t, "redis", subjects.Application{Env: []string{"MINE", "DATABASE_URL", "REDIS_URL=redis://{address}/5", "NATS_URL=", "A=1", "A=b=c"}})
	wantVariables(t, env, map[string]string{
		"MINE": "{name}", "DATABASE_URL": "postgres://staging", "REDIS_URL": "redis://" + env["LOCKSIM_ADDRESS"] + "/5", "NATS_URL": "", "A": "b=c",
	})
}

func TestFreePortsAreInFiles(t *testing.T) {
	env := environmentOf(t, "redis", subjects.Application{Env: []string{"ADMIN={free-port}"}})
	wantVariables(t, env, map[string]string{"PORTS": env["GIVEN"] + " " + env["ADMIN"] + " " + env["PORT"]})
}

func TestEnvIsStoredWithoutSecrets(t *testing.T) {
	kept := []string{"BY_NAME_TOKEN", "MODE=fast", "A_URL=redis://{host}:{port}/0", "B_URL=postgres://{user}:{password}@{address}", "A_PASSWORD={password}"}
	a := replica.WithoutSecrets(&subjects.Application{
		Env: append([]string{"API_TOKEN=hunter10", "C_URL=redis://:hunter11@db/1", "B_TOKEN=hunter12{name}"}, kept...), Work: "^hunter10",
	})
	want := append([]string{"API_TOKEN", "C_URL=redis://:xxxxx@db/1", "B_TOKEN=xxxxx"}, kept...)
	if !slices.Equal(a.Env, want) || a.Work != "(xxxxx)" {
		t.Errorf("got %q and %q", a.Env, a.Work)
	}
}
