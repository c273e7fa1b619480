package report

import (
	"bytes"
	"encoding/json"
	"testing"
)

func TestJSON(t *testing.T) {
	for name, p := range sampleSections() {
		t.Run(name, func(t *testing.T) {
			got := render(t, func(b *bytes.Buffer) error { return JSON(b, nil, p...) })
			golden(t, name+".json", got)
			if !json.Valid(got) {
				t.Error("not JSON")
			}
		})
	}
}

func TestJSONCombinesSections(t *testing.T) {
	got := render(t, func(b *bytes.Buffer) error {
		return JSON(b, nil, Section{Result: passing()}, Section{Result: violating()})
	})
	var doc struct {
		Verdict  string
		Backend  string
		Failures []Failure
		Runs     []struct{ Verdict string }
	}
	if err := json.Unmarshal(got, &doc); err != nil {
		t.Fatal(err)
	}
	if doc.Verdict != "violation" || len(doc.Failures) != 1 || len(doc.Runs) != 2 || doc.Backend != "nats+sim" || doc.Runs[0].Verdict != "ok" {
		t.Errorf("%+v", doc)
	}
}

func TestCombinedRunsNameEachBackendOnce(t *testing.T) {
	got := combine([]jsonRun{{Backend: "sim"}, {Backend: "nats"}, {Backend: "nats"}})
	if got.Backend != "sim+nats" {
		t.Errorf("backend %q", got.Backend)
	}
}
