package locksim

import (
	"encoding/json"
	"encoding/xml"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/lockproof/lockproof/cmd/internal/cli/clitest"
)

// TestScript runs the scripts in testdata/script. In addition to the commands of
// clitest.ScriptParams and the ones below, they can use $EXAMPLES, the examples directory,
// and $STORED, which has the files that earlier commits have written.
func TestScript(t *testing.T) {
	examples, err := filepath.Abs("../../../examples")
	if err != nil {
		t.Fatal(err)
	}
	p := clitest.ScriptParams()
	p.Cmds["edit"], p.Cmds["wellformed"] = cmdEdit, cmdWellFormed
	setup := p.Setup
	p.Setup = func(env *testscript.Env) error {
		env.Setenv("EXAMPLES", examples)
		env.Setenv("STORED", filepath.Join(examples, "..", "tests", "formats", "testdata"))
		return setup(env)
	}
	testscript.Run(t, p)
}

// cmdEdit copies a file, replacing the first match of a regular expression:
//
//	edit SRC DST REGEXP REPLACEMENT
func cmdEdit(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 4 {
		ts.Fatalf("usage: edit SRC DST REGEXP REPLACEMENT")
	}
	re, err := regexp.Compile(args[2])
	ts.Check(err)
	text := ts.ReadFile(args[0])
	match := re.FindStringSubmatchIndex(text)
	if match == nil {
		ts.Fatalf("no match for %#q in %s", args[2], args[0])
	}
	edited := re.ExpandString([]byte(text[:match[0]]), args[3], text, match)
	ts.Check(os.WriteFile(ts.MkAbs(args[1]), append(edited, text[match[1]:]...), 0o644))
}

// cmdWellFormed checks that a file, or stdout, holds a JSON value or an XML document:
//
//	wellformed json|xml FILE
func cmdWellFormed(ts *testscript.TestScript, neg bool, args []string) {
	decoders := map[string]func([]byte, any) error{"json": json.Unmarshal, "xml": xml.Unmarshal}
	if neg || len(args) != 2 || decoders[args[0]] == nil {
		ts.Fatalf("usage: wellformed json|xml FILE")
	}
	ts.Check(decoders[args[0]]([]byte(ts.ReadFile(args[1])), &struct{}{}))
}
