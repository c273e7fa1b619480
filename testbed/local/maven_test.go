package local

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

// A modified file in the cache must not be executed.
func TestMavenAlteredInstallationIsMissing(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	sum := sha256.Sum256([]byte("the jar"))
	r := mavenRelease{server: "test", title: "Test", version: "1", sums: hex.EncodeToString(sum[:]) + "  a.jar\n", launcher: []byte("class Launcher {}")}
	dir, err := r.dir()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	put := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	put("Launcher.java", "class Launcher {}")
	put("Launcher$1.class", "compiled here")
	put("a.jar", "the jar")
	if got, err := r.installation(); err != nil || got != dir {
		t.Fatalf("%q, %v", got, err)
	}
	for _, c := range []struct{ name, text, want string }{
		{"a.jar", "another jar", "a.jar has SHA-256"},
		{"b.jar", "one more", "b.jar is not in the list"},
	} {
		put(c.name, c.text)
		_, err := r.installation()
		if err == nil || !IsMissing(err) || !strings.Contains(err.Error(), "was altered") || !strings.Contains(err.Error(), c.want) ||
			!strings.Contains(err.Error(), "doctor --install test") {
			t.Errorf("%s: %v", c.name, err)
		}
		if _, err := r.source(); err == nil {
			t.Errorf("%s: it is said to be there", c.name)
		}
		put("a.jar", "the jar")
	}
	if err := os.Remove(filepath.Join(dir, "b.jar")); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, "a.jar")); err != nil {
		t.Fatal(err)
	}
	if _, err := r.installation(); err == nil || !strings.Contains(err.Error(), "a.jar") {
		t.Errorf("a file is gone: %v", err)
	}
}

func TestDynamoDBCachedInstallationIsIntact(t *testing.T) {
	slow.Test(t)
	dir, err := dynamoDBRelease().dir()
	if err != nil {
		t.Skip(err)
	}
	if _, err := os.Stat(dir); err != nil {
		t.Skip(dir + " is not there")
	}
	if _, err := dynamoDBRelease().installation(); err != nil {
		t.Error(err)
	}
}
