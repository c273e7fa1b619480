package local

import (
	"archive/zip"
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTLCFromVariable(t *testing.T) {
	bin := emptyHost(t)
	writeScript(t, bin, "java", "exit 0")
	jar := filepath.Join(t.TempDir(), "tla2tools.jar")
	t.Setenv("LOCKPROOF_TLC_JAR", jar)
	if _, _, err := TLC(t.Context()); err == nil || !strings.Contains(err.Error(), jar) {
		t.Errorf("missing jar: got %v, want an error that names it", err)
	}
	var empty bytes.Buffer
	if err := zip.NewWriter(&empty).Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(jar, empty.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, got, err := TLC(t.Context()); err != nil || got != jar {
		t.Errorf("TLC() = %q, %v; want %q", got, err, jar)
	}
}
