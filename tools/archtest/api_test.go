package archtest

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// isPublic reports whether other modules can import the package of s.
func isPublic(s *source) bool {
	return s.tree.Name.Name != "main" && !strings.Contains("/"+s.dir()+"/", "/internal/")
}

// byPackage groups files by their directory.
func byPackage(files []*source) map[string][]*source {
	packages := map[string][]*source{}
	for _, s := range files {
		packages[s.dir()] = append(packages[s.dir()], s)
	}
	return packages
}

// A leakFinder looks for types of internal packages in the exported declarations of one package.
type leakFinder struct {
	// hidden maps each unexported top-level name to a function that inspects the type which the name
	// passes on: that of a variable or constant, the results of a function, or the target of an alias.
	hidden map[string]func()
	found  []string
}

// checkPublicAPI reports types of internal packages in the exported declarations of a public
// package, because an importer could not name them. That includes an alias of such a type, and a
// variable or constant whose type is inferred from an internal package.
func checkPublicAPI(files ...*source) []string {
	l := &leakFinder{hidden: map[string]func(){}}
	var exported []func()
	for _, s := range files {
		if !isPublic(s) {
			continue
		}
		declare := func(name *ast.Ident, inspect func()) {
			if name.IsExported() {
				exported = append(exported, inspect)
			} else {
				l.hidden[name.Name] = inspect
			}
		}
		ast.Inspect(s.tree, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				if n.Name.IsExported() && (n.Recv == nil || ast.IsExported(receiver(n))) {
					declare(n.Name, func() { l.inspect(s, n.Type) })
				} else if n.Recv == nil && n.Type.Results != nil {
					declare(n.Name, func() { l.inspect(s, n.Type.Results) })
				}
			case *ast.TypeSpec:
				if n.Name.IsExported() || n.Assign.IsValid() {
					declare(n.Name, func() { l.inspect(s, n) })
				}
			case *ast.ValueSpec:
				for i, name := range n.Names {
					if n.Type != nil {
						declare(name, func() { l.inspect(s, n.Type) })
					} else if len(n.Values) > 0 {
						declare(name, func() { l.inspect(s, n.Values[min(i, len(n.Values)-1)]) })
					}
				}
			default:
				return true
			}
			return false
		})
	}
	for _, inspect := range exported {
		inspect()
	}
	return l.found
}

// inspect reports the internal names in a type, or in those parts of a value that decide its type.
func (l *leakFinder) inspect(s *source, root ast.Node) {
	ast.Inspect(root, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.StructType:
			for _, f := range n.Fields.List {
				if len(f.Names) == 0 || slices.ContainsFunc(f.Names, (*ast.Ident).IsExported) {
					l.inspect(s, f.Type)
				}
			}
		case *ast.Field:
			l.inspect(s, n.Type)
		case *ast.FuncLit:
			l.inspect(s, n.Type)
		case *ast.CompositeLit:
			l.inspect(s, n.Type)
		case *ast.CallExpr:
			// Only the result of a built-in function has the type of its arguments.
			if f, ok := n.Fun.(*ast.Ident); ok && slices.Contains([]string{"new", "make", "min", "max", "append"}, f.Name) {
				return true
			}
			l.inspect(s, n.Fun)
		case *ast.SelectorExpr:
			name := used(s.imports(), n)
			if name == "" {
				l.inspect(s, n.X)
			} else if strings.Contains(name, "/internal/") {
				l.found = append(l.found, s.at(n, "the exported API uses %s", name))
			}
		case *ast.Ident:
			if inspect := l.hidden[n.Name]; inspect != nil {
				delete(l.hidden, n.Name) // a declaration may refer to itself
				inspect()
			}
		default:
			return true
		}
		return false
	})
}

func TestPublicAPI(t *testing.T) {
	for _, files := range byPackage(goFiles(load(t))) {
		report(t, checkPublicAPI(files...))
	}
}

func TestPublicAPIFindsViolations(t *testing.T) {
	const header = `package sim; import "` + module + `/internal/live/child"; `
	for _, text := range []string{
		`func F(t *child.Tail) {}`,
		`func (P) M() []child.Tail { return nil }`,
		`type P struct{ Output child.Tail }`,
		`type P struct{ child.Tail }`,
		`type P = child.Tail`,
		`type p = child.Tail; func F() p`,
		`var V child.Tail`,
		`var v, V child.Tail`,
		`var V = &child.Tail{}`,
		`var V = new(child.Tail)`,
		`var V = f(); func f() child.Tail`,
		`var V = v; var v child.Tail`,
		`const C = child.Tail(1)`,
	} {
		wantFinding(t, checkPublicAPI(bad(t, "sim/x.go", header+text)), "internal/live/child.Tail")
	}
	good := `type P struct{ output child.Tail }; func f(child.Tail) int; func F() { var _ child.Tail }
		var V = f(child.Tail{}); const C int = child.Size`
	report(t, checkPublicAPI(bad(t, "sim/x.go", header+good)))
}

func receiver(d *ast.FuncDecl) string {
	e := d.Recv.List[0].Type
	for {
		switch t := e.(type) {
		case *ast.StarExpr:
			e = t.X
		case *ast.IndexExpr:
			e = t.X
		case *ast.IndexListExpr:
			e = t.X
		case *ast.Ident:
			return t.Name
		default:
			return ""
		}
	}
}
