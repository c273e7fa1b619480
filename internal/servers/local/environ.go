package local

import (
	"os"
	"regexp"
	"slices"
)

// neededVariable matches a NAME=VALUE that an installed program may need in order to start.
var neededVariable = regexp.MustCompile(`(?i)^(PATH|LD_LIBRARY_PATH|DYLD_\w+_PATH|JAVA_HOME|CONDA_PREFIX|` +
	`LANG|LC_\w+|TZ|TZDIR|TMPDIR|TMP|TEMP|USER|LOGNAME|SYSTEMROOT|PATHEXT)=`)

// environ returns the environment of a server, or of its command-line client, with the given NAME=VALUE added. Most of
// these programs take settings from variables and from files in HOME. The user's would give them keys, make them
// join a cluster, or send their requests elsewhere.
func environ(more ...string) []string {
	return append(slices.DeleteFunc(os.Environ(), func(v string) bool { return !neededVariable.MatchString(v) }), more...)
}
