package backendtest

import (
	"errors"

	"github.com/lockproof/lockproof/lock"
)

var basicCases = []Case{
	{
		Name:      "get-missing",
		Guarantee: getIsCurrent,
		run:       func(e *env) { e.checkMissing(e.key("k")) },
	},
	{
		Name:      "create-then-get",
		Guarantee: swapWrites,
		run:       func(e *env) { e.checkStored(e.create(e.key("k"), "one")) },
	},
	{
		Name:      "create-existing-conflicts",
		Guarantee: swapConflicts,
		run: func(e *env) {
			v := e.create(e.key("k"), "one")
			for i := range 2 {
				e.want(lock.ErrConflict, e.tryWrite(i, v.key, ""), "create of an existing key")
			}
			e.checkStored(v)
		},
	},
	{
		Name:      "stale-revision-conflicts",
		Guarantee: swapConflicts,
		run: func(e *env) {
			first := e.create(e.key("k"), "one")
			second := e.update(first, "two")
			for i := range 2 {
				e.want(lock.ErrConflict, e.tryWrite(i, first.key, first.revision), "update with a stale revision")
			}
			e.checkStored(second)
		},
	},
	{
		Name:      "missing-key-conflicts",
		Guarantee: swapConflicts,
		run: func(e *env) {
			key, other := e.key("k"), e.create(e.key("elsewhere"), "one")
			e.want(lock.ErrConflict, e.tryWrite(0, key, other.revision), "update of a key that never existed")
			e.checkMissing(key)

			gone := e.create(e.key("gone"), "one")
			e.delete(gone)
			e.want(lock.ErrConflict, e.tryWrite(0, gone.key, gone.revision), "update of a deleted key")
			e.checkMissing(gone.key)
		},
	},
	{
		Name:      "conflict-carries-current",
		Guarantee: conflictHasRecord,
		needs:     needsCurrent,
		run: func(e *env) {
			first := e.create(e.key("k"), "one")
			e.at("create of an existing key").checkConflict("", first)
			second := e.update(first, "two")
			e.at("update with a stale revision").checkConflict(first.revision, second)
			e.at("update of a missing key").checkConflict(second.revision, version{key: e.key("missing")})
		},
	},
	{
		Name:      "watch-implies-watcher",
		Guarantee: watchNeedsWatcher,
		run: func(e *env) {
			if _, ok := e.store.(lock.Watcher); lock.CapabilitiesOf(e.store).Watch && !ok {
				e.fatalf("%T declares Watch but has no Wait method", e.store)
			}
		},
	},
}

// skipUnless returns the reason to skip a case whose capability is not declared.
func skipUnless(declared bool, capability string) string {
	if declared {
		return ""
	}
	return "the store does not declare " + capability
}

func needsCurrent(s lock.Store) string {
	return skipUnless(lock.CapabilitiesOf(s).ConflictReturnsCurrent, "ConflictReturnsCurrent")
}

// checkConflict checks that a write which names the revision old gets a conflict that carries current.
func (e *env) checkConflict(old lock.Revision, current version) {
	err := e.tryWrite(0, current.key, old)
	conflict, ok := errors.AsType[*lock.ConflictError](err)
	if !ok {
		e.fatalf("want a *lock.ConflictError, got %v", err)
	}
	if !conflict.Known {
		e.fatalf("the conflict does not carry the current record")
	}
	e.at("the conflict").checkRecord(conflict.Current, current)
}
