package archtest

import (
	"go/ast"
	"go/token"
	"testing"
)

// checkVerdictEdits finds the places at which s changes a part of a run's verdict, or takes the address of one in
// order to do so. It goes by names: the field Verdict of a result, and the field Symptoms of a verdict.
func checkVerdictEdits(s *source) (found []string) {
	const advice = "only package linearizability writes a verdict; put the fact into the history, and check that again"
	ast.Inspect(s.tree, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for _, left := range n.Lhs {
				if insideVerdict(left) {
					found = append(found, s.at(left, advice))
				}
			}
		case *ast.UnaryExpr:
			if n.Op == token.AND && lastName(n.X) == "Verdict" {
				found = append(found, s.at(n, advice))
			}
		}
		return true
	})
	return found
}

// insideVerdict reports whether e is a part of a verdict, as in r.Verdict.Vacuous or v.Symptoms[0].Grade.
func insideVerdict(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.SelectorExpr:
		return lastName(e.X) == "Verdict" || insideVerdict(e.X)
	case *ast.IndexExpr:
		return lastName(e.X) == "Symptoms" || insideVerdict(e.X)
	}
	return false
}

func TestOnlyTheCheckerWritesAVerdict(t *testing.T) {
	for _, s := range goFiles(load(t)) {
		if !s.inDirs("linearizability") {
			report(t, checkVerdictEdits(s))
		}
	}
}

func TestOnlyTheCheckerWritesAVerdictFindsViolations(t *testing.T) {
	edits := func(text string) []string {
		return checkVerdictEdits(bad(t, "internal/explore/x.go", "package explore; func f() { "+text+" }"))
	}
	for _, text := range []string{"r.Verdict.Symptoms = nil", `r.Verdict.Properties[0].Detail += "x"`, "v.Symptoms[i].Grade = 0", "v := &r.Verdict"} {
		wantFinding(t, edits(text), "only package linearizability")
	}
	report(t, edits("r.Verdict = linearizability.Check(ctx, p, h); s := r.Verdict.Symptoms[0]"))
}
