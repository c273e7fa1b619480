package wire

import (
	"fmt"
	"hash/maphash"
	"sync"
)

// maxAbbreviations bounds the memory for short forms to a few megabytes.
const maxAbbreviations = 1 << 15

// abbreviations is shared by all logs, because [Shorten] must give the form that a log has.
var abbreviations = abbreviationCache{seed: maphash.MakeSeed()}

// An abbreviationCache remembers which value each short form stands for.
type abbreviationCache struct {
	seed maphash.Seed

	mu sync.Mutex
	// recent and old have a hash of the value, which may be a secret. When recent is full it replaces old, so a form that
	// is in use is never forgotten.
	recent, old map[string]uint64
}

// abbreviate returns both ends of a long word, as in "0a1b..9c8d". If another word with the same ends has that
// form already, a digest takes the place of the last characters, so that different values never look the same.
func (c *abbreviationCache) abbreviate(word string) string {
	sum := maphash.String(c.seed, word)
	forms := []string{word[:idEnds] + ".." + word[len(word)-idEnds:]}
	for rest := sum; rest != 0; rest >>= 4 * idEnds {
		forms = append(forms, fmt.Sprintf("%s..%04x", word[:idEnds], uint16(rest)))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	free := ""
	for _, form := range forms {
		owner, taken := c.recent[form]
		if !taken {
			owner, taken = c.old[form]
		}
		if taken && owner == sum {
			return c.keep(form, sum)
		}
		if !taken && free == "" {
			free = form
		}
	}
	if free == "" {
		return word
	}
	return c.keep(free, sum)
}

func (c *abbreviationCache) keep(form string, sum uint64) string {
	if c.recent == nil || len(c.recent) == maxAbbreviations {
		c.old, c.recent = c.recent, map[string]uint64{}
	}
	c.recent[form] = sum
	return form
}
