package main

import (
	"bufio"
	"encoding/json"
	"os"
	"sync"
)

// A cacheEntry holds the results for one mutant so far.
type cacheEntry struct {
	Reached int          `json:"reached,omitempty"`
	Sweep   *sweepResult `json:"sweep,omitempty"`
	Tests   *string      `json:"tests,omitempty"`
}

func (k *cacheEntry) caught() bool {
	return k.Sweep != nil && k.Sweep.Caught != "" || k.Tests != nil && *k.Tests != ""
}

// A cacheLine is one line of the cache file. A result is valid while its fingerprint
// matches.
type cacheLine struct {
	Key              string `json:"key"`
	SweepFingerprint string `json:"of_sweep"`
	TestsFingerprint string `json:"of_tests"`
	cacheEntry
}

// A cache is an append-only file of results. The last line for a key wins.
type cache struct {
	sweep, tests string

	mu    sync.Mutex
	known map[string]cacheEntry
	// survived holds the mutants that survived their last run, even if the source has
	// changed since.
	survived map[string]bool
	out      *os.File
}

func openCache(path, sweep, tests string) (*cache, error) {
	c := &cache{sweep: sweep, tests: tests, known: map[string]cacheEntry{}, survived: map[string]bool{}}
	out, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	c.out = out
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var l cacheLine
		if json.Unmarshal(lines.Bytes(), &l) != nil {
			continue // truncated by an interrupted run
		}
		c.survived[l.Key] = !l.caught()
		k := c.known[l.Key]
		if l.Sweep != nil && l.SweepFingerprint == sweep {
			k.Sweep, k.Reached = l.Sweep, l.Reached
		}
		if l.TestsFingerprint == tests {
			k.Tests = l.Tests
		}
		c.known[l.Key] = k
	}
	if err := lines.Err(); err != nil {
		return nil, err
	}
	_, err = out.WriteString("\n") // terminates a truncated line
	return c, err
}

func (c *cache) get(key string) *cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.known[key]
	return &k
}

func (c *cache) put(key string, k *cacheEntry) error {
	text, err := json.Marshal(cacheLine{key, c.sweep, c.tests, *k})
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known[key] = *k
	_, err = c.out.Write(append(text, '\n'))
	return err
}

func (c *cache) close() { _ = c.out.Close() } // writes are unbuffered
