package report

import (
	"testing"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/wire"
)

func TestAbbreviateRequest(t *testing.T) {
	for text, want := range map[string]string{
		"create /a/7564..7a24__lock__ ephemeral":   "create /a/id1__lock__ ephemeral",
		"delete /a/_c_123e..4000-lock-0000000001":  "delete /a/_c_id1-lock-0000000001",
		"EVALSHA c3f8 (get del) jobs 85eb..18ad":   "EVALSHA c3f8 (get del) jobs id1",
		"UPDATE locks SET owne...here name = jobs": "UPDATE locks SET owne...here name = jobs",
	} {
		if got := newAbbreviator(new(harness.Result), []wire.Request{{Text: text}}).request(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
