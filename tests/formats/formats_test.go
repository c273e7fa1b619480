// Package formats tests that what earlier commits have stored still opens, with the same meaning. See README.md.
package formats

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
)

// stored returns the contents of a file in testdata.
func stored(t *testing.T, path ...string) []byte {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", filepath.Join(path...)))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// parse returns the JSON values in b, with their numbers as they are written.
func parse(t *testing.T, b []byte) (values []any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(b))
	d.UseNumber()
	for d.More() {
		var v any
		if err := d.Decode(&v); err != nil {
			t.Fatal(err)
		}
		values = append(values, v)
	}
	return values
}

// wantKept fails the test unless everything in the JSON values of old is in those of rewritten, in the same place.
// Fields may have been added. It skips the fields with the given names, at any depth.
func wantKept(t *testing.T, old, rewritten []byte, skip ...string) {
	t.Helper()
	for _, problem := range lost("", parse(t, old), parse(t, rewritten), skip) {
		t.Error(problem)
	}
}

// lost describes the parts of old that are missing or different in now. A field that is false or null may be left out.
func lost(path string, old, now any, skip []string) (problems []string) {
	switch old := old.(type) {
	case map[string]any:
		fields, _ := now.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(old)) {
			if !slices.Contains(skip, key) {
				problems = append(problems, lost(path+"."+key, old[key], fields[key], skip)...)
			}
		}
	case []any:
		items, _ := now.([]any)
		if len(items) != len(old) {
			return []string{fmt.Sprintf("%s had %d items, and has %d", path, len(old), len(items))}
		}
		for i := range old {
			problems = append(problems, lost(fmt.Sprintf("%s[%d]", path, i), old[i], items[i], skip)...)
		}
	default:
		if old != now && (old != false || now != nil) {
			return []string{fmt.Sprintf("%s was %v, and is %v", path, old, now)}
		}
	}
	return problems
}

// wantEqual fails the test unless got equals want.
func wantEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}
