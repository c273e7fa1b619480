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
func TestDynamoDBAlteredInstallationIsMissing(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	sum := sha256.Sum256([]byte("the jar"))
	pinned := dynamoDBSums
	t.Cleanup(func() { dynamoDBSums = pinned })
	dynamoDBSums = hex.EncodeToString(sum[:]) + "  a.jar\n"
	dir, err := cacheDir("dynamodb", DynamoDBVersion)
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
	put("Launcher.java", string(dynamoDBLauncher))
	put("Launcher$1.class", "compiled here")
	put("a.jar", "the jar")
	if got, err := dynamoDBInstallation(); err != nil || got != dir {
		t.Fatalf("%q, %v", got, err)
	}
	for _, c := range []struct{ name, text, want string }{
		{"a.jar", "another jar", "a.jar has SHA-256"},
		{"b.jar", "one more", "b.jar is not in the list"},
	} {
		put(c.name, c.text)
		_, err := dynamoDBInstallation()
		if err == nil || !IsMissing(err) || !strings.Contains(err.Error(), "was altered") || !strings.Contains(err.Error(), c.want) ||
			!strings.Contains(err.Error(), "doctor --install dynamodb") {
			t.Errorf("%s: %v", c.name, err)
		}
		if _, err := dynamoDBKind.locate(); err == nil {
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
	if _, err := dynamoDBInstallation(); err == nil || !strings.Contains(err.Error(), "a.jar") {
		t.Errorf("a file is gone: %v", err)
	}
}

func TestDynamoDBCachedInstallationIsIntact(t *testing.T) {
	slow.Test(t)
	dir, err := cacheDir("dynamodb", DynamoDBVersion)
	if err != nil {
		t.Skip(err)
	}
	if _, err := os.Stat(dir); err != nil {
		t.Skip(dir + " is not there")
	}
	if _, err := dynamoDBInstallation(); err != nil {
		t.Error(err)
	}
}
