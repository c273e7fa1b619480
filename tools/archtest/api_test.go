package archtest

import (
	"go/ast"
	"strings"
	"testing"
)

// checkPublicAPI reports types of internal packages in the exported declarations of a
// public package. An importer could not name them.
func checkPublicAPI(s *source) []string {
	if s.tree.Name.Name == "main" || strings.Contains("/"+s.dir()+"/", "/internal/") {
		return nil
	}
	var found []string
	imports := s.imports()
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Name.IsExported() && (n.Recv == nil || ast.IsExported(receiver(n))) {
				ast.Inspect(n.Type, visit)
			}
			return false
		case *ast.ValueSpec:
			if n.Type != nil && n.Names[0].IsExported() {
				ast.Inspect(n.Type, visit)
			}
			return false
		case *ast.TypeSpec:
			return n.Name.IsExported()
		case *ast.StructType:
			for _, f := range n.Fields.List {
				if len(f.Names) == 0 || f.Names[0].IsExported() {
					ast.Inspect(f.Type, visit)
				}
			}
			return false
		}
		if name := used(imports, n); strings.Contains(name, "/internal/") {
			found = append(found, s.at(n, "the exported API uses %s", name))
		}
		return true
	}
	ast.Inspect(s.tree, visit)
	return found
}

func TestPublicAPI(t *testing.T) {
	for _, s := range goFiles(load(t)) {
		report(t, checkPublicAPI(s))
	}
}

func TestPublicAPIFindsViolations(t *testing.T) {
	const header = `package sim; import "` + module + `/internal/child"; `
	for _, text := range []string{
		`func F(t *child.Tail) {}`,
		`func (P) M() []child.Tail { return nil }`,
		`type P struct{ Output child.Tail }`,
		`type P struct{ child.Tail }`,
		`var V child.Tail`,
	} {
		wantFinding(t, checkPublicAPI(bad(t, "sim/x.go", header+text)), "internal/child.Tail")
	}
	good := `type P struct{ output child.Tail }; func f(child.Tail) {}; func F() { var _ child.Tail }`
	report(t, checkPublicAPI(bad(t, "sim/x.go", header+good)))
}
