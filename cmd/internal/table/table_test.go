package table

import (
	"strings"
	"testing"
)

func TestPrint(t *testing.T) {
	tab := New("name", "description", "n").Wrap(1)
	tab.Add("a", strings.Repeat("word ", 14)+"end", "100")
	tab.Add("b", "short", "7")
	var b strings.Builder
	if err := tab.Print(&b); err != nil {
		t.Fatal(err)
	}
	const want = `name  description                                                            n
a     word word word word word word word word word word word word word word  100
      end
b     short                                                                  7
`
	if b.String() != want {
		t.Errorf("got\n%swant\n%s", &b, want)
	}
}
