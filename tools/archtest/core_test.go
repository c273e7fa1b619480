package archtest

import (
	"go/ast"
	"path"
	"slices"
	"strings"
	"testing"
)

// coreBasics are the files of package lock that its core, core*.go, may use.
var coreBasics = []string{"store.go", "runtime.go", "config.go", "errors.go"}

// checkCore reports the names of a layer that the core of package lock uses. The core must be
// readable by itself.
func checkCore(files []*source) (found []string) {
	isCore := func(s *source) bool { return strings.HasPrefix(path.Base(s.path), "core") }
	layers := map[string]string{} // the file of each name
	for _, s := range files {
		if !isCore(s) && !slices.Contains(coreBasics, path.Base(s.path)) {
			for _, name := range topLevelNames(s.tree) {
				layers[name] = s.path
			}
		}
	}
	for _, s := range slices.DeleteFunc(slices.Clone(files), func(s *source) bool { return !isCore(s) }) {
		var visit func(ast.Node) bool
		visit = func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr: // a field or method may have any name
				ast.Inspect(n.X, visit)
				return false
			case *ast.Field:
				ast.Inspect(n.Type, visit)
				return false
			case *ast.Ident:
				if file := layers[n.Name]; file != "" {
					found = append(found, s.at(n, "the core uses %s of %s", n.Name, file))
				}
			}
			return true
		}
		ast.Inspect(s.tree, visit)
	}
	return found
}

// topLevelNames returns the functions, types, variables and constants that a file declares.
func topLevelNames(file *ast.File) (names []string) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if n.Recv == nil {
				names = append(names, n.Name.Name)
			}
		case *ast.TypeSpec:
			names = append(names, n.Name.Name)
		case *ast.ValueSpec:
			for _, name := range n.Names {
				names = append(names, name.Name)
			}
		default:
			return true
		}
		return false
	})
	return names
}

func TestLockCoreUsesNoLayer(t *testing.T) {
	report(t, checkCore(slices.DeleteFunc(goFiles(load(t)), func(s *source) bool { return s.dir() != "lock" })))
}

func TestLockCoreUsesNoLayerFindsViolations(t *testing.T) {
	layer := bad(t, "lock/queue.go", "package lock; type ticket int; func inTurn() {}; const places = 1")
	for text, want := range map[string]string{
		"type hold struct{ t ticket }": "ticket",
		"func f() { inTurn() }":        "inTurn",
		"var n = places":               "places",
	} {
		wantFinding(t, checkCore([]*source{layer, bad(t, "lock/core.go", "package lock; "+text)}), "uses "+want+" of lock/queue.go")
	}
}
