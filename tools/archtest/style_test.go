package archtest

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const maxFunctionLines = 70

// checkLength keeps functions short enough to be read as a whole.
func checkLength(s *source) []string {
	if s.isTest() {
		return nil
	}
	var found []string
	for _, d := range s.tree.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok {
			continue
		}
		if n := s.fset.Position(f.End()).Line - s.fset.Position(f.Pos()).Line + 1; n > maxFunctionLines {
			found = append(found, s.at(f, "%s has %d lines, more than %d", f.Name.Name, n, maxFunctionLines))
		}
	}
	return found
}

func TestFunctionLength(t *testing.T) {
	for _, s := range goFiles(load(t)) {
		report(t, checkLength(s))
	}
}

func TestFunctionLengthFindsLongFunction(t *testing.T) {
	body := strings.Repeat("\tg()\n", maxFunctionLines-2)
	fine := bad(t, "lock/x.go", "package lock\n\nfunc f() {\n"+body+"}\n")
	if found := checkLength(fine); len(found) != 0 {
		t.Error(found)
	}
	wantFinding(t, checkLength(bad(t, "lock/x.go", "package lock\n\nfunc f() {\n\tg()\n"+body+"}\n")), "f has 71 lines")
}

// checkConditions rejects an assignment that hides in the header of an if or switch statement. It
// may declare variables, or assign a call's error or ok.
func checkConditions(s *source) []string {
	var found []string
	ast.Inspect(s.tree, func(n ast.Node) bool {
		var init ast.Stmt
		switch n := n.(type) {
		case *ast.IfStmt:
			init = n.Init
		case *ast.SwitchStmt:
			init = n.Init
		}
		if a, ok := init.(*ast.AssignStmt); init == nil || ok && (a.Tok == token.DEFINE || assignsStatus(a)) {
			return true
		}
		found = append(found, s.at(n, "put the statement before the condition on a line of its own"))
		return true
	})
	return found
}

var statusName = regexp.MustCompile(`^(ok|found|.*[eE]rr)$`)

func assignsStatus(a *ast.AssignStmt) bool {
	return len(a.Rhs) == 1 && statusName.MatchString(types.ExprString(a.Lhs[len(a.Lhs)-1]))
}

func TestConditions(t *testing.T) {
	for _, s := range goFiles(load(t)) {
		if !s.isTest() {
			report(t, checkConditions(s))
		}
	}
	wantFinding(t, checkConditions(bad(t, "lock/x.go", "package lock\n\nfunc f() {\n\tif n++; n > 1 {\n\t}\n}\n")), "line of its own")
}

// wellKnown methods need no comment.
var wellKnown = map[string]bool{
	"Error": true, "String": true, "Is": true, "As": true, "Unwrap": true, "Len": true, "Less": true, "Swap": true,
	"Push": true, "Pop": true, "MarshalJSON": true, "UnmarshalJSON": true, "MarshalText": true, "UnmarshalText": true,
}

// checkDocumented requires a comment on everything exported.
func checkDocumented(s *source) []string {
	if s.isTest() || s.tree.Name.Name == "main" {
		return nil
	}
	var found []string
	missing := func(n ast.Node, name string) {
		found = append(found, s.at(n, "%s has no comment", name))
	}
	for _, d := range s.tree.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			if !d.Name.IsExported() || d.Doc != nil || d.Recv != nil && (wellKnown[d.Name.Name] || !ast.IsExported(receiver(d))) {
				continue
			}
			missing(d, d.Name.Name)
		case *ast.GenDecl:
			for _, spec := range d.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					if spec.Name.IsExported() && spec.Doc == nil && d.Doc == nil {
						missing(spec, spec.Name.Name)
					}
				case *ast.ValueSpec:
					for _, name := range spec.Names {
						if name.IsExported() && spec.Doc == nil && spec.Comment == nil && d.Doc == nil && d.Tok != token.IMPORT {
							missing(name, name.Name)
						}
					}
				}
			}
		}
	}
	return found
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

func TestDocComments(t *testing.T) {
	for _, s := range goFiles(load(t)) {
		report(t, checkDocumented(s))
	}
}

func TestDocCommentsFindsViolations(t *testing.T) {
	for text, want := range map[string]string{
		"func F() {}":     "F has no comment",
		"type T struct{}": "T has no comment",
		"var V int":       "V has no comment",
		"const C = 1":     "C has no comment",
		"// T is.\ntype T[A any] int\nfunc (*T[A]) M() {}": "M has no comment",
	} {
		wantFinding(t, checkDocumented(bad(t, "lock/x.go", "package lock\n\n"+text)), want)
	}
	fine := "func f() {}\ntype t int\nfunc (t) M() {}\n// C are.\nconst (\n\tC = 1\n\tD = 2\n)\nvar (\n\tE int // is\n)\n// T is.\ntype T int\nfunc (T) String() string { return \"\" }"
	if found := checkDocumented(bad(t, "lock/x.go", "package lock\n\n"+fine)); len(found) != 0 {
		t.Error(found)
	}
}

// introduced matches the start of a comment that quotes a name, or that says what kind of thing the
// name is before it gives the name. One of the two groups is the name.
var introduced = regexp.MustCompile(`^(?:(?:The(?: \w+){1,2} )?"(\w+)"|The (?:constant|field|function|method|type|variable) (\w+))`)

// checkCommentForm rejects a comment that introduces the name that the next line declares, instead
// of beginning with it. It covers fields and local variables too.
func checkCommentForm(s *source) []string {
	declared := declaredNames(s)
	var found []string
	for _, comment := range s.tree.Comments {
		m := introduced.FindStringSubmatch(comment.Text())
		if m == nil {
			continue
		}
		if name := m[1] + m[2]; slices.Contains(declared[s.fset.Position(comment.End()).Line+1], name) {
			found = append(found, s.at(comment, "begin the comment with %s, and change that name if it reads badly", name))
		}
	}
	return found
}

// declaredNames returns the names that s declares, by line.
func declaredNames(s *source) map[int][]string {
	names := map[int][]string{}
	add := func(e ast.Expr) {
		line := s.fset.Position(e.Pos()).Line
		names[line] = append(names[line], strings.TrimPrefix(types.ExprString(e), "*"))
	}
	ast.Inspect(s.tree, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			add(n.Name)
		case *ast.TypeSpec:
			add(n.Name)
		case *ast.ValueSpec:
			for _, name := range n.Names {
				add(name)
			}
		case *ast.Field:
			if len(n.Names) == 0 {
				add(n.Type)
			}
			for _, name := range n.Names {
				add(name)
			}
		case *ast.AssignStmt:
			if n.Tok == token.DEFINE {
				for _, name := range n.Lhs {
					add(name)
				}
			}
		}
		return true
	})
	return names
}

func TestCommentForm(t *testing.T) {
	for _, s := range goFiles(load(t), true) {
		report(t, checkCommentForm(s))
	}
}

func TestCommentFormFindsViolations(t *testing.T) {
	for _, text := range []string{
		"// The method \"x\" plays.\nfunc (t) x() {}",
		"// The function x plays.\nfunc x() {}",
		"// \"x\" plays.\nfunc x() {}",
		"// The type \"x\" is.\ntype x int",
		"const (\n\t// The constant \"x\" is.\n\tx = 1\n)",
		"type t struct {\n\t// The mutex \"x\" guards.\n\tx int\n}",
		"type t struct {\n\t// The embedded \"x\" is.\n\t*x\n}",
		"func f() {\n\t// The variable \"x\" is\n\t// one.\n\tx := 1\n}",
	} {
		wantFinding(t, checkCommentForm(bad(t, "lock/x.go", "package lock\n\n"+text)), "begin the comment with x")
	}
	fine := "// x plays.\nfunc x() {}\n// A t is.\ntype t int\n// The build tag \"bug\" selects.\nfunc f() {}"
	if found := checkCommentForm(bad(t, "lock/x.go", "package lock\n\n"+fine)); len(found) != 0 {
		t.Error(found)
	}
}

// leftover matches notes to oneself and local paths. It is written in pieces so that
// it does not match itself.
var leftover = regexp.MustCompile(`\b(TO` + `DO|FIX` + `ME|XX` + `X)\b|/(wo` + `rk|ro` + `ot)/|/ho` + `me/[a-z]`)

// leftovers lists exceptions: a file, with the reason.
var leftovers = map[string]string{}

// checkLeftovers finds notes that belong in an issue, and paths of one machine.
func checkLeftovers(s *source) []string {
	var found []string
	for i, line := range strings.Split(s.text, "\n") {
		if m := leftover.FindString(line); m != "" && leftovers[s.path] == "" {
			found = append(found, fmt.Sprintf("%s:%d: %q is left over", s.path, i+1, m))
		}
	}
	return found
}

func TestLeftovers(t *testing.T) {
	for _, s := range load(t) {
		report(t, checkLeftovers(s))
	}
}

func TestLeftoversFindsViolations(t *testing.T) {
	for _, text := range []string{"// TO" + "DO: later", "see /wo" + "rk/main/x", "/ro" + "ot/go", "// FIX" + "ME"} {
		wantFinding(t, checkLeftovers(bad(t, "x.md", "fine\n"+text+"\n")), "x.md:2:", "is left over")
	}
	if found := checkLeftovers(bad(t, "x.md", "the root/ of a work/ folder; todo lists")); len(found) != 0 {
		t.Error(found)
	}
}
