package locksim

import (
	"testing"

	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
)

func TestReferencePage(t *testing.T) { clitest.CheckReference(t, rootCommand()) }
