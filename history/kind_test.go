package history_test

import (
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
)

func TestKindOfHeader(t *testing.T) {
	const (
		profile  = `,"profile":{"lease":"1s"}`
		work     = `,"profile":{"work":{"every":"1s"}}`
		delivery = `,"contract":{"delivery":"at-most-once"}`
	)
	for _, c := range []struct {
		fields          string
		want            history.Kind
		probe, replicas bool
		err             string
	}{
		{fields: "", want: history.KindRandom},
		{fields: delivery, want: history.KindRandom},
		{fields: profile, want: history.KindLibrary, probe: true},
		{fields: work, want: history.KindLeader, probe: true, replicas: true},
		{fields: work + delivery, want: history.KindTasks, probe: true, replicas: true},
		{fields: `,"kind":"leader"` + work, want: history.KindLeader, probe: true, replicas: true},
		{fields: `,"kind":"further"` + profile, want: "further", probe: true},
		{fields: `,"kind":"further"` + work, want: "further", probe: true, replicas: true},
		{fields: `,"kind":"further"`, err: "needs a profile"},
		{fields: `,"kind":"task"` + work + delivery, err: `must be of kind "tasks"`},
		{fields: `,"kind":"random"` + profile, want: history.KindRandom},
		{fields: `,"kind":"random"` + work, err: `kind "random" contradicts`},
		{fields: `,"kind":"library"`, err: `kind "library" contradicts`},
		{fields: `,"kind":"library"` + work, err: `kind "library" contradicts`},
		{fields: `,"kind":"leader"` + work + delivery, err: `kind "leader" contradicts`},
		{fields: `,"kind":"tasks"` + work, err: `kind "tasks" contradicts`},
	} {
		p, _, err := history.Read(strings.NewReader(`{"schema":"lockproof.history/v2","ttl":"1s"` + c.fields + "}\n"))
		if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s: got the error %v, want %q", c.fields, err, c.err)
		}
		if p.Kind != c.want || p.Kind.IsProbe() != c.probe || p.HasReplicas() != c.replicas {
			t.Errorf("%s: got kind %q, probe %t, replicas %t; want %q, %t, %t",
				c.fields, p.Kind, p.Kind.IsProbe(), p.HasReplicas(), c.want, c.probe, c.replicas)
		}
	}
}

func TestKindFollowsSet(t *testing.T) {
	p := history.Params{TTL: 1, Profile: &history.Profile{Work: history.Work{Every: 1}}}
	p.InferKind()
	if err := p.Set("contract.delivery", "at-least-once"); err != nil || p.Kind != history.KindTasks {
		t.Errorf("got kind %q and the error %v, want %q", p.Kind, err, history.KindTasks)
	}
	if err := p.Set("kind", "leader"); err == nil {
		t.Error("a kind that contradicts the header was accepted")
	}
}
