package lock

import (
	"fmt"
	"net/url"
	"strings"
)

// The keys of a lock, apart from its own, are in these directories.
const (
	queuePrefix   = "lockproof-queue/"
	readersPrefix = "lockproof-readers/"
)

// maxName limits an escaped name, in bytes. The longest key of a lock is a writer's ticket, which
// adds 80 bytes, and so has the 1024 that every Store must accept.
const maxName = 944

// IsAuxiliary reports whether a key of the store is the ticket of a waiter or the lease of a reader,
// and so not the name of a lock.
func IsAuxiliary(key string) bool {
	return strings.HasPrefix(key, queuePrefix) || strings.HasPrefix(key, readersPrefix)
}

// CheckName returns an error that matches ErrRefused if name cannot be that of a lock. A Client
// checks this before it sends a request.
//
// A name must not be empty or auxiliary (see IsAuxiliary), and may have up to 944 bytes once
// url.PathEscape has escaped it. The limit is the same on every store and in every mode, because any
// client of a lock may come to need the keys of its readers or waiters, which contain the escaped name.
func CheckName(name string) error {
	if name == "" || IsAuxiliary(name) {
		return fmt.Errorf("%w: the name is empty, or begins with %q or %q", ErrRefused, queuePrefix, readersPrefix)
	}
	if n := len(url.PathEscape(name)); n > maxName {
		return fmt.Errorf("%w: the name is too long: escaped as in a URL it has %d bytes, more than %d", ErrRefused, n, maxName)
	}
	return nil
}

// dir returns the directory of the lock below queuePrefix or readersPrefix.
func (s *session) dir(prefix string) string { return prefix + url.PathEscape(s.name) + "/" }
