package main

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestUnlessDoneRepeatsAfterChangeOrFailure(t *testing.T) {
	stamp := filepath.Join(t.TempDir(), "stamp")
	for i, c := range []struct {
		input string
		err   error
		runs  bool
	}{{"a", nil, true}, {"a", nil, false}, {"b", os.ErrInvalid, true}, {"a", nil, true}} {
		ran := false
		err := unlessDone(stamp, c.input, func() error { ran = true; return c.err })
		if ran != c.runs || !errors.Is(err, c.err) {
			t.Errorf("step %d: ran = %v, error %v", i, ran, err)
		}
	}
}
