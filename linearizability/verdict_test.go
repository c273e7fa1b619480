package linearizability

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

func TestWorst(t *testing.T) {
	order := []verdict.Status{verdict.NotApplicable, verdict.OK, verdict.Unknown, verdict.Violation}
	for i, a := range order {
		for j, b := range order {
			if got := verdict.Worst(a, b); got != order[max(i, j)] {
				t.Errorf("Worst(%v, %v) = %v", a, b, got)
			}
		}
	}
	for _, s := range order {
		b, err := s.MarshalText()
		var back verdict.Status
		if err != nil || back.UnmarshalText(b) != nil || back != s {
			t.Errorf("%v does not round-trip through %q", s, b)
		}
	}
}

func TestStatusText(t *testing.T) {
	if got, want := fmt.Sprint(verdict.NotApplicable, verdict.NotApplicable+1), "n/a status(4)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if json.Unmarshal([]byte(`"fine"`), new(verdict.Status)) == nil {
		t.Error("accepted an unknown status")
	}
	if b, err := json.Marshal(verdict.Status(4)); err == nil {
		t.Errorf("wrote %s", b)
	}
}

func TestPropertyPromised(t *testing.T) {
	p, h := historytest.Parse("Tokens StoreContractBroken; acquire c0 1-2; acquire c1 3-4 fail")
	v := Check(t.Context(), p, h)
	for name, want := range map[string]bool{verdict.MutualExclusion: true, verdict.TokenOrder: true, verdict.EndIsFinal: false} {
		if got, found := v.Property(name); !found || got.Unpromised == want {
			t.Errorf("%s: promised: %v, want %v", name, !got.Unpromised, want)
		}
	}
	if _, found := v.Property("speed"); found || !v.StoreContractBroken {
		t.Errorf("found an unknown property: %v; store contract broken: %v", found, v.StoreContractBroken)
	}
}

// One property may be broken in several ways. It describes the first, and the symptoms have them all.
func TestRandomRunListsEveryKindOfViolation(t *testing.T) {
	p, h := historytest.Parse("LossNotice NoticeSlack=5 End=50; acquire c0 1-2; expire c0 10; ask c0 30 TTL=1")
	v := Check(t.Context(), p, h)
	described := strings.Contains(resultOf(v, verdict.LossNotification).Detail, "was never told")
	if !described || len(v.Symptoms) != 2 || v.Symptoms[1].Kind != verdict.WrongValidity {
		t.Errorf("got %+v", v)
	}
}

func TestFactsOfTheHeaderAreJudged(t *testing.T) {
	for _, c := range []struct {
		events   string
		fact     func(*history.Params)
		property string
		want     verdict.Status
	}{
		{"", func(p *history.Params) { p.Assertions = &history.Assertions{Checked: 3} }, verdict.APIContract, verdict.OK},
		{"", func(p *history.Params) { p.Assertions = &history.Assertions{Checked: 3, Failed: 1} }, verdict.APIContract, verdict.Violation},
		{"", func(p *history.Params) { p.Hung = "in f" }, verdict.Termination, verdict.Violation},
		{"", func(p *history.Params) { p.InterruptedAt = 9 }, "", verdict.Unknown},
		{"skip! c0 9", func(*history.Params) {}, verdict.Progress, verdict.Unknown},
	} {
		p, h := historytest.Parse("acquire c0 1-2; acquire c1 3-6; release c0 4-5;" + c.events)
		c.fact(&p)
		if v := Check(t.Context(), p, h); v.Verdict != c.want || c.property != "" && resultOf(v, c.property).Verdict != c.want {
			t.Errorf("%+v: want %s, got %+v", p, c.want, v)
		}
	}
}

func TestUncheckedPromiseIsNotOK(t *testing.T) {
	p, h := historytest.Parse("LossNotice End=50; acquire c0 1-2; ask c0 5 TTL=1; expire c0 10")
	got := resultOf(Check(t.Context(), p, h), verdict.LossNotification)
	if got.Verdict != verdict.NotApplicable || !strings.Contains(got.Detail, "notice_slack") {
		t.Errorf("got %+v", got)
	}
}
