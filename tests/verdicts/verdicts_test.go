// Package verdicts_test checks recorded histories against their expected verdicts. See README.md.
package verdicts_test

import (
	"cmp"
	"compress/gzip"
	"encoding/csv"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// maxBytes bounds the corpus, which every clone contains.
const maxBytes = 5_000_000

// An entry is a row of a table in testdata. The table's other columns describe the recording.
type entry struct {
	file  string
	grade string
	rules string // "GRADE:RULE" for each rule that fails, sorted and separated by spaces
}

func TestMain(m *testing.M) { slow.Main(m) }

func TestVerdicts(t *testing.T) {
	for _, e := range readEntries(t) {
		name := strings.TrimSuffix(strings.TrimPrefix(filepath.ToSlash(e.file), "testdata/"), ".jsonl.gz")
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			params, events := readHistory(t, e.file)
			v := linearizability.Check(t.Context(), params, events)
			if v.Malformed != "" {
				t.Fatalf("malformed history: %s", v.Malformed)
			}
			checkCitations(t, v, events)
			if !params.Kind.IsProbe() {
				v.Symptoms = nil // the row of a random run lists its properties
			}
			if grade, rules := gradeOf(v), failedRules(v); grade != e.grade || rules != e.rules {
				t.Errorf("got %s [%s], want %s [%s]", grade, rules, e.grade, e.rules)
			}
		})
	}
}

// mustCite has, for some kinds of symptoms, a pattern for the operations and phases that they cite.
var mustCite = map[verdict.SymptomKind]string{
	verdict.TwoHolders:       "acquire ok.*acquire ok",
	verdict.StaleHolder:      "acquire ok.*acquire ok|work",
	verdict.NeverTold:        "acquire ok.*acquire ok",
	verdict.ToldLate:         "acquire ok.*acquire ok",
	verdict.LeaseLost:        "acquire ok.*(lost|expire|release fail)",
	verdict.LeaseDropped:     "acquire ok.*(lost|expire|release fail)",
	verdict.NotFreed:         "release.*acquire (fail|ok)",
	verdict.MissedRelease:    "acquire invoke.*release ok.*acquire ok",
	verdict.CallFails:        "invoke.* (fail|info)",
	verdict.ShortLease:       "acquire ok.*crash.*acquire ok",
	verdict.StaleRenewal:     "acquire ok.*acquire ok.*(renew|extend) ok",
	verdict.LostAfterRelease: "release ok.*lost",
	verdict.RequestsContinue: "request",
	verdict.LateWork:         "work",
	verdict.Overwrite:        "claim.*claim",
	verdict.EarlyTakeover:    "claim.*claim",
}

// checkCitations checks that every symptom and violation cites events, among them one of each client that it names.
func checkCitations(t *testing.T, v verdict.Verdict, h history.Events) {
	t.Helper()
	symptoms := v.Symptoms
	for _, p := range v.Properties {
		if p.Verdict == verdict.Violation && len(v.Symptoms) == 0 {
			symptoms = append(symptoms, verdict.Symptom{Detail: p.Detail, Events: p.Events})
		}
	}
	for _, s := range symptoms {
		cited := ""
		for _, i := range s.Events {
			cited += fmt.Sprintf("c%d %v %v; ", h[i].Client, h[i].Op, h[i].Phase)
			if h[i].Holder != nil {
				cited += fmt.Sprintf("c%d holds it; ", *h[i].Holder)
			}
		}
		clients := regexp.MustCompile(`\bc\d+ `).FindAllString(s.Detail, -1)
		for _, want := range append(clients, cmp.Or(mustCite[s.Kind], ".")) {
			if !regexp.MustCompile(want).MatchString(cited) {
				t.Errorf("%s\ncites %q, want %q", s.Detail, cited, want)
			}
		}
	}
}

func TestCorpusIsListedAndSmall(t *testing.T) {
	listed := map[string]bool{}
	for _, e := range readEntries(t) {
		listed[e.file] = true
	}
	var size int64
	err := filepath.WalkDir("testdata", func(file string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if filepath.Ext(file) != ".tsv" && !listed[file] {
			t.Errorf("%s is in no table, so nothing checks it", file)
		}
		info, err := d.Info()
		if err == nil {
			size += info.Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if size > maxBytes {
		t.Errorf("the corpus has %d bytes, want at most %d", size, maxBytes)
	}
}

// gradeOf returns the grade of a whole history. A warning or a limitation leaves the verdict ok.
func gradeOf(v verdict.Verdict) string {
	if v.Verdict == verdict.OK && len(v.Symptoms) > 0 {
		return symptomGrade(v.Symptoms[0])
	}
	return v.Verdict.String()
}

func symptomGrade(s verdict.Symptom) string {
	if s.Undecided {
		return "unknown"
	}
	return s.Grade.String()
}

// failedRules returns the symptoms of a probe or the failed properties of a random run, as in entry.rules.
func failedRules(v verdict.Verdict) string {
	var rules []string
	for _, s := range v.Symptoms {
		rules = append(rules, symptomGrade(s)+":"+string(s.Kind))
	}
	if len(rules) == 0 {
		for _, p := range v.Properties {
			failed := p.Verdict == verdict.Violation || p.Verdict == verdict.Unknown
			if failed && !p.Informational {
				rules = append(rules, p.Verdict.String()+":"+p.Name)
			}
		}
	}
	slices.Sort(rules)
	return strings.Join(rules, " ")
}

// readEntries returns the rows of all tables. The histories of testdata/NAME.tsv are in testdata/NAME.
func readEntries(t *testing.T) []entry {
	t.Helper()
	tables, err := filepath.Glob("testdata/*.tsv")
	if err != nil || len(tables) == 0 {
		t.Fatalf("found no tables: %v", err)
	}
	var entries []entry
	for _, table := range tables {
		text, err := os.ReadFile(table)
		if err != nil {
			t.Fatal(err)
		}
		r := csv.NewReader(strings.NewReader(string(text)))
		r.Comma = '\t'
		rows, err := r.ReadAll()
		if err != nil {
			t.Fatalf("%s: %v", table, err)
		}
		if len(rows) < 2 || len(rows[0]) < 3 {
			t.Fatalf("%s needs a header and a row, each with a history, a grade and rules", table)
		}
		for _, row := range rows[1:] {
			file := filepath.Join(strings.TrimSuffix(table, ".tsv"), row[0]+".jsonl.gz")
			entries = append(entries, entry{file: file, grade: row[1], rules: row[2]})
		}
	}
	return entries
}

// A recording is the content of a history's file.
type recording struct {
	params history.Params
	events history.Events
}

// recordings has a recording for each file that a test has read. Decoding a history takes longer than checking it.
var recordings sync.Map

// readHistory returns the history in a file. The caller must not change what its fields point to.
func readHistory(t *testing.T, file string) (history.Params, history.Events) {
	t.Helper()
	cached, ok := recordings.Load(file)
	if !ok {
		cached = decode(t, file)
		recordings.Store(file, cached)
	}
	r := cached.(recording)
	return r.params, slices.Clone(r.events)
}

func decode(t *testing.T, file string) recording {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	text, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	params, events, err := history.Read(text)
	if err != nil {
		t.Fatal(err)
	}
	return recording{params, events}
}
