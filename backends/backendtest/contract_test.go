package backendtest_test

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"strings"
	"testing"
)

func TestQuotationsAreExact(t *testing.T) {
	source, err := os.ReadFile("../../lock/store.go")
	if err != nil {
		t.Fatal(err)
	}
	contract := strings.Join(strings.Fields(strings.ReplaceAll(string(source), "//", "")), " ")
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "contract.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	quotations, err := new(types.Config).Check("backendtest", files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range quotations.Scope().Names() {
		if text := constant.StringVal(quotations.Scope().Lookup(name).(*types.Const).Val()); !strings.Contains(contract, text) {
			t.Errorf("%s: lock/store.go does not say %q", name, text)
		}
	}
}

// wantQuote checks that a case has failed, and has quoted the sentence that contains words.
func wantQuote(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil {
		t.Fatal("the case passed")
	}
	if _, sentence, _ := strings.Cut(err.Error(), "The contract"); !strings.Contains(sentence, words) {
		t.Fatalf("want a quotation with %q, got: %v", words, err)
	}
	t.Log(err)
}
