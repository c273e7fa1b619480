package report

// This file takes the paths of this machine out of a text that will be sent to someone else.

import (
	"html"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

// pathStart matches a slash that can begin an absolute path, with what precedes it: a character that is in no
// name, an escaped line break, an option such as -I, or the scheme of a URL without a host.
var pathStart = regexp.MustCompile(`(?:^|:///?|[^\pL\pN_.~/})\]*-]|\\[nt]|\s-[A-Za-z])/`)

// pathEnds has the characters that are taken to end a path, unless a folder with such a name exists.
const pathEnds = " \t\n\"'`\\:;,&|<>()[]{}"

// withoutLocalPaths returns text with each path of this machine reduced to its last name, so that
// /home/me/x/adapter.py becomes ./adapter.py. A program in a folder called bin is left to be found in PATH.
func withoutLocalPaths(text string) string {
	var b strings.Builder
	done := 0
	for _, match := range pathStart.FindAllStringIndex(text, -1) {
		from := match[1] - 1
		if from < done {
			continue
		}
		if p := pathAt(text[from:]); isLocal(p) {
			b.WriteString(text[done:from] + lastName(p))
			done = from + len(p)
		}
	}
	return b.String() + text[done:]
}

// pathAt returns the path with which text begins. Only the file system can tell whether a space is a part of it.
func pathAt(text string) string {
	const maxPath = 1024
	known := 0
	if home, err := os.UserHomeDir(); err == nil && strings.HasPrefix(text, home) {
		known = len(home)
	}
	for i := known + 1; i < min(len(text), maxPath); i++ {
		if text[i] != '/' {
			continue
		}
		if !exists(text[:i]) {
			break
		}
		known = i
	}
	if n := strings.IndexAny(text[known:], pathEnds); n >= 0 {
		text = text[:known+n]
	}
	return strings.TrimRight(text, ".")
}

// isLocal reports whether an absolute path names a file of this machine, and not a key such as /locks/orders
// or a resource such as /apis/apps/v1. Temporary files are gone by the time of the report, so they are known
// by their folders.
func isLocal(p string) bool {
	names := strings.Split(path.Clean(p), "/")[1:]
	isHost, isDevice := strings.HasPrefix(p, "//"), names[0] == "dev" && len(names) == 2 // every machine has /dev/null
	if isHost || isDevice {
		return false
	}
	home, _ := os.UserHomeDir() // there may be none
	within := func(dir string) bool { return len(dir) > 1 && strings.HasPrefix(p+"/", path.Clean(dir)+"/") }
	return slices.ContainsFunc([]string{home, os.TempDir(), "/home", "/Users", "/tmp"}, within) ||
		len(names) > 1 && exists("/"+names[0]+"/"+names[1])
}

// lastName returns what stands for a local path.
func lastName(p string) string {
	home, _ := os.UserHomeDir() // there may be none
	switch dir, name := path.Split(path.Clean(p)); {
	case dir+name == path.Clean(home), dir == "/home/", dir == "/Users/": // the name is that of a user
		return "~"
	case path.Base(dir) == "bin":
		return name
	default:
		return "./" + name
	}
}

// pageWithoutLocalPaths applies withoutLocalPaths to all texts and attributes of a page. Package html/template
// escapes the three characters that end those, and no markup looks like a local path.
func pageWithoutLocalPaths(page string) string {
	var b strings.Builder
	for page != "" {
		n := strings.IndexAny(page, `<>"`)
		if n < 0 {
			n = len(page) - 1
		}
		part := page[:n]
		if strings.Contains(part, "/") {
			text := html.UnescapeString(part)
			if short := withoutLocalPaths(text); short != text {
				part = html.EscapeString(short)
			}
		}
		b.WriteString(part + page[n:n+1])
		page = page[n+1:]
	}
	return b.String()
}
