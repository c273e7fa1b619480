package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/cmd/internal/stores"
)

func TestSecretsStayOutOfErrors(t *testing.T) {
	for _, kind := range stores.All() {
		if !strings.HasSuffix(kind.Variable, "_URL") && !strings.HasSuffix(kind.Variable, "_URI") {
			continue
		}
		for _, password := range []string{"S3CRET%zz", "ab/S3CRET", "S3CRET/ab"} {
			t.Setenv(kind.Variable, kind.Name+"://u:"+password+"@127.0.0.1:1")
			var out bytes.Buffer
			end := run([]string{"--backend", kind.Name, "--lock", "a", "--", "true"}, &out, &out)
			if end.code != exitCannotHold || strings.Contains(out.String(), "S3CRET") {
				t.Errorf("%s: exit code %d: %s", kind.Name, end.code, &out)
			}
		}
	}
}
