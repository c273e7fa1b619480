package jepsen_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/history/jepsen"
	lin "github.com/lockproof/lockproof/linearizability"
)

// check checks a history as that of a lock without leases, like Jepsen's mutex models.
func check(t *testing.T, text string) lin.Verdict {
	t.Helper()
	p, h, err := jepsen.Read(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return lin.Check(t.Context(), p, h)
}

func TestCheckTestdata(t *testing.T) {
	for name, want := range map[string][]string{
		"ok.edn":           nil,
		"vector.edn":       nil,
		"two-holders.edn":  {lin.MutualExclusion, lin.LockLinearizability},
		"lost-release.edn": nil,
		"tokens-fall.edn":  {lin.TokenOrder, lin.LockLinearizability},
	} {
		text, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			t.Fatal(err)
		}
		v := check(t, string(text))
		if v.Malformed != "" {
			t.Errorf("%s: %s", name, v.Malformed)
		}
		for _, p := range v.Properties {
			if p.Informational {
				continue
			}
			if (p.Verdict == lin.Violation) != slices.Contains(want, p.Name) {
				t.Errorf("%s: %s is %v: %s", name, p.Name, p.Verdict, p.Detail)
			}
		}
	}
}

func TestReadConvertsOperations(t *testing.T) {
	_, h, err := jepsen.Read(strings.NewReader(`
; a comment, and a discarded value
#_{:type :invoke} #jepsen.history.Op{:process 7, :type :invoke, :f :lock, :value ["a" nil], :time 5, :tags #{:x (1 2)}}
{:process :nemesis, :type :info, :f :start-partition, :value [:majority {"n1" #{"n2"}}], :time 6}
{:process 7, :type :ok, :f :lock, :value ["a" 33], :time 7, :error nil, :ratio 1.5e3, :c \a, :o #object[T 0x1f "t"]}
{:process 7, :type :invoke, :f :unlock, :value ["b" nil], :time 8}
{:process 7, :type :fail, :f :unlock, :value ["b" nil], :time 9, :error "not \"ours\"\n"}
{:process 7, :type :invoke, :f :unlock, :value ["a" nil], :time 10}
{:process 7, :type :info, :f :unlock, :value ["a" nil], :time 11, :error "timeout"}
{:process 12, :type :invoke, :f :lock, :value ["a" nil], :time 12}`))
	if err != nil {
		t.Fatal(err)
	}
	want := history.Events{
		{At: 5, Lock: "a", Op: history.OpAcquire, Phase: history.Invoke, Detail: "line 3"},
		{At: 7, Lock: "a", Op: history.OpAcquire, Phase: history.OK, Grant: 1, Token: 33, Detail: "line 5"},
		{At: 10, Process: 1, Detail: "line 8", Lock: "a", Op: history.OpRelease, Phase: history.Invoke, Grant: 1},
		{At: 11, Process: 1, Lock: "a", Op: history.OpRelease, Phase: history.Info, Grant: 1, Detail: "line 9, timeout"},
		{At: 12, Lock: "a", Op: history.OpAcquire, Phase: history.Invoke, Client: 1, Process: 3, Detail: "line 10"},
	}
	if len(h) != len(want) {
		t.Fatalf("got %d events, want %d: %+v", len(h), len(want), h)
	}
	for i := range want {
		if h[i] != want[i] {
			t.Errorf("event %d is %+v, want %+v", i, h[i], want[i])
		}
	}
	if err := lin.Validate(h); err != nil {
		t.Error(err)
	}
}

func TestReadWithoutTimesUsesFileOrder(t *testing.T) {
	v := check(t, `[{:process 0 :type :invoke :f :acquire} {:process 0 :type :ok :f :acquire}
		{:process 1 :type :invoke :f :acquire} {:process 1 :type :ok :f :acquire}]`)
	if p, _ := v.Property(lin.MutualExclusion); p.Verdict != lin.Violation {
		t.Errorf("%v: %s", p.Verdict, p.Detail)
	}
}

func TestReadErrors(t *testing.T) {
	const acquired = "{:process 0 :type :invoke :f :acquire :time 1}\n{:process 0 :type :ok :f :acquire :time 2}\n"
	for text, want := range map[string]string{
		"":                                      "no mutex operations",
		"nil":                                   "line 1: expected an operation, found <nil>",
		acquired + "{:process 0 :type ":         "line 3: unexpected end of file before",
		acquired + "{:process 0]":               `expected "}", found "]"`,
		acquired + "]":                          `line 3: unexpected "]"`,
		"{:process 0 :type :invoke :f :read}":   "unknown :f read",
		"{:process 0 :type :began :f :acquire}": "unknown :type began",
		"{:type :invoke :f :acquire}":           "without a :process",
		"{:process 0 :type :ok :f :acquire}":    "completes an operation that it did not invoke",
		acquired + "{:process 0 :type :invoke :f :acquire}":                              "must have a :time or none",
		"{:process 0 :type :invoke :f :acquire}\n{:process 0 :type :invoke :f :acquire}": "line 2: process 0 already has an open",
		"{:process 0 :type :invoke :f :acquire}\n{:process 0 :type :ok :f :release}":     "line 2: process 0 invoked acquire but completes release",
		"{:process 0 :type :invoke :f :release}\n{:process 0 :type :ok :f :release}":     "line 2: process 0 released a lock that it was never",
		`{:process 0 :type "invoke`:   "end of file in a string",
		"{:process 0 :type}":          "a key and no value",
		"{:process 0x :type :invoke}": "is not a number",
		strings.Repeat("[", 200):      "levels deep",
		"#":                           "end of file after #",
		"#tag":                        "end of file in a value",
	} {
		_, _, err := jepsen.Read(strings.NewReader(text))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want one with %q", text, err, want)
		}
	}
}

func TestReadDropsNoViolation(t *testing.T) {
	grant := func(process, token string) string {
		return "{:process " + process + " :type :invoke :f :acquire :value " + token + "}\n" +
			"{:process " + process + " :type :ok :f :acquire :value " + token + "}\n"
	}
	for _, c := range []struct{ text, want string }{
		{grant("0", "nil") + grant(":w1", "nil"), "line 3: an operation without a :process number"},
		{grant("0", "nil") + grant(`"n2"`, "nil"), "line 3: an operation without a :process number"},
		{grant("0", "5") + grant("1", "0"), "line 4: process 1 got the fencing token 0 after a positive one"},
		{grant("0", "2147483647") + grant("1", "-2147483648"), "token -2147483648 after a positive one"},
		{grant("0", "5.0") + grant("1", "4.0"), "line 2: process 0 got the fencing token 5, which is not a 64-bit integer"},
		{grant("0", "18446744073709551615") + grant("1", "4"), "not a 64-bit integer"},
		{`{"process":0,"type":"invoke","f":"lock"} {"process":0,"type":"ok","f":"lock","value":1e30}`, "not a 64-bit integer"},
		{"{:process 0 :type :invoke :f :lock}\n{:process 0 :type :ok :f :lock :value [:a 1]}", "line 2: process 0 names the key a only"},
		{"{:process 0 :type :invoke :f :lock :time 1.5e9}", "line 1: the :time 1.5e+09 is not an integer"},
		{grant("0", "0") + grant("1", "1"), ""},
		{grant("0", "[:a 5]") + grant("1", "[:b 0]"), ""},
		{grant("0", "nil") + "{:process :nemesis :type :info :f :lock}", ""},
	} {
		_, _, err := jepsen.Read(strings.NewReader(c.text))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: error %v, want %q", c.text, err, c.want)
		}
	}
}

// formats writes operations such as "0 invoke acquire 17" (process, type, f, optional time)
// in every form of a history, one on each line.
func formats(ops string) map[string]string {
	var edn, json []string
	for op := range strings.SplitSeq(ops, ",") {
		f := strings.Fields(op)
		e := fmt.Sprintf("{:process %s :type :%s :f :%s :value nil", f[0], f[1], f[2])
		j := fmt.Sprintf(`{"process":%s,"type":%q,"f":%q,"value":null`, f[0], f[1], f[2])
		if len(f) > 3 {
			e, j = e+" :time "+f[3], j+`,"time":`+f[3]
		}
		edn, json = append(edn, e+"}"), append(json, j+"}")
	}
	return map[string]string{
		"EDN lines": strings.Join(edn, "\n"), "EDN vector": "[" + strings.Join(edn, "\n") + "]", "EDN list": "(" + strings.Join(edn, "\n") + ")",
		"JSON lines": strings.Join(json, "\n"), "JSON array": "[" + strings.Join(json, ",\n") + "]\n",
	}
}

func TestVerdictInEveryFormat(t *testing.T) {
	const failed, next = "0 invoke acquire, 0 ok acquire, 2 invoke acquire, 2 fail acquire, 0 invoke release, 0 fail release, ", "1 invoke acquire, 1 ok acquire"
	for ops, want := range map[string]lin.Status{
		failed + next: lin.Violation,
		failed + "0 invoke acquire, 0 ok acquire":                                          lin.Violation,
		failed + "0 invoke release, 0 fail release, " + next:                               lin.Violation,
		failed + next + ", 0 invoke release, 0 ok release":                                 lin.Violation,
		failed + "1 invoke acquire, 1 fail acquire":                                        lin.OK,
		failed + "0 invoke release, 0 ok release, " + next:                                 lin.OK,
		failed + "0 invoke release, 0 info release, " + next:                               lin.OK,
		failed + "0 invoke release, " + next:                                               lin.OK,
		"1 invoke acquire, 1 info acquire, " + next + ", 0 invoke acquire, 0 fail acquire": lin.OK,
		"0 invoke acquire, 0 ok acquire, 0 invoke release, " + next + ", 0 fail release":   lin.Violation,

		// File order takes precedence over timestamps.
		"0 invoke acquire 2, 1 invoke acquire 1, 0 ok acquire 10, 0 invoke release 30, 1 ok acquire 20": lin.OK,
		"0 invoke acquire 2, 1 invoke acquire 1, 0 ok acquire 10, 1 ok acquire 30, 0 invoke release 20": lin.Violation,
		"0 invoke acquire 5, 1 invoke acquire 5, 0 ok acquire 5, 1 ok acquire 5, 0 invoke release 5":    lin.Violation,
	} {
		for format, text := range formats(ops) {
			if v := check(t, text); v.Verdict != want || !jepsen.Detect([]byte(text)) {
				t.Errorf("%s as %s: %v %s, want %v; detected: %v", ops, format, v.Verdict, v.Malformed, want, jepsen.Detect([]byte(text)))
			}
		}
	}
}

func TestFailedReleaseHoldsUntilLeaseExpires(t *testing.T) {
	text := formats("0 invoke acquire 0, 0 ok acquire 1, 0 invoke release 2, 0 fail release 3, 1 invoke acquire 4, 1 ok acquire 100")["EDN lines"]
	p, h, err := jepsen.Read(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	for ttl, want := range map[string]lin.Status{"100ns": lin.OK, "101ns": lin.Violation} {
		if err := p.Set("ttl", ttl); err != nil {
			t.Fatal(err)
		}
		if v := lin.Check(t.Context(), p, h); v.Verdict != want {
			t.Errorf("ttl %s: %v, want %v", ttl, v.Verdict, want)
		}
	}
}

func TestErrorNamesLineOfOperation(t *testing.T) {
	texts := formats("0 invoke acquire, 1 ok acquire, 0 ok acquire")
	const first = `{"process":"nemesis","type":"info","f":"start"}`
	texts["JSON syntax"] = "[" + first + ",\n{\"process\" 1},\n" + first + "]"
	texts["JSON truncated"] = "[" + first + ",\n" + first
	texts["JSON stray bracket"] = first + "\n]" + first
	texts["JSON quoted process"] = first + "\n" + `{"process":"1","type":"invoke","f":"acquire"}`
	texts["vector as type"] = "\n{:process 0 :type [] :f :acquire}\n"
	texts["empty key"] = "\n{:process 0 :type :invoke :f :acquire\n:value [\"\" nil]}"
	for name, text := range texts {
		if _, _, err := jepsen.Read(strings.NewReader(text)); err == nil || !strings.HasPrefix(err.Error(), "line 2: ") {
			t.Errorf("%s: error %v, want one in line 2", name, err)
		}
	}
}

func TestJSONKeysAndTokens(t *testing.T) {
	_, h, err := jepsen.Read(strings.NewReader(`[{"process":0,"type":":invoke","f":":lock","value":[7,null]},
		{"process":0,"type":":ok","f":":lock","value":[7,9007199254740993]}]`))
	if err != nil || len(h) != 2 || h[1].Lock != "7" || h[1].Token != 9007199254740993 {
		t.Errorf("got %+v, error %v", h, err)
	}
}

func FuzzRead(f *testing.F) {
	files, err := filepath.Glob("testdata/*.edn")
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
	f.Add(formats("0 invoke acquire 1, 0 ok acquire 2")["JSON array"])
	f.Fuzz(func(t *testing.T, text string) {
		p, h, err := jepsen.Read(strings.NewReader(text))
		if err == nil && len(h) == 0 {
			t.Error("Read returned no events and no error")
		}
		if v := lin.Check(t.Context(), p, h); err == nil && v.Malformed != "" {
			t.Errorf("Read returned a malformed history: %s", v.Malformed)
		}
	})
}
