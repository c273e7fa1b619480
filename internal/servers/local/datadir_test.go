package local

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

func TestDataIsCreatedOnce(t *testing.T) {
	bin := t.TempDir()
	writeScript(t, bin, "initdb", `echo run >> "$0.log"; mkdir -m 700 "$1" "$1/empty"; echo new > "$1/table"`)
	program := filepath.Join(bin, "initdb")
	for range 3 {
		dir := filepath.Join(t.TempDir(), "data")
		if err := createData(t.Context(), exec.Command(program, dir), dir); err != nil {
			t.Fatal(err)
		}
		table := filepath.Join(dir, "table")
		if text, err := os.ReadFile(table); string(text) != "new\n" {
			t.Errorf("the table has %q, %v", text, err)
		}
		if info, err := os.Stat(filepath.Join(dir, "empty")); err != nil || info.Mode() != os.ModeDir|0o700 {
			t.Errorf("the empty directory is %v, %v", info, err)
		}
		if err := os.WriteFile(table, []byte("used"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if log, _ := os.ReadFile(program + ".log"); string(log) != "run\n" {
		t.Errorf("the log of the program is %q, want one run", log)
	}
}

func TestServersShareNoData(t *testing.T) {
	slow.Test(t)
	for range 2 {
		if _, err := queryPostgres(t.Context(), start(t, postgresKind).Address(), "CREATE TABLE other ()"); err != nil {
			t.Error(err)
		}
	}
}
