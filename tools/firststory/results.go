//go:build linux

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"time"
)

// never is the time of something that did not happen within the limit.
const never = time.Duration(math.MaxInt64)

// A key says what was measured.
type key struct {
	Label string `json:"locksim"`
	Busy  int    `json:"busy"`
	Case  string `json:"case"`
}

// A result is a line of the file of results.
type result struct {
	key
	measurement
}

func (r result) reachedLimit() bool { return r.Exit >= r.Limit }

// cutShort reports whether the run was interrupted sooner than it would be with the given limit.
func (r result) cutShort(limit time.Duration) bool { return r.reachedLimit() && r.Limit < limit }

// asExpected reports whether locksim exited by itself with the right verdict.
func (r result) asExpected() bool {
	want := 1
	if groupOf(r.Case) == correctGroup {
		want = 0
	}
	return !r.reachedLimit() && r.Status == want
}

// endedAtStory reports whether the run was interrupted because it had printed a story.
func (r result) endedAtStory() bool { return r.AtStory && r.story() != never }

// story returns the time to the first story, or never. A story in the summary of an interrupted run does not count.
func (r result) story() time.Duration {
	if r.Story == 0 || r.Story >= r.Limit {
		return never
	}
	return r.Story
}

// find returns the latest result with the given key.
func find(results []result, k key) (result, bool) {
	for _, r := range slices.Backward(results) {
		if r.key == k {
			return r, true
		}
	}
	return result{}, false
}

// readResults returns the results in a file, which need not exist.
func readResults(file string) ([]result, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var results []result
	for line := range bytes.Lines(text) {
		var r result
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", file, len(results)+1, err)
		}
		results = append(results, r)
	}
	return results, nil
}

func appendResult(file string, r result) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	err = json.NewEncoder(f).Encode(r)
	return errors.Join(err, f.Close())
}
