package tune

import (
	"testing"
	"time"

	"github.com/lockproof/lockproof/subjects"
)

// BenchmarkPredict reports simulated hours per second, for four clients and a TTL of 6s.
func BenchmarkPredict(b *testing.B) {
	p, err := predict(b.Context(), predictConfig{
		Settings: subjects.Settings{TTL: 6 * time.Second}, Clients: 4, Hours: b.N, Trials: 0,
		Store: StoreModel{Watch: true, ConflictReturnsCurrent: true}, Profile: Profiles()[1].Profile,
	})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(p.Virtual.Hours()/b.Elapsed().Seconds(), "virtual-hours/s")
}
