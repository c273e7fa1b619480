//go:build unix

package main

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/backends/connect"
)

func TestSecretsStayOutOfErrors(t *testing.T) {
	for _, kind := range connect.All() {
		if !strings.HasSuffix(kind.Variable, "_URL") && !strings.HasSuffix(kind.Variable, "_URI") {
			continue
		}
		for _, password := range []string{"S3CRET%zz", "ab/S3CRET", "S3CRET/ab"} {
			t.Setenv(kind.Variable, kind.Name+"://u:"+password+"@127.0.0.1:1")
			p := start(t, "--backend", kind.Name, "--lock", "a", "--", "true")
			if code, _ := p.wait(t); code != exitInternal || strings.Contains(p.stderr.String(), "S3CRET") {
				t.Errorf("%s: exit code %d: %s", kind.Name, code, &p.stderr)
			}
		}
	}
}
