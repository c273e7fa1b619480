package backendtest_test

import (
	"context"
	"errors"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/backends/backendtest"
	"github.com/lockproof/lockproof/backends/memory"
	"github.com/lockproof/lockproof/lock"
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

// failingReads cannot be read, as if a connection had kept the reply to an earlier request.
type failingReads struct{ *memory.Store }

func (failingReads) Get(context.Context, string) (lock.Record, error) {
	return lock.Record{}, errors.New("unexpected reply")
}

func TestFailedReadIsNotBlamedOnTheSubjectOfTheCase(t *testing.T) {
	cases := backendtest.Cases()
	c := cases[slices.IndexFunc(cases, func(c backendtest.Case) bool { return c.Name == "cancel-during-write" })]
	wantQuote(t, c.Run(t.Context(), failingReads{memory.New()}, backendtest.Options{}), "Get returns the current version")
}
