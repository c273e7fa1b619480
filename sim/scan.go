package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/lock"
)

// directory holds the keys that a Scan may find: those that exist, and those that were deleted so
// recently that a read of the past can still see them. A queue uses each key once, so most keys
// that were ever in it are neither.
type directory struct {
	entries []*entry // in the order in which they were listed
}

// keyedRecord is one result of a Scan.
type keyedRecord struct {
	key string
	lock.Record
}

// list adds e to its directory, unless it is there already or has none.
func (s *server) list(e *entry) {
	if e.listed {
		return
	}
	name := e.key[:strings.LastIndexByte(e.key, '/')+1]
	if name == "" {
		return
	}
	if s.dirs[name] == nil {
		s.dirs[name] = &directory{}
	}
	s.dirs[name].entries = append(s.dirs[name].entries, e)
	e.listed = true
}

// scan reads each key of the directory that c names.
func (s *server) scan(c *call) []keyedRecord {
	dir := s.dirs[c.key]
	if dir == nil {
		return nil
	}
	dir.entries = slices.DeleteFunc(dir.entries, func(e *entry) bool {
		e.listed = e.exists || e.changedAt >= s.w.now-s.retention
		return !e.listed
	})
	var found []keyedRecord
	for _, e := range dir.entries {
		if record, err := s.readInScan(c, e); err == nil {
			found = append(found, keyedRecord{e.key, record})
		}
	}
	return found
}

// readInScan reads one key for the Scan c. It is as stale as a Get. Otherwise, with
// StoreConfig.ScanSpread, it shows the key as it was at some moment since the request was sent.
func (s *server) readInScan(c *call, e *entry) (lock.Record, error) {
	w := s.w
	spread := min(w.config.Store.ScanSpread, w.now-c.departedAt)
	if len(s.stale) > 0 || e.changedAt <= w.now-spread {
		return s.read(e)
	}
	v := e.versionAt(w.now - time.Duration(w.choose(w.scanning, uint64(spread)+1)))
	return v.read()
}
