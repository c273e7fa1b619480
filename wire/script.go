package wire

import (
	"crypto/sha1" //nolint:gosec // Redis names scripts by SHA-1
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// maxScripts bounds the memory for clients that put their arguments into the text of a script.
const maxScripts = 1 << 10

// scripts is shared by all logs, because a server keeps a script for all its clients, and for longer than
// a run. Only the first to need it sends its text.
var scripts scriptCache

// scriptCache has the summaries of Redis scripts, by their hashes.
type scriptCache struct {
	mu sync.Mutex
	// When recent is full it replaces old, so a script that is in use is never forgotten.
	recent, old map[string]string
}

// learn returns the hash and the summary of a script, and remembers them.
func (s *scriptCache) learn(script string) (hash, summary string) {
	sum := sha1.Sum([]byte(script)) //nolint:gosec // see the import
	hash = hex.EncodeToString(sum[:])
	summary = s.recall(hash)
	if summary == "" {
		summary = summarize(script)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.keep(hash, summary)
	}
	return hash, summary
}

// recall returns the summary of a script, or "" if its text was not seen.
func (s *scriptCache) recall(hash string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if summary := s.old[hash]; summary != "" {
		s.keep(hash, summary)
	}
	return s.recent[hash]
}

func (s *scriptCache) keep(hash, summary string) {
	if s.recent == nil || len(s.recent) == maxScripts {
		s.old, s.recent = s.recent, map[string]string{}
	}
	s.recent[hash] = summary
}

// scriptCall matches a command in the Lua API of Redis or Valkey.
var scriptCall = regexp.MustCompile(`(?:redis|server)\.p?call\s*\(\s*["'](\w+)`)

// summarize returns the commands that a script calls, as in "(get del)", or else its beginning.
func summarize(script string) string {
	var commands []string
	for _, call := range scriptCall.FindAllStringSubmatch(script, maxItems) {
		if name := strings.ToLower(call[1]); !slices.Contains(commands, name) {
			commands = append(commands, name)
		}
	}
	if commands == nil {
		return "(" + tidy(words(script), maxValue) + ")"
	}
	return "(" + cut(strings.Join(commands, " "), maxValue) + ")"
}
