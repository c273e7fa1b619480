package backendtest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/lockproof/lockproof/lock"
)

var scanCases = []Case{
	{
		Name:      "scan-refused",
		Guarantee: scanRefuses,
		needs:     needsScanner,
		run:       scanRefused,
	},
	{
		Name:      "scan-returns-records",
		Guarantee: scanReadsDirectory,
		needs:     needsScan,
		run:       scanReturnsRecords,
	},
	{
		Name:      "scan-omits-other-directories",
		Guarantee: scanReadsDirectory,
		needs:     needsScan,
		run:       scanOmitsOtherDirectories,
	},
	{
		Name:      "scan-odd-names",
		Guarantee: scanReadsDirectory,
		needs:     needsScan,
		run:       scanOddNames,
	},
	{
		Name:      "scan-many-keys",
		Guarantee: scanReadsDirectory,
		needs:     needsScan,
		run:       scanManyKeys,
	},
	{
		Name:      "scan-revisions-work",
		Guarantee: scanIsCurrent,
		needs:     needsScan,
		run:       scanRevisionsWork,
	},
	{
		Name:      "scan-during-writes",
		Guarantee: scanIsCurrent,
		needs:     needsScan,
		run:       scanDuringWrites,
	},
	{
		Name:      "scan-canceled-context",
		Guarantee: causeProvesNothing,
		needs:     needsScan,
		run:       scanCanceledContext,
	},
}

func needsScanner(s lock.Store) string {
	if _, ok := s.(lock.Scanner); !ok {
		return "the store does not implement lock.Scanner"
	}
	return ""
}

func needsScan(s lock.Store) string {
	if err := lock.CanScan(s); err != nil {
		return "the store cannot scan: " + err.Error()
	}
	return ""
}

// dir returns the whole name of a directory of the case. Unlike key, it registers nothing.
func (e *env) dir(name string) string { return e.Prefix + "/" + e.id + "/" + name }

// tryScan scans through handle i, or the first handle if handle i is not a Scanner.
func (e *env) tryScan(i int, dir string) (map[string]lock.Record, error) {
	scanner, ok := e.handle(i).(lock.Scanner)
	if !ok {
		scanner = e.store.(lock.Scanner)
	}
	return scanner.Scan(e.ctx, dir)
}

// scan returns the records in dir.
func (e *env) scan(i int, dir string) map[string]lock.Record {
	records, err := e.tryScan(i, dir)
	e.must(err, fmt.Sprintf("scan of %q", dir))
	return records
}

// checkScan checks that both handles find exactly the given versions in dir.
func (e *env) checkScan(dir string, want ...version) {
	for i := range 2 {
		got := e.scan(i, dir)
		e := e.at("handle %d: scan of %q", i, dir)
		for _, v := range want {
			record, ok := got[v.key]
			if !ok {
				e.fatalf("%q is missing (got %d keys, want %d)", v.key, len(got), len(want))
			}
			e.at("key %q", v.key).checkRecord(record, v)
			delete(got, v.key)
		}
		if len(got) > 0 {
			e.fatalf("%d keys too many, such as %q", len(got), slices.Min(slices.Collect(maps.Keys(got))))
		}
	}
}

// createIfSupported creates each key with itself as its value, and omits those that the store refuses.
func (e *env) createIfSupported(keys ...string) (created []version) {
	for _, key := range keys {
		revision, err := e.store.CompareAndSwap(e.ctx, e.track(key), "", []byte(key))
		if !errors.Is(err, lock.ErrRefused) {
			e.at("key %q", key).must(err, "create")
			created = append(created, version{key, revision, key})
		}
	}
	return created
}

func scanRefused(e *env) {
	dirs := []string{"", e.id, e.dir("in"), e.dir("in/k")}
	if lock.CanScan(e.store) != nil {
		dirs = append(dirs, e.dir("in/"))
	}
	for _, dir := range dirs {
		_, err := e.tryScan(0, dir)
		e.want(lock.ErrRefused, err, fmt.Sprintf("scan of %q", dir))
	}
}

func scanReturnsRecords(e *env) {
	dir := e.dir("in/")
	e.at("before the first write").checkScan(dir)
	empty := e.create(e.key("in/empty"), "")
	binary := e.create(e.key("in/binary"), "\x00\xff \n")
	e.checkScan(dir, empty, binary)

	overwrite(e.scan(0, dir)[binary.key].Value)
	e.at("after a caller modified a value").checkScan(dir, empty, binary)

	binary = e.update(binary, "two")
	e.at("after an update").checkScan(dir, empty, binary)
	e.delete(empty)
	e.at("after a delete").checkScan(dir, binary)
	e.delete(binary)
	e.at("after the last delete").checkScan(dir)
	again := e.create(binary.key, "three")
	e.at("after a key was recreated").checkScan(dir, again)
}

func scanOmitsOtherDirectories(e *env) {
	// The characters before and after the slash test the bounds of a range.
	outside := []string{"in", "in.", "in0", "in./k", "in0/k", "inner/k", "i/k", "IN/k", "in//k", "in/sub/", "in/sub/deep/k", "other/in/k"}
	for _, name := range outside {
		e.createIfSupported(e.dir(name))
	}
	e.at("with only subdirectories").checkScan(e.dir("in/"))

	// A key may have the name of a subdirectory, and may sort on either side of one.
	var want []version
	for _, name := range []string{"a", "sub", "sub0", "z"} {
		want = append(want, e.create(e.key("in/"+name), name))
	}
	below := e.create(e.key("in/z/k"), "below")
	e.checkScan(e.dir("in/"), want...)
	e.checkScan(e.dir("in/z/"), below)
}

// scanOddNames uses each tricky name for a key and for a directory. A store that takes
// one of them for a pattern finds the keys of the others too.
func scanOddNames(e *env) {
	names := append(trickyNames(), "", "a*", "a?", "a%", "a_", ".*", "[a]", "a|b", "(", "^a", "{a}", "}", "{", "\\E", "\U0010FFFF", "\xff")
	want := make(map[string][]version)
	for _, name := range names {
		for _, v := range e.createIfSupported(e.dir("keys/"+name), e.dir("dirs/"+name+"/k")) {
			dir := v.key[:strings.LastIndexByte(v.key, '/')+1]
			want[dir] = append(want[dir], v)
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(want)) {
		e.checkScan(dir, want[dir]...)
	}
}

// smallStore is what the annotations of a Kubernetes object can hold in all, in bytes. A store
// that refuses a value of this size may have no room for many large ones.
const smallStore = 256 << 10

func scanManyKeys(e *env) {
	// By default the values add up to more than 1 MB, which is a page in DynamoDB.
	padding := strings.Repeat("v", 5000)
	if _, err := e.store.CompareAndSwap(e.ctx, e.key("large"), "", []byte(strings.Repeat("v", smallStore))); errors.Is(err, lock.ErrRefused) {
		padding = ""
	}
	want := make([]version, 10*e.Rounds) // enough to exceed a small page size, but few enough to stay fast
	e.clients(func(client int, e *env) {
		for i := client; i < len(want); i += e.Parallel {
			want[i] = e.write(client, version{key: e.key(fmt.Sprintf("many/%d", i))}, strconv.Itoa(i)+padding)
		}
	})
	e.checkScan(e.dir("many/"), want...)
}

func scanRevisionsWork(e *env) {
	v := e.create(e.key("in/k"), "one")
	v.revision = e.scan(1, e.dir("in/"))[v.key].Revision
	v = e.update(v, "two")
	v.revision = e.scan(1, e.dir("in/"))[v.key].Revision
	e.delete(v)
	e.checkMissing(v.key)
}

// scanDuringWrites has each client count in a key of its own, create and delete a second
// key, and scan. A client's counter must be at least what was acknowledged before the
// scan, and no second key that was deleted by then may appear.
func scanDuringWrites(e *env) {
	counters := make([]version, e.Parallel)
	for i := range counters {
		counters[i] = e.create(e.key(fmt.Sprintf("in/%d", i)), "0")
	}
	finished := make([]atomic.Int64, e.Parallel) // the rounds whose writes were all acknowledged
	e.clients(func(client int, e *env) {
		counter := counters[client]
		for round, e := range e.rounds(e.Rounds) {
			brief := e.write(client, version{key: e.track(fmt.Sprintf("%s-%d", counter.key, round+1))}, "brief")
			counter = e.write(client, counter, strconv.Itoa(round+1))
			e.delete(brief)
			finished[client].Add(1)

			before := make([]int, e.Parallel)
			for i := range before {
				before[i] = int(finished[i].Load())
			}
			got := e.scan(client, e.dir("in/"))
			for i, rounds := range before {
				e.checkCounter(got, counters[i].key, rounds)
			}
			e.at("its own key").checkRecord(got[counter.key], counter)
		}
	})
}

// checkCounter checks a scan that began after the owner of key had finished that many
// rounds of scanDuringWrites.
func (e *env) checkCounter(got map[string]lock.Record, key string, rounds int) {
	record, ok := got[key]
	if !ok {
		e.fatalf("scan is missing %q, which existed throughout", key)
	}
	if n, err := strconv.Atoi(string(record.Value)); err != nil || n < rounds {
		e.fatalf("scan returned %s for %q after %d was acknowledged", show(record.Value), key, rounds)
	}
	for round := range rounds {
		deleted := fmt.Sprintf("%s-%d", key, round+1)
		if _, ok := got[deleted]; ok {
			e.fatalf("scan returned %q, which had been deleted", deleted)
		}
	}
}

func scanCanceledContext(e *env) {
	e.create(e.key("in/k"), "one")
	for _, cause := range append(storeErrorCauses(), errCanceled) {
		canceled, cancel := e.cancelable()
		cancel(cause)
		err := e.mustReturn(canceled.ctx, func() error {
			_, err := canceled.tryScan(0, e.dir("in/"))
			return err
		})
		if err == nil || errors.Is(err, lock.ErrConflict) || errors.Is(err, lock.ErrNotFound) || errors.Is(err, lock.ErrRefused) {
			e.fatalf("a Scan that was canceled with the cause %q returned a misleading result: %v", cause, err)
		}
	}
}
