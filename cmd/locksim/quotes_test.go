package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/slow"
)

// What the documents show of a simulated run is what the command prints. Copy it from there
// when it changes.
func TestDocumentsQuoteTheCommands(t *testing.T) {
	slow.Test(t)
	for _, c := range []struct{ document, begins, command string }{
		{"README.md", "OK  reference on the simulator", "run --backend sim"},
		{"README.md", "In the simulator (", "repro nats-get-put"},
		{"docs/reading-a-report.md", "VIOLATION  natslock", "run --subject natslock --seeds 50"},
	} {
		text, err := os.ReadFile(filepath.Join("..", "..", c.document))
		if err != nil {
			t.Fatal(err)
		}
		_, quote, found := strings.Cut(string(text), "```\n"+c.begins)
		quote, _, _ = strings.Cut(c.begins+quote, "```")
		t.Run(c.command, func(t *testing.T) {
			t.Chdir(t.TempDir())
			_, stdout, stderr := locksim(strings.Fields(c.command)...)
			if !found || !strings.Contains(stdout, quote) {
				t.Errorf("%s quotes\n%s\nand locksim %s prints\n%s%s", c.document, quote, c.command, stdout, stderr)
			}
		})
	}
}
