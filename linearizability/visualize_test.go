package linearizability

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
)

func TestVisualizeTestdata(t *testing.T) {
	for name, file := range testdataFiles(t, "bad") {
		p, h := readTestdata(t, file)
		var page strings.Builder
		err := Visualize(&page, p, h, "a")
		if err != nil && !strings.Contains(err.Error(), "never granted") {
			t.Errorf("%s: %v", name, err)
		}
		if err == nil && !strings.Contains(page.String(), "<html") {
			t.Errorf("%s: no page", name)
		}
		if err := Visualize(&page, p, h, "nobody"); err == nil {
			t.Errorf("%s: no error for an unknown lock", name)
		}
	}
}

func TestVisualizeShowsTheConflict(t *testing.T) {
	var h history.Events
	for i := range int64(90) {
		h = appendAt(h, events("acquire c0 0-1; release c0 2-3"), 1+4*i)
	}
	h = slices.Delete(h, 4*49+2, 4*50) // token 50 is never released
	p, _ := historytest.Parse("ShortestLease=forever Release=held NoRetake Tokens")
	for _, c := range []struct {
		h           history.Events
		first, last int
	}{{h, 30, 70}, {h[:4*45], 1, 40}, {h[4*11 : 4*50+2], 30, 51}} {
		var page strings.Builder
		if err := Visualize(&page, p, c.h, "a"); err != nil {
			t.Fatal(err)
		}
		for _, token := range []int{c.first - 1, c.first, c.last, c.last + 1} {
			if shown := strings.Contains(page.String(), fmt.Sprintf(`\u003e token %d"`, token)); shown != (c.first <= token && token <= c.last) {
				t.Errorf("token %d shown: %v, want %d to %d", token, shown, c.first, c.last)
			}
		}
	}
	for text, want := range map[string]string{"acquire c0 1-2 fail": "never granted", "acquire c0 1-2; renew c0 3": "malformed"} {
		if err := Visualize(new(strings.Builder), p, events("%s", text), "a"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}

func TestVisualizeOpensAtTheConflict(t *testing.T) {
	p, h := historytest.Parse("acquire c0 1-2; acquire c1 3-4")
	var page strings.Builder
	if err := Visualize(&page, p, h, "a"); err != nil {
		t.Fatal(err)
	}
	// Porcupine must have drawn the page, and armed its link, before the link is followed.
	if !regexp.MustCompile(`(?s)id="jump-link".*render\(data\).*'#jump-link'\)\.dispatchEvent.*</body>`).MatchString(page.String()) {
		t.Error("the page does not follow its link to the first error")
	}
}

func TestVisualizeDrawsNoOperationOverAnother(t *testing.T) {
	pages := map[string]string{}
	draw := func(name string, p history.Params, h history.Events) {
		var page strings.Builder
		if Visualize(&page, p, h, "a") == nil { // TestVisualizeTestdata checks the errors
			pages[name] = page.String()
		}
	}
	for name, file := range testdataFiles(t, "bad") {
		p, h := readTestdata(t, file)
		draw(name, p, h)
	}
	const instant = "acquire c0 1-2; acquire c1 3-4; release c1 4-5; release c0 6-7"
	p, h := historytest.Parse(instant)
	draw(instant, p, h)
	if !strings.Contains(pages[instant], "'c0 c1 c1'") {
		t.Error("want two rows for c1, whose hold ends as it begins")
	}
	for name, page := range pages {
		var data struct {
			Partitions []struct {
				History []struct {
					Row         int `json:"ClientId"`
					Start, End  int
					Description string
				}
			}
		}
		_, text, _ := strings.Cut(page, "const data = ")
		text, _, _ = strings.Cut(text, "\n")
		if err := json.Unmarshal([]byte(text), &data); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		ops := data.Partitions[0].History
		for i, a := range ops {
			for _, b := range ops[:i] {
				if a.Row == b.Row && a.Start <= b.End && b.Start <= a.End {
					t.Errorf("%s: %q covers %q", name, a.Description, b.Description)
				}
			}
		}
	}
}

func TestVisualizeWriteError(t *testing.T) {
	r, closed := io.Pipe()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	p, h := historytest.Parse("acquire c0 1-2")
	if err := Visualize(closed, p, h, "a"); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want %v", err, io.ErrClosedPipe)
	}
}
