package local

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/live/child"
	"github.com/lockproof/lockproof/internal/servers/require"
	"github.com/lockproof/lockproof/internal/slow"
)

func TestDynamoDBMissing(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	_, err := dynamoDBKind.Start(t.Context())
	var missing *MissingError
	if !errors.As(err, &missing) || !missing.Missing() || !strings.Contains(err.Error(), "`locksim doctor --install dynamodb`") {
		t.Fatalf("want a MissingError with the command, got %v", err)
	}
}

func TestDynamoDBMissingTools(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("JAVA_HOME", "")
	bin := t.TempDir()
	t.Setenv("PATH", bin)
	fetch := func(want string) {
		t.Helper()
		var missing *MissingError
		err := installDynamoDB(t.Context(), func(string) {})
		if !errors.As(err, &missing) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("want one line with %q, got %v", want, err)
		}
	}
	fetch("no java in PATH")
	writeScript(t, bin, "java", `echo '    java.specification.version = 11'`)
	fetch("is Java 11")
	writeScript(t, bin, "java", `echo '    java.specification.version = 25'`)
	fetch("no mvn in PATH")
	writeScript(t, bin, "mvn", `echo '[INFO] Downloaded from central: https://host/a.jar'; echo 'the network is down'; exit 1`)
	err := installDynamoDB(t.Context(), func(line string) {
		if strings.Contains(line, "a.jar") {
			t.Errorf("progress names one of hundreds of files: %s", line)
		}
	})
	if err == nil || !strings.Contains(err.Error(), "the network is down") {
		t.Errorf("want what Maven output, got %v", err)
	}
	if entries, err := os.ReadDir(filepath.Join(os.Getenv("XDG_CACHE_HOME"), "lockproof")); err != nil || len(entries) != 0 {
		t.Errorf("failed fetches left %v, %v", entries, err)
	}
}

func writeScript(t *testing.T, dir, name, script string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
}

// This test downloads the server, so it runs only where CI requires that.
func TestDynamoDBInstallAndStart(t *testing.T) {
	slow.Test(t)
	if !require.Required("dynamodb") {
		t.Skip("set LOCKPROOF_REQUIRE=dynamodb to fetch DynamoDB Local with Maven")
	}
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	steps := 0
	for range 2 {
		if err := installDynamoDB(t.Context(), func(string) { steps++ }); err != nil {
			t.Fatal(err)
		}
		if _, err := dynamoDBKind.locate(); err != nil || steps < 3 {
			t.Fatalf("after %d steps it is not installed", steps)
		}
	}
	start(t, dynamoDBKind)
}

const sumOfX = "2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881"

func TestSumsAreVerified(t *testing.T) {
	for _, c := range []struct {
		name  string
		files map[string]string
		sums  string
		want  string
	}{
		{"all fit", map[string]string{"a.jar": "x"}, sumOfX + "  a.jar\n", ""},
		{"another content", map[string]string{"a.jar": "y"}, sumOfX + "  a.jar\n", "a.jar has SHA-256"},
		{"a file too many", map[string]string{"a.jar": "x", "b.jar": "x"}, sumOfX + "  a.jar\n", "b.jar is not in the list"},
		{"a file too few", map[string]string{"a.jar": "x"}, sumOfX + "  a.jar\n" + sumOfX + "  b.jar\n", "missing, such as b.jar"},
		{"a broken list", nil, "b.jar\n", "malformed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			for name, content := range c.files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			err := verifySums(dir, c.sums, noExtraFiles)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Fatalf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestDynamoDBSumsCoverRelease(t *testing.T) {
	for _, name := range []string{"DynamoDBLocal-" + DynamoDBVersion + ".jar", "libsqlite4java-linux-amd64"} {
		if !strings.Contains(dynamoDBSums, "  "+name) {
			t.Errorf("no checksum of %s", name)
		}
	}
}

func TestDynamoDBUnsupportedPlatform(t *testing.T) {
	if err := dynamoDBPlatform("linux", "amd64"); err != nil {
		t.Error(err)
	}
	var missing *MissingError
	if err := dynamoDBPlatform("linux", "arm64"); !errors.As(err, &missing) || !strings.Contains(err.Error(), "amazon/dynamodb-local") {
		t.Error(err)
	}
}

func TestJavaVersions(t *testing.T) {
	for settings, want := range map[string]int{
		"    java.specification.version = 17\n    java.vm.specification.version = 9\n": 17,
		"java.specification.version = 1.8\n":                                           1,
		"nothing of the kind":                                                          0,
	} {
		if got := javaVersion(settings); got != want {
			t.Errorf("%q: got %d, want %d", settings, got, want)
		}
	}
}

func TestChildOutputKeepsTheEnd(t *testing.T) {
	var o child.Tail
	_, _ = o.Write([]byte(strings.Repeat("noise\n", 3000) + "the end"))
	if kept := o.String(); len(kept) > child.TailSize || !strings.HasSuffix(kept, "the end") {
		t.Errorf("%d bytes were kept", len(kept))
	}
}
