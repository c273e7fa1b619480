package random

import "strings"

// innermostFrame returns a phrase such as "in example.com/mylock.(*Lock).Acquire", which names the
// function in which the subject is probably stuck. The parameter is a dump of goroutine stacks.
// innermostFrame picks the first function whose package path has a slash, and so skips the frames
// of packages such as runtime, sync and time. It also skips the standard packages under internal/
// and runtime/.
func innermostFrame(stack string) string {
	for line := range strings.Lines(stack) {
		line = strings.TrimSpace(line)
		// Look for a line such as "example.com/mylock.(*Lock).Acquire(0xc000010000, {0x1, 0x2})". Goroutine
		// headers and file positions do not end in a list of arguments.
		arguments := strings.LastIndex(line, "(")
		if arguments < 0 || !strings.HasSuffix(line, ")") {
			continue
		}
		name := line[:arguments]
		root, _, nested := strings.Cut(name, "/")
		if nested && root != "internal" && root != "runtime" && !strings.Contains(name, " ") {
			return "in " + name
		}
	}
	return "in an unknown function"
}
