package archtest

import (
	"flag"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"
)

// apiFile lists the public API, so that every change to it shows in a review.
const apiFile = "api.txt"

var updateAPI = flag.Bool("update", false, "rewrite "+apiFile)

// listAPI returns a sorted line for each exported name, field and method of the public packages, in
// about the form of the files in Go's own api directory. It ignores build constraints, so the list is
// the union over all systems, and is the same on every host.
func listAPI(files []*source) (lines []string) {
	files = slices.DeleteFunc(slices.Clone(files), func(s *source) bool {
		return !isPublic(s) || s.inDirs("examples", "tests", "tools")
	})
	for dir, files := range byPackage(files) {
		l := &apiLister{dir: dir, types: map[string][]*ast.TypeSpec{}, methods: map[string][]*ast.FuncDecl{}}
		for _, s := range files {
			l.addFile(s.tree)
		}
		for name, specs := range l.types {
			if ast.IsExported(name) {
				l.addType(name, specs)
			}
		}
		lines = append(lines, l.lines...)
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// An apiLister lists the API of one package.
type apiLister struct {
	dir string
	// types has the declarations of each type, of which there may be one for each system.
	types map[string][]*ast.TypeSpec
	// methods has the exported methods of each type.
	methods map[string][]*ast.FuncDecl
	lines   []string
}

func (l *apiLister) add(format string, args ...any) {
	l.lines = append(l.lines, "pkg "+l.dir+", "+fmt.Sprintf(format, args...))
}

// addFile lists the functions, variables and constants of a file, and collects its types and methods.
func (l *apiLister) addFile(file *ast.File) {
	for _, d := range file.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			if d.Name.IsExported() && d.Recv == nil {
				l.add("func %s%s", d.Name, signature(d.Type))
			} else if d.Name.IsExported() {
				l.methods[receiver(d)] = append(l.methods[receiver(d)], d)
			}
		case *ast.GenDecl:
			var given *ast.ValueSpec // a constant without a value repeats the last one that has a value
			for position, spec := range d.Specs {
				switch spec := spec.(type) {
				case *ast.TypeSpec:
					l.types[spec.Name.Name] = append(l.types[spec.Name.Name], spec)
				case *ast.ValueSpec:
					if d.Tok == token.VAR || len(spec.Values) > 0 {
						given = spec
					}
					for i, name := range spec.Names {
						if name.IsExported() {
							l.add("%s %s%s", d.Tok, name, typeAndValue(d.Tok, given, i, position))
						}
					}
				}
			}
		}
	}
}

// typeAndValue describes name number i of spec. position is the value of iota. The value of a variable
// is shown only if it decides the type, and then without the arguments of a call.
func typeAndValue(kind token.Token, spec *ast.ValueSpec, i, position int) (text string) {
	if spec.Type != nil {
		text = " " + types.ExprString(spec.Type)
	}
	if kind == token.VAR && spec.Type != nil {
		return text
	}
	value := spec.Values[min(i, len(spec.Values)-1)]
	if call, ok := value.(*ast.CallExpr); ok && kind == token.VAR {
		return " = " + types.ExprString(call.Fun) + "(...)"
	}
	if literal, ok := value.(*ast.BasicLit); ok {
		return text + " = " + strings.ReplaceAll(literal.Value, "\n", `\n`)
	}
	return text + " = " + strings.ReplaceAll(types.ExprString(value), "iota", fmt.Sprint(position))
}

// addType lists an exported type with its members.
func (l *apiLister) addType(name string, specs []*ast.TypeSpec) {
	for _, spec := range specs {
		definition := types.ExprString(spec.Type)
		switch spec.Type.(type) {
		case *ast.StructType:
			definition = "struct"
		case *ast.InterfaceType:
			definition = "interface"
		}
		if f, ok := spec.Type.(*ast.FuncType); ok {
			definition = "func" + signature(f)
		}
		if spec.Assign.IsValid() {
			definition = "= " + definition
		}
		l.add("type %s%s %s", name, typeParameters(spec.TypeParams), definition)
	}
	l.addMembers(name, name, map[string]bool{})
}

// addMembers lists the fields and methods of the type inner as those of the type outer. The two differ
// if outer embeds an unexported type, whose exported members are promoted.
func (l *apiLister) addMembers(outer, inner string, seen map[string]bool) {
	if seen[inner] {
		return
	}
	seen[inner] = true
	for _, m := range l.methods[inner] {
		on := strings.Replace(types.ExprString(m.Recv.List[0].Type), inner, outer, 1)
		l.add("method (%s) %s%s", on, m.Name, signature(m.Type))
	}
	for _, spec := range l.types[inner] {
		var kind string
		var members []*ast.Field
		switch t := spec.Type.(type) {
		case *ast.StructType:
			kind, members = "struct", t.Fields.List
		case *ast.InterfaceType:
			kind, members = "interface", t.Methods.List
		}
		for _, f := range members {
			text := types.ExprString(f.Type)
			if len(f.Names) == 0 {
				if embedded := strings.TrimPrefix(text, "*"); l.types[embedded] != nil && !ast.IsExported(embedded) {
					l.addMembers(outer, embedded, seen)
				} else {
					l.add("type %s %s, embedded %s", outer, kind, text)
				}
			}
			text = " " + text
			if t, ok := f.Type.(*ast.FuncType); ok && kind == "interface" {
				text = signature(t)
			} else if ok {
				text = " func" + signature(t)
			}
			for _, name := range f.Names {
				if name.IsExported() {
					l.add("type %s %s, %s%s", outer, kind, name, text)
				}
			}
		}
	}
}

// signature formats the type of a function without the names of its parameters and results, because
// those can change without breaking a caller.
func signature(f *ast.FuncType) string {
	text := typeParameters(f.TypeParams) + "(" + strings.Join(fieldTypes(f.Params), ", ") + ")"
	switch results := fieldTypes(f.Results); len(results) {
	case 0:
		return text
	case 1:
		return text + " " + results[0]
	default:
		return text + " (" + strings.Join(results, ", ") + ")"
	}
}

// fieldTypes returns the type of each parameter or result. list may be nil.
func fieldTypes(list *ast.FieldList) (all []string) {
	if list == nil {
		return nil
	}
	for _, f := range list.List {
		all = append(all, slices.Repeat([]string{types.ExprString(f.Type)}, max(1, len(f.Names)))...)
	}
	return all
}

// typeParameters formats a list such as "[K comparable, V any]". It returns "" if list is nil.
func typeParameters(list *ast.FieldList) string {
	if list == nil {
		return ""
	}
	var all []string
	for _, f := range list.List {
		for _, name := range f.Names {
			all = append(all, name.Name+" "+types.ExprString(f.Type))
		}
	}
	return "[" + strings.Join(all, ", ") + "]"
}

// apiChanges returns the lines that only old has, marked with "-", and then the lines that only now
// has, marked with "+".
func apiChanges(old, now []string) (changes []string) {
	for _, line := range old {
		if !slices.Contains(now, line) {
			changes = append(changes, "-"+line)
		}
	}
	for _, line := range now {
		if !slices.Contains(old, line) {
			changes = append(changes, "+"+line)
		}
	}
	return changes
}

func TestAPIList(t *testing.T) {
	now := listAPI(goFiles(load(t)))
	if *updateAPI {
		if err := os.WriteFile(apiFile, []byte(strings.Join(now, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(apiFile)
	if err != nil {
		t.Fatal(err)
	}
	old := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })
	if changes := apiChanges(old, now); len(changes) > 0 {
		t.Errorf("the public API differs from %s:\n%s\nIf that is intended, run: go test ./tools/archtest -run TestAPIList -update",
			apiFile, strings.Join(changes, "\n"))
	}
}

func TestAPIListFindsChanges(t *testing.T) {
	const original = `package sim
		type Kind int
		const (A Kind = iota; B)
		var Err = errors.New("text")
		type T struct { Field int; hidden int; inner }
		type inner struct{ Promoted bool }
		type I interface{ Do(x int) error }
		func (t *T) M(a, b int) {}
		func F() { body() }`
	list := func(file, text string) []string { return listAPI([]*source{bad(t, file, text)}) }
	old := list("sim/x.go", original)
	for _, c := range []struct{ from, to, want string }{
		{"func F()", "func G()", "-func F(); +func G()"},
		{"a, b int", "a int", "-method (*T) M(int, int); +method (*T) M(int)"},
		{"Field int", "Field int64", "-type T struct, Field int; +type T struct, Field int64"},
		{"Promoted bool", "", "-type T struct, Promoted bool"},
		{"(x int) error", "(x int)", "-type I interface, Do(int) error; +type I interface, Do(int)"},
		{"; B", "; _; B", "-const B Kind = 1; +const B Kind = 2"},
		{"Kind int", "Kind = int", "-type Kind int; +type Kind = int"},
		{"var Err", "var err", "-var Err = errors.New(...)"},
		// None of these changes the API.
		{"a, b int", "c int, d int", ""},
		{"hidden int", "other bool", ""},
		{"body()", "", ""},
		{"text", "other", ""},
	} {
		changes := apiChanges(old, list("sim/x.go", strings.Replace(original, c.from, c.to, 1)))
		if got := strings.ReplaceAll(strings.Join(changes, "; "), "pkg sim, ", ""); got != c.want {
			t.Errorf("%q to %q: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
	if got := list("sim/x_plan9.go", "//go:build plan9\n\n"+original); !slices.Equal(got, old) {
		t.Errorf("a file for another system gives %q", got)
	}
	for _, file := range []string{"internal/x/x.go", "sim/internal/x/x.go", "tools/x/x.go", "tests/x.go", "examples/x/x.go"} {
		if got := list(file, original); len(got) > 0 {
			t.Errorf("%s is listed: %q", file, got)
		}
	}
}
