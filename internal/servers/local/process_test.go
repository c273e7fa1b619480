package local

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

// waitTimeout bounds waiting for something that must happen.
const waitTimeout = 30 * time.Second

// waitRefused waits until nothing listens at the endpoint.
func waitRefused(t *testing.T, endpoint string) {
	t.Helper()
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); {
		conn, err := net.Dial("tcp", strings.TrimPrefix(endpoint, "http://"))
		if err != nil {
			return
		}
		conn.Close()
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatal("still there: " + endpoint)
}

func tempFiles(t *testing.T) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(os.Getenv("TMPDIR"), "*"))
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func start(t *testing.T, k Kind) *Process {
	t.Helper()
	p, err := k.Start(t.Context())
	require.Server(t, k.Name, err)
	t.Cleanup(func() {
		if err := p.Stop(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// eachKind runs test on every kind, with a temporary directory that must be empty afterwards.
func eachKind(t *testing.T, test func(t *testing.T, k Kind)) {
	slow.Test(t)
	for _, k := range Kinds() {
		t.Run(k.Name, func(t *testing.T) {
			temp := t.TempDir()
			// PostgreSQL may run under another account, which must get there.
			if err := os.Chmod(filepath.Dir(temp), 0o711); err != nil {
				t.Fatal(err)
			}
			t.Setenv("TMPDIR", temp)
			t.Cleanup(func() {
				if left := tempFiles(t); len(left) != 0 {
					t.Errorf("left behind: %v", left)
				}
			})
			test(t, k)
		})
	}
}

func TestProcessOwnsItsPortOnLoopback(t *testing.T) {
	eachKind(t, func(t *testing.T, k Kind) {
		p := start(t, k)
		if !strings.ContainsAny(p.Describe(), "0123456789") {
			t.Errorf("no version in %q", p.Describe())
		}
		if err := p.CreateNamespace(t.Context(), "name"); err != nil {
			t.Error(err)
		}
		if err := p.CreateNamespace(t.Context(), "name"); err == nil && p.create != nil {
			t.Error("the namespace was created twice")
		}
		// All of 127.0.0.0/8 is local on Linux, but only 127.0.0.1 was asked for.
		if conn, err := net.Dial("tcp", strings.Replace(p.Address(), "127.0.0.1", "127.0.0.2", 1)); err == nil {
			conn.Close()
			t.Error("it listens on more than 127.0.0.1")
		}
		other := start(t, k)
		_ = p.Shutdown()
		waitRefused(t, p.Address())
		p.port.Store(other.port.Load())
		if err := p.Start(t.Context()); err == nil {
			t.Error("it took another server for itself")
		}
	})
}

// helperVariable makes this test binary start a server and wait to be killed.
const helperVariable = "LOCKPROOF_TEST_START_SERVER"

func TestProcessDiesWithItsParent(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux kills a child with its parent")
	}
	if k, ok := FindKind(Kinds(), os.Getenv(helperVariable)); ok {
		fmt.Println("address " + start(t, k).Address())
		select {} // until killed
	}
	eachKind(t, func(t *testing.T, k Kind) {
		_, err := k.Find(t.Context())
		require.Server(t, k.Name, err)
		parent := exec.Command(os.Args[0], "-test.run=^TestProcessDiesWithItsParent$", "-test.v")
		parent.Env = append(os.Environ(), helperVariable+"="+k.Name)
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
		start(t, k) // removes what was left
	})
}

// This test uses Redis because an empty PATH does not hide PostgreSQL.
func TestRedisMissing(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	_, err := Redis.Start(t.Context())
	var missing *MissingError
	if !errors.As(err, &missing) || missing.Server != "redis" || !strings.Contains(err.Error(), "apt-get install redis-server") {
		t.Fatalf("want a MissingError with the command, got %v", err)
	}
}

func TestPostgresInaccessibleTempDir(t *testing.T) {
	slow.Test(t)
	if os.Geteuid() != 0 {
		t.Skip("only root starts PostgreSQL under another account")
	}
	start(t, postgresKind) // skips or fails if it is missing
	temp := t.TempDir()
	if err := os.Chmod(temp, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", temp)
	if _, err := postgresKind.Start(t.Context()); err == nil || !strings.Contains(err.Error(), "cannot access "+temp) {
		t.Errorf("want an error that names the folder, got %v", err)
	}
	if left := tempFiles(t); len(left) != 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestFirestoreMissing(t *testing.T) {
	t.Setenv("JAVA_HOME", "")
	bin, sdk := t.TempDir(), t.TempDir()
	t.Setenv("PATH", bin)
	missing := func(root, want string) {
		t.Helper()
		t.Setenv("CLOUDSDK_ROOT_DIR", root)
		_, err := firestoreKind.Start(t.Context())
		var missing *MissingError
		if !errors.As(err, &missing) || missing.Server != "firestore" || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("want one line with %q, got %v", want, err)
		}
	}
	missing("", "no gcloud in PATH")
	missing(sdk, "components install cloud-firestore-emulator")
	dir := filepath.Join(sdk, "platform", "cloud-firestore-emulator")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "cloud-firestore-emulator.jar"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	missing(sdk, "no java in PATH")
	writeScript(t, bin, "java", `echo 'no such class'; exit 1`)
	_, err := firestoreKind.Start(t.Context())
	if err == nil || !strings.Contains(err.Error(), "no such class") {
		t.Errorf("want what Java output, got %v", err)
	}
}
