package linearizability

import (
	"testing"

	"github.com/lockproof/lockproof/internal/historytest"
)

func TestEvidenceText(t *testing.T) {
	one := Evidence{Checked: 1, Exempted: map[string]int{"stalled": 2}}
	sum := one.Plus(Evidence{Checked: 3, Exempted: map[string]int{"stalled": 1, "disturbed": 1}})
	for want, e := range map[string]Evidence{
		"checked 1; exempted 2 stalled":              one,
		"checked 4; exempted 1 disturbed, 3 stalled": sum,
		"checked 3; exempted 1 disturbed, 1 stalled": sum.minus(one),
		"checked 0": one.minus(sum),
	} {
		if e.Counts() != want {
			t.Errorf("got %q, want %q", e.Counts(), want)
		}
	}
}

func TestPropertyPromised(t *testing.T) {
	p, h := historytest.Parse("Tokens StoreContractBroken; acquire c0 1-2; acquire c1 3-4 fail")
	v := Check(t.Context(), p, h)
	for name, want := range map[string]bool{MutualExclusion: true, TokenOrder: true, Fairness: false} {
		if got, found := v.Property(name); !found || got.Promised() != want {
			t.Errorf("%s: promised: %v, want %v", name, got.Promised(), want)
		}
	}
	if _, found := v.Property("speed"); found || !v.StoreContractBroken {
		t.Errorf("found an unknown property: %v; store contract broken: %v", found, v.StoreContractBroken)
	}
}
