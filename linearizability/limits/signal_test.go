package limits

import (
	"testing"

	"github.com/lockproof/lockproof/history"
)

func TestLossAtACrashIsNoLossSignal(t *testing.T) {
	lost := history.Event{At: 5, Op: history.OpLost}
	if SignalsLoss(history.Events{lost, {At: 5, Op: history.OpCrash}}) {
		t.Error("a loss that the crash made the executor presume counts as a signal")
	}
	if !SignalsLoss(history.Events{lost, {At: 6, Op: history.OpCrash}}) {
		t.Error("a loss before a crash does not count as a signal")
	}
}
