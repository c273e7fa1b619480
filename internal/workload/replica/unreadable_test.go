package replica

import (
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/wire"
)

func TestUnreadWork(t *testing.T) {
	c, err := NewClassifier("INCR", history.Work{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	work, unread := wire.Request{Text: "INCR n"}, wire.Request{Client: 1, Text: "write 9 bytes", Unreadable: "is compressed"}
	const why = "a connection of c1 is compressed"
	for name, run := range map[string]struct {
		requests []wire.Request
		worked   bool
		want     string
	}{
		"all is read":           {[]wire.Request{work}, true, ""},
		"work is in requests":   {[]wire.Request{work, unread}, true, why},
		"work is printed":       {[]wire.Request{unread}, true, ""},
		"no work was ever seen": {[]wire.Request{unread}, false, why},
	} {
		if got := c.unreadWork(run.requests, run.worked); got != run.want {
			t.Errorf("%s: got %q, want %q", name, got, run.want)
		}
	}
}
