package report

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/harness/search"
	lin "github.com/lockproof/lockproof/linearizability"
	"github.com/lockproof/lockproof/subjects"
	"github.com/lockproof/lockproof/subjects/models"
	"github.com/lockproof/lockproof/subjects/reference"
)

func matrixSweep(subject subjects.Subject, faults string, properties ...lin.Property) search.MatrixSweep {
	s := search.MatrixSweep{
		Subject: subject, Faults: faults, Base: scenario.Scenario{Subject: subject.Name}.WithDefaults(), Seeds: 9, Properties: properties,
		Coverage: lin.Coverage{Takeovers: 70},
	}
	for _, p := range properties {
		if p.Verdict == lin.Violation {
			small := s.Base
			small.Clients = 2
			s.Broken = append(s.Broken, search.MatrixFailure{Broken: search.Broken{Property: p, First: 7, Seeds: 3}, Scenario: s.Base, Shrunk: &small})
		}
	}
	return s
}

// matrix returns a matrix with every kind of cell.
func matrix() *Matrix {
	safe := func(v lin.Status) lin.Property {
		return lin.Property{Name: lin.MutualExclusion, Class: lin.Safety, Verdict: v, Evidence: lin.Evidence{Checked: 900}}
	}
	unfenced := lin.Property{Name: lin.ProtectedEffectUnfenced, Class: lin.Safety, Verdict: lin.Violation, Informational: true}
	vacuous, beyond := matrixSweep(reference.Subject(), "clock", safe(lin.OK)), matrixSweep(reference.Subject(), "lost-write", safe(lin.Violation))
	vacuous.Vacuous, beyond.BeyondPromises = "nothing happened", true
	alsoBeyond := matrixSweep(models.NATSLock(), "lost-write", safe(lin.Unknown))
	alsoBeyond.BeyondPromises = true
	return NewMatrix(1, "results", []search.MatrixSweep{
		matrixSweep(reference.Subject(), "none", safe(lin.OK), unfenced), vacuous, beyond,
		matrixSweep(models.NATSLock(), "none", safe(lin.Violation)), matrixSweep(models.NATSLock(), "clock", safe(lin.NotApplicable)), alsoBeyond,
	})
}

func TestMatrixSeparatesMutualExclusion(t *testing.T) {
	overlap := lin.Property{Name: lin.MutualExclusion, Class: lin.Safety, Verdict: lin.Violation, Informational: true}
	tokens := lin.Property{Name: lin.TokenOrder, Class: lin.Safety, Verdict: lin.OK}
	text := NewMatrix(1, "results", []search.MatrixSweep{matrixSweep(models.EtcdMutex(), "none", overlap, tokens)}).Markdown()
	exclusion, rest, _ := strings.Cut(text, "## Other safety promises")
	if ok := "| etcd-mutex | ok"; strings.Contains(exclusion, ok) || !strings.Contains(rest, ok) {
		t.Error(text)
	}
}

func TestMatrixCountsRecoveryOnBrokenStore(t *testing.T) {
	overlap := lin.Property{Name: lin.MutualExclusion, Class: lin.Safety, Verdict: lin.Violation}
	for recovery, want := range map[lin.Status]lin.Status{lin.OK: lin.NotApplicable, lin.Violation: lin.Violation} {
		s := matrixSweep(reference.Subject(), "lost-write", overlap, lin.Property{Name: lin.Recovery, Class: lin.Safety, Verdict: recovery})
		s.BeyondPromises = true
		m := NewMatrix(1, "results", []search.MatrixSweep{s})
		got, by := m.Verdict(reference.Name, ""), m.BrokenBy(reference.Name, lin.Safety)
		if got != want || (len(by) > 0) != (want == lin.Violation) {
			t.Errorf("recovery %v: verdict %v, want %v; broken by %v", recovery, got, want, by)
		}
		if _, table, _ := strings.Cut(m.Markdown(), "## Recovery"); !strings.Contains(table, recovery.String()) {
			t.Errorf("recovery %v:\n%s", recovery, m.Markdown())
		}
	}
}

func TestHeadlineBlamesLockForRecovery(t *testing.T) {
	properties := []lin.Property{{Name: lin.MutualExclusion, Verdict: lin.Violation}, {Name: lin.Recovery, Verdict: lin.Violation, Detail: "late"}}
	if got := decidedBy(lin.Violation, properties); got != "recovery: late" {
		t.Errorf("decided by %q", got)
	}
	const excuse = "not by the lock"
	if with, without := storeBrokenWarning(properties), storeBrokenWarning(properties[:1]); strings.Contains(with, excuse) || !strings.Contains(without, excuse) {
		t.Errorf("with recovery: %s\nwithout: %s", with, without)
	}
}

func TestMatrixShowsMaskedCellsAndKnownRaces(t *testing.T) {
	overlap := lin.Property{Name: lin.MutualExclusion, Class: lin.Safety, Verdict: lin.Violation}
	masked, known := matrixSweep(models.NATSLock(), "clock", overlap), matrixSweep(models.NATSLock(), "network", overlap)
	masked.Broken[0].Masked = true
	known.Properties[0].Verdict, known.Broken[0] = lin.OK, search.MatrixFailure{Broken: search.Broken{Property: overlap}, Race: "rare"}
	m := NewMatrix(1, "results", []search.MatrixSweep{masked, known})
	if text := m.Markdown(); !strings.Contains(text, "| natslock | masked | **violation** (known race) |") || !strings.Contains(text, "README warns") {
		t.Error(text)
	}
	if diff := cmp.Diff([]string{"network"}, m.BrokenBy("natslock", lin.Safety)); diff != "" {
		t.Error(diff)
	}
}

func TestMatrixMarkdown(t *testing.T) {
	m := matrix()
	text := m.Markdown()
	for _, want := range []string{
		"| lock | none | clock |\n| --- | --- | --- |\n| reference | ok (900; 70) | unknown |\n" +
			"| natslock | [**violation**](safety-matrix/natslock-none-mutual-exclusion.json) (3) | not checked |\n",
		"| lock | lost-write |\n| --- | --- |\n| reference | [**violation**](safety-matrix/reference-lost-write-mutual-exclusion.json) (3) |\n| natslock | unknown |\n",
		"| none | mutual-exclusion | 3 | [2 clients, no faults](safety-matrix/natslock-none-mutual-exclusion.json) | " +
			"`locksim replay results/safety-matrix/natslock-none-mutual-exclusion.json` |\n",
		"Not promised, or nothing to check: reference, natslock.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("not in the document: %s", want)
		}
	}
	if strings.Contains(text, lin.ProtectedEffectUnfenced) {
		t.Error("an informational property is listed")
	}
	if v := m.Verdict(reference.Name, lin.Safety); v != lin.Unknown {
		t.Errorf("the reference is %s", v)
	}
	if diff := cmp.Diff([]string{"none"}, m.BrokenBy("natslock", lin.Safety)); diff != "" {
		t.Error(diff)
	}
}

func TestMatrixResultsMatchJSON(t *testing.T) {
	data, err := os.ReadFile("../results/safety-matrix.json")
	if err != nil {
		t.Fatal(err)
	}
	var m Matrix
	if err := json.Unmarshal(data, &m); err != nil {
		t.Fatal(err)
	}
	golden(t, "../../results/safety-matrix.md", []byte(m.Markdown()))
	golden(t, "../../results/safety-matrix.html", matrixPageOf(t, &m))
	if v := m.Verdict(reference.Name, ""); v != lin.OK {
		t.Errorf("the reference is %s", v)
	}
}

func TestMatrixRemovesStaleScenarios(t *testing.T) {
	dir := t.TempDir()
	folder := filepath.Join(dir, MatrixFolder)
	if err := os.Mkdir(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"older.json", "notes.json"} {
		if err := os.WriteFile(filepath.Join(folder, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(folder+".json", []byte(`{"file": "safety-matrix/older.json"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := matrix().WriteScenarios(dir); err != nil {
		t.Fatal(err)
	}
	var names []string
	files, err := os.ReadDir(folder)
	for _, f := range files {
		names = append(names, f.Name())
	}
	if got := strings.Join(names, " "); err != nil || got != "natslock-none-mutual-exclusion.json notes.json reference-lost-write-mutual-exclusion.json" {
		t.Errorf("%s, %v", got, err)
	}
	text, err := os.ReadFile(filepath.Join(folder, names[0]))
	if err != nil {
		t.Fatal(err)
	}
	if s, err := scenario.Decode(text); err != nil || s.Subject != models.NATSLock().Name || s.Clients != 2 {
		t.Errorf("%s with %d clients, %v", s.Subject, s.Clients, err)
	}
}
