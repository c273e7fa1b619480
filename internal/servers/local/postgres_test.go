package local

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPostgresFindsNewestRelease(t *testing.T) {
	places, root := postgresPlaces, t.TempDir()
	t.Cleanup(func() { postgresPlaces = places })
	postgresPlaces = []string{filepath.Join(root, "*", "bin", "initdb")}
	t.Setenv("PATH", root)
	var missing *MissingError
	if _, err := postgresPrograms(); !errors.As(err, &missing) || missing.Server != "postgres" || !strings.Contains(err.Error(), "apt-get install postgresql") {
		t.Errorf("want a MissingError with the command, got %v", err)
	}
	for _, release := range []string{"9.6", "17", "15"} {
		bin := filepath.Join(root, release, "bin")
		if err := os.MkdirAll(bin, 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(bin, "initdb"), nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := postgresPrograms(); err != nil || got != filepath.Join(root, "17", "bin") {
		t.Errorf("found %s, %v", got, err)
	}
}
