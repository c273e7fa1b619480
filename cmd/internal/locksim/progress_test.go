package locksim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressLinesBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		printf := progressLines(&out)
		for second := range 200 {
			printf("%d", second)
			time.Sleep(time.Second)
		}
		if want := "2\n6\n14\n30\n60\n90\n120\n150\n180\n"; out.String() != want {
			t.Errorf("got %q, want %q", &out, want)
		}
	})
}
