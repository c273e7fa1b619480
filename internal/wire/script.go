package wire

import (
	"crypto/sha1" //nolint:gosec // Redis names scripts by SHA-1
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// maxScripts bounds the memory for clients that put their arguments into the text of a script.
const maxScripts = 1 << 10

// scripts is shared by all logs, because a server keeps a script for all its clients, and for longer than
// a run. Only the first to need it sends its text.
var scripts scriptCache

// A luaScript is what is known about a script of Redis. It is the zero value if the text was not seen.
type luaScript struct {
	summary string
	// unconditional reports that it has no way to turn a caller down.
	unconditional bool
	// deletes is the number of the key that it deletes, from 1, if that is its only write.
	deletes int
	// store is set if the script is one of the reference lock's.
	store storeScript
}

// scriptCache has the scripts of Redis, by their hashes.
type scriptCache struct {
	mu sync.Mutex
	// When recent is full it replaces old, so a script that is in use is never forgotten.
	recent, old map[string]luaScript
}

// learn returns the hash and the description of a script, and remembers them.
func (s *scriptCache) learn(script string) (hash string, known luaScript) {
	sum := sha1.Sum([]byte(script)) //nolint:gosec // see the import
	hash = hex.EncodeToString(sum[:])
	known = s.recall(hash)
	if known.summary == "" {
		known = luaScript{summarize(script), !scriptCondition.MatchString(script), deletedKey(script), storeScriptOf(script)}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.keep(hash, known)
	}
	return hash, known
}

// recall returns what is known about a script.
func (s *scriptCache) recall(hash string) luaScript {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.old[hash]; known.summary != "" {
		s.keep(hash, known)
	}
	return s.recent[hash]
}

func (s *scriptCache) keep(hash string, known luaScript) {
	if s.recent == nil || len(s.recent) == maxScripts {
		s.old, s.recent = s.recent, map[string]luaScript{}
	}
	s.recent[hash] = known
}

// scriptCall matches a command in the Lua API of Redis or Valkey.
var scriptCall = regexp.MustCompile(`(?:redis|server)\.p?call\s*\(\s*["'](\w+)`)

var (
	// scriptCondition matches a branch of Lua, or a command with a condition of its own.
	scriptCondition = regexp.MustCompile(`(?i)\b(if|and|or|\w*nx|xx)\b`)
	// scriptDeletion matches a deletion, and the number of its key unless that is in a variable.
	scriptDeletion = regexp.MustCompile(`(?i)call\s*\(\s*["'](?:del|unlink)["']\s*,\s*(?:KEYS\[(\d+)\])?`)
	// besideDeletion matches a deletion, and the commands that change no key.
	besideDeletion = regexp.MustCompile(`(?i)^(del|unlink|[hm]?get|hmget|h?exists|p?ttl|type|time|s?publish)$`)
)

// deletedKey returns the value of luaScript.deletes. A variable is taken for the first key.
func deletedKey(script string) int {
	deletion := scriptDeletion.FindStringSubmatch(script)
	writes := func(call []string) bool { return !besideDeletion.MatchString(call[1]) }
	if deletion == nil || slices.ContainsFunc(scriptCall.FindAllStringSubmatch(script, -1), writes) {
		return 0
	}
	n, _ := strconv.Atoi(deletion[1]) // it is 0 for a variable
	return max(1, n)
}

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
