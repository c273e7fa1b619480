package promises

import (
	"context"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/internal/index"
	"github.com/lockproof/lockproof/linearizability/internal/model"
	"github.com/lockproof/lockproof/linearizability/internal/timeline"
)

// The tokens are in order. The check that would show that is stopped before it can.
func TestStoppedCheckDoesNotBlameTokens(t *testing.T) {
	p, h := historytest.Parse("TTL=100 ShortestLease=100 Tokens NoRetake; acquire c0 1-2; acquire c1 3-4")
	events, err := index.New(&p, h)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	pass := timeline.New(events, p).Strictly(ctx)
	m, holds := LeaseHolds(pass, events.Locks[0])
	conflict, err := model.Conflict(ctx, m, holds)
	if len(conflict) != 2 {
		t.Fatalf("the conflict is %v: %v", conflict, err)
	}
	stop()
	if got := describeConflict(pass, events.Locks[0], conflict).Detail; !strings.HasSuffix(got, "about 1 other grant") {
		t.Errorf("got %q", got)
	}
}
