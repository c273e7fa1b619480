package locksim

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/linearizability/verdict"
)

func gzipped(t *testing.T, content string) string {
	t.Helper()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := z.Write([]byte(content)); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestCheckReadsHistory(t *testing.T) {
	t.Chdir(t.TempDir())
	good := `{"schema":"lockproof.history/v2","ttl":"10s"}` + "\n"
	for grant := 1; grant <= 200; grant++ {
		for i, event := range []string{
			`"op":"acquire","phase":"invoke"`, `"op":"acquire","phase":"ok","grant":%d`, `"op":"release","phase":"invoke","grant":%d`, `"op":"release","phase":"ok","grant":%d`,
		} {
			event = strings.ReplaceAll(event, "%d", strconv.Itoa(grant))
			good += fmt.Sprintf(`{"at":%d,"client":%d,"process":%d,"lock":"a",%s}`+"\n", grant*1000+i, grant%3, grant%3, event)
		}
	}
	// One acquire fails before the last release; without contention the verdict would be unknown.
	const lastRelease = `{"at":200002,`
	good = strings.Replace(good, lastRelease, `{"at":200001,"client":3,"process":3,"lock":"a","op":"acquire","phase":"invoke"}`+"\n"+
		`{"at":200002,"client":3,"process":3,"lock":"a","op":"acquire","phase":"fail"}`+"\n"+lastRelease, 1)
	second := `{"at":900000,"client":0,"process":0,"lock":"a","op":"acquire","phase":"invoke"}` + "\n" +
		`{"at":900001,"client":0,"process":0,"lock":"a","op":"acquire","phase":"ok","grant":201}` + "\n"
	both := second + strings.NewReplacer(`:0,"process":0`, `:1,"process":1`, "90000", "90001", "201", "202").Replace(second) +
		`{"at":900020,"client":1,"process":1,"lock":"a","op":"release","phase":"invoke","grant":202}` + "\n"
	for _, c := range []struct {
		name, content string
		want          verdict.Status
		says          string
	}{
		{"good.jsonl", good, verdict.OK, ""},
		{"good.jsonl.gz", gzipped(t, good), verdict.OK, ""},
		{"broken.jsonl", good + both, verdict.Violation, ""},
		{"cut.jsonl", good[:len(good)-9], 0, "cut.jsonl: history line 803: truncated"},
		{"cut.jsonl.gz", gzipped(t, good)[:900], 0, "truncated: the gzip data ends too soon"},
		{"start.jsonl.gz", gzipped(t, good)[:60], 0, "truncated: the gzip data ends too soon"},
		{"header.jsonl.gz", gzipped(t, good)[:5], 0, "truncated: the gzip data ends too soon"},
		{"events.jsonl", strings.Replace(good, `"ttl"`, `"events":900,"ttl"`, 1), 0, "declares 900 events"},
		{"malformed.jsonl", good + strings.Replace(second, "201", "200", 1), 0, "malformed.jsonl: line 805"},
		{"spaced.jsonl", good + "\n\n" + strings.Replace(second, "201", "200", 1), 0, "spaced.jsonl: line 807 (900"},
		{"names.jsonl", good + strings.Replace(second, `"a"`, `"A"`, 1), 0, `no open acquire of lock "a", but one of "A"`},
	} {
		write(t, c.name, c.content)
		section, err := checkHistory(t.Context(), c.name, []string{"promises.tokens=false"})
		if c.says != "" {
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: %v, want %q", c.name, err, c.says)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
			continue
		}
		if got := section.Result; got.Verdict.Verdict != c.want || got.Coverage.Grants < 200 {
			t.Errorf("%s: %v, %d grants", c.name, got.Verdict.Verdict, got.Coverage.Grants)
		}
	}
}

func TestCheckRejectsGzipBomb(t *testing.T) {
	t.Chdir(t.TempDir())
	var bomb bytes.Buffer
	z := gzip.NewWriter(&bomb)
	event := `{"at":1,"client":0,"process":0,"op":"crash","phase":"info","detail":"` + strings.Repeat("x", 1<<19) + "\"}\n"
	_, err := z.Write([]byte(`{"schema":"lockproof.history/v2"}` + "\n" + strings.Repeat(event, 48)))
	if err := errors.Join(err, z.Close()); err != nil {
		t.Fatal(err)
	}
	write(t, "bomb.gz", bomb.String())
	wantRejected(t, "expands more than", "check", "bomb.gz")
}
