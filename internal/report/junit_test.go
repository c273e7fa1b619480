package report

import (
	"bytes"
	"encoding/xml"
	"testing"
)

func TestJUnit(t *testing.T) {
	for name, p := range sampleSections() {
		t.Run(name, func(t *testing.T) {
			got := render(t, func(b *bytes.Buffer) error { return JUnit(b, nil, p...) })
			golden(t, name+".xml", got)
			var back junitSuite
			if err := xml.Unmarshal(got, &back); err != nil {
				t.Fatal(err)
			}
			tests := 0
			for _, s := range back.Suites {
				tests += len(s.Cases)
			}
			if tests != back.Tests || len(back.Suites) != len(p) {
				t.Errorf("%d cases, announced %d; %d suites for %d sections", tests, back.Tests, len(back.Suites), len(p))
			}
		})
	}
}
