package report

import (
	"io"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/bench/result"
)

func TestPeerTables(t *testing.T) {
	cell := func(lock string, metrics ...result.Metric) result.Cell {
		return result.Cell{
			Name: "etcd/uncontended/lock=" + lock, Metrics: metrics, Notes: []string{"a remark", "not measured: no such lease"},
			Labels: []result.Label{{Key: "server", Value: "etcd"}, {Key: "measure", Value: "uncontended"}, {Key: "lock", Value: lock}, {Key: "settings", Value: "same"}, {Key: "ttl", Value: "3s"}},
		}
	}
	r := &result.Result{Schema: result.Schema, Kind: result.Peers, Cells: []result.Cell{
		cell("lockproof", result.Metric{Name: "acquire", Unit: "ns", Value: 400_000}),
		cell("etcd-mutex", result.Metric{Name: "acquire", Unit: "ns", Value: 500_000}, result.Metric{Name: "held by two", Unit: "times", Value: 0},
			result.Metric{Name: "lockproof/peer acquire", Unit: "x", Value: 0.8, Low: 0.7, High: 0.9}),
		cell("other"),
	}}
	var b strings.Builder
	if err := Terminal(&b, r, 100); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"etcd, uncontended", "400µs", "500µs", "0.8x", "0.7x–0.9x", "held by two 0", "not measured: no such lease"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is missing in\n%s", want, b.String())
		}
	}
	r.Cells[0].Labels = nil
	if peerTables(r) != nil {
		t.Error("a result with other labels was taken for one of the peers")
	}
}

// A Peers result has a table per server and benchmark, but its charts cover all of them.
func TestPeerChartsAppearOnce(t *testing.T) {
	r := &result.Result{Kind: result.Peers}
	for _, server := range []string{"nats", "etcd"} {
		for _, lock := range []string{"ours", "theirs"} {
			r.Cells = append(r.Cells, result.Cell{
				Name: server + "/uncontended/lock=" + lock,
				Labels: []result.Label{{Key: labelServer, Value: server}, {Key: labelMeasure, Value: "uncontended"}, {Key: labelLock, Value: lock},
					{Key: "renew", Value: "666.666666ms"}, {Key: "module", Value: "example.com/" + server + "/" + lock}},
				Metrics: []result.Metric{{Name: "acquire", Unit: "ns", Value: 1000, Low: 900, High: 1100}},
			})
		}
	}
	page := render(t, func(w io.Writer) error { return writeHTML(w, r) })
	if n := strings.Count(page, `id="chart-1-figures"`); n != 1 {
		t.Errorf("the metrics chart appears %d times", n)
	}
	for _, row := range []string{"nats, ours", "nats, theirs", "etcd, ours", "etcd, theirs"} {
		if !strings.Contains(page, ">"+row+"</text>") {
			t.Errorf("no chart row is labeled exactly %q", row)
		}
	}
	if strings.Contains(page, "666.666") || !strings.Contains(page, "667ms") {
		t.Error("a duration label is not rounded")
	}
}
