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
		Findings []jsonFinding
		Runs     []struct{ Verdict string }
	}
	if err := json.Unmarshal(got, &doc); err != nil {
		t.Fatal(err)
	}
	if doc.Verdict != "violation" || len(doc.Findings) != 1 || len(doc.Runs) != 2 || doc.Backend != "sim" || doc.Runs[0].Verdict != "ok" {
		t.Errorf("%+v", doc)
	}
}
