package archtest

import (
	"fmt"
	"path"
	"strings"
	"testing"
)

// maxGeneratedBytes bounds HTML and JSON files. A larger one is generated, nobody reviews it, and every
// version of it stays in each clone.
const maxGeneratedBytes = 100_000

func checkSize(s *source) []string {
	ext := path.Ext(s.path)
	if (ext == ".html" || ext == ".json" || ext == ".jsonl") && len(s.text) > maxGeneratedBytes {
		return []string{fmt.Sprintf("%s has %d bytes, more than %d", s.path, len(s.text), maxGeneratedBytes)}
	}
	return nil
}

func TestGeneratedFileSize(t *testing.T) {
	for _, s := range tracked(t) {
		report(t, checkSize(s))
	}
}

func TestGeneratedFileSizeFindsLargeFile(t *testing.T) {
	most := strings.Repeat(" ", maxGeneratedBytes)
	report(t, checkSize(bad(t, "results/x.json", most)))
	for _, name := range []string{"results/x.json", "report/testdata/x.html"} {
		wantFinding(t, checkSize(bad(t, name, most+" ")), name, "100001 bytes")
	}
}
