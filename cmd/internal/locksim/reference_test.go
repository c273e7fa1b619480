package locksim

import (
	"io"
	"testing"

	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
)

func TestReferencePage(t *testing.T) { clitest.CheckReference(t, rootCommand(io.Discard, io.Discard)) }
