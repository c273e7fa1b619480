package backendtest

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/lockproof/lockproof/lock"
)

var dataCases = []Case{
	{
		Name:      "empty-key-refused",
		Guarantee: emptyKeyIsRefused,
		run:       emptyKey,
	},
	{
		Name:      "keys-independent",
		Guarantee: keysAreBytes,
		run:       keysIndependent,
	},
	{
		Name:      "long-keys",
		Guarantee: longKeysWork,
		run:       longKeys,
	},
	{
		Name:      "values-unchanged",
		Guarantee: valuesAreBytes,
		run:       valuesUnchanged,
	},
	{
		Name:      "buffers-not-shared",
		Guarantee: slicesAreCopied,
		run:       buffersNotShared,
	},
}

func emptyKey(e *env) {
	_, err := e.store.Get(e.ctx, "")
	e.want(lock.ErrRefused, err, "get")
	e.want(lock.ErrRefused, e.tryWrite(0, "", ""), "create")
	revision := e.create(e.key("elsewhere"), "one").revision
	e.want(lock.ErrRefused, e.tryWrite(0, "", revision), "update")
	if watcher, ok := e.store.(lock.Watcher); ok {
		_, err := watcher.Wait(e.ctx, "", revision)
		e.want(lock.ErrRefused, err, "wait")
	}
	e.want(lock.ErrRefused, e.store.Delete(e.ctx, "", revision), "delete")
}

// trickyNames returns names that are easily confused, are special in some store, or
// are prefixes of one another.
func trickyNames() []string {
	return []string{
		"a", "A", "ab", "a/b", "a//b", "/a", "a/", "a.b", "a..b", ".a", "a.", ".", "..", "...", "a b", " a", "a ", "a\tb",
		"*", ">", "a.*", "a.>", "$", "$KV", "_", "__", "-", "=", "==", "=2F", "=2f", "%2F", "%2f", "%", "\\", "a\\b", "#", "?", "&", ":", ";", ",",
		"'", "\"", "`", "{}", "[0]", "<a>", "é", "e\u0301", "É", "ß", "ss", "日本", "🔒", "a\x00b", "a\nb", "~", "null", "__proto__",
		strings.Repeat("n", 200), strings.Repeat("n", 199) + "m", strings.Repeat("é", 100),
	}
}

// keysIndependent uses each tricky name at the start and at the end of a key. It
// creates all keys before it reads any, so that collisions show.
func keysIndependent(e *env) {
	var written []version
	for _, name := range trickyNames() {
		for _, key := range []string{e.key(name), e.track(name + "/" + e.id)} {
			revision, err := e.store.CompareAndSwap(e.ctx, key, "", []byte(key))
			if errors.Is(err, lock.ErrRefused) {
				_, err := e.store.Get(e.ctx, key)
				e.want(lock.ErrRefused, err, fmt.Sprintf("get of key %q, which create refused", key))
				continue
			}
			e.at("key %q", key).must(err, "create")
			written = append(written, version{key, revision, key})
		}
	}
	for _, v := range written {
		e.at("key %q", v.key).checkStored(v)
	}
	for i, v := range written {
		e.at("key %q", v.key).delete(v)
		if i+1 < len(written) {
			next := written[i+1]
			e.at("key %q after the delete of %q", next.key, v.key).checkStored(next)
		}
	}
}

// longKeys uses the longest keys of a lock, in characters that a store may have to escape. The keys of
// a pair differ only in their last byte.
func longKeys(e *env) {
	const maxKey, maxLast = 1024, 944
	for _, fill := range []string{"n", ".", "%"} {
		for _, last := range []int{1, maxLast} {
			e := e.at("%q with %d bytes after the last slash", fill, last)
			dir := e.Prefix + "/" + e.id + "/"
			dir += strings.Repeat(fill, max(0, maxKey-len(dir)-len("/")-last)) + "/"
			stem := dir + strings.Repeat(fill, last-1)
			pair := []version{e.create(e.track(stem+"a"), "one"), e.create(e.track(stem+"b"), "two")}
			for _, v := range pair {
				checkReadable(e, dir, v)
				e.delete(v)
			}
		}
	}
}

// checkReadable checks that Get returns v, and so do Wait and a Scan of dir if the store has them.
func checkReadable(e *env, dir string, v version) {
	e.checkStored(v)
	if watcher, ok := e.store.(lock.Watcher); ok {
		record, err := watcher.Wait(e.ctx, v.key, "")
		e.must(err, "wait")
		e.at("wait").checkRecord(record, v)
	}
	if lock.CanScan(e.store) == nil {
		found, err := e.store.(lock.Scanner).Scan(e.ctx, dir)
		e.must(err, "scan")
		e.at("scan").checkRecord(found[v.key], v)
	}
}

func valuesUnchanged(e *env) {
	every := make([]byte, 256)
	for i := range every {
		every[i] = byte(i)
	}
	v := e.create(e.key("k"), "first")
	for _, value := range []string{"", "\x00", "\x00\x00a\x00", string(every), "\xff\xfe", "{\"a\":1}\r\n", strings.Repeat(string(every), 256)} {
		e := e.at("value %s", show([]byte(value)))
		v = e.update(v, value)
		e.checkStored(v)
		e.checkStored(e.create(e.key(fmt.Sprintf("created with %d bytes", len(value))), value))
	}
}

func buffersNotShared(e *env) {
	key, buffer := e.key("k"), []byte("one")
	revision, err := e.store.CompareAndSwap(e.ctx, key, "", buffer)
	e.must(err, "create")
	v := version{key, revision, "one"}
	overwrite(buffer)
	e.at("after the writer changed its buffer").checkStored(v)

	overwrite(e.get(0, key).Value)
	e.at("after a reader modified the returned value").checkStored(v)

	if conflict, ok := errors.AsType[*lock.ConflictError](e.tryWrite(0, key, "")); ok {
		overwrite(conflict.Current.Value)
	}
	if watcher, ok := e.store.(lock.Watcher); ok {
		record, err := watcher.Wait(e.ctx, key, "")
		e.must(err, "wait")
		overwrite(record.Value)
	}
	e.at("after a caller modified the value from a conflict or from Wait").checkStored(v)
}

func overwrite(buffer []byte) { copy(buffer, bytes.Repeat([]byte{'!'}, len(buffer))) }
