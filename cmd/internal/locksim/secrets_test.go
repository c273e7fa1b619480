package locksim

import (
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/lockproof/lockproof/internal/slow"
)

// wantNoSecret runs a command and looks for secret in its output and in all files.
func wantNoSecret(t *testing.T, secret string, args ...string) (code int) {
	t.Helper()
	code, stdout, stderr := locksim(args...)
	if strings.Contains(stdout+stderr, secret) {
		t.Errorf("%q printed the secret:\n%s%s", args, stdout, stderr)
	}
	for _, path := range files(t) {
		if b, err := os.ReadFile(path); err == nil && strings.Contains(path+string(b), secret) {
			t.Errorf("%q wrote the secret to %s", args, path)
		}
	}
	return code
}

func TestSecretsStayOutOfErrors(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, password := range []string{"S3CRET", "S3CRET%zz", "S3CRET/ab", "ab/S3CRET", "S3CRET#"} {
		for _, command := range []string{"doctor nats", "doctor nats --start", "sweep status", "run --backend nats"} {
			t.Setenv("LOCKPROOF_NATS_URL", "nats://u:"+password+"@127.0.0.1:1") // a sweep unsets it
			if wantNoSecret(t, "S3CRET", strings.Fields(command)...) == exitOK && command != "doctor nats" {
				t.Errorf("%s did not use the URL", command)
			}
		}
	}
	t.Setenv("LOCKPROOF_NATS_URL", "")
	wantRejected(t, "pass it in the environment", "run", "--backend", "nats", "--subject", "exec:./lock redis://u:S3CRET@host")
}

func TestSecretsStayOutOfReports(t *testing.T) {
	slow.Test(t)
	t.Chdir(t.TempDir())
	s, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: -1, NoSigs: true, NoLog: true, JetStream: true, StoreDir: t.TempDir(), Username: "ann", Password: "S3CRET",
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.WaitForShutdown()
	defer s.Shutdown()
	t.Setenv("LOCKPROOF_NATS_URL", "nats://ann:S3CRET@"+s.Addr().String())
	args := strings.Fields("run --backend nats --faults none --duration 1s --ttl 500ms --clients 2 --json r.json --junit r.xml")
	if wantNoSecret(t, "S3CRET", args...) == exitCannotRun {
		t.Error("it could not run")
	}
}
