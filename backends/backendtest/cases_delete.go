package backendtest

import (
	"github.com/lockproof/lockproof/lock"
)

var deleteCases = []Case{
	{
		Name:      "delete-stale-conflicts",
		Guarantee: deleteFails,
		run: func(e *env) {
			first := e.create(e.key("k"), "one")
			second := e.update(first, "two")
			e.want(lock.ErrConflict, e.store.Delete(e.ctx, first.key, first.revision), "delete with a stale revision")
			e.checkStored(second)
		},
	},
	{
		Name:      "delete-missing",
		Guarantee: deleteFails,
		run: func(e *env) {
			v := e.create(e.key("k"), "one")
			e.want(lock.ErrNotFound, e.store.Delete(e.ctx, e.key("never"), v.revision), "delete of a key that never existed")
			e.delete(v)
			e.want(lock.ErrNotFound, e.store.Delete(e.ctx, v.key, v.revision), "second delete of a key")
		},
	},
	{
		Name:      "delete-needs-revision",
		Guarantee: deleteFails,
		run: func(e *env) {
			v := e.create(e.key("k"), "one")
			e.want(lock.ErrRefused, e.store.Delete(e.ctx, v.key, ""), "delete without a revision")
			e.checkStored(v)
		},
	},
	{
		Name:      "delete-then-get",
		Guarantee: deleteRemoves,
		run: func(e *env) {
			key := e.key("k")
			e.delete(e.create(key, "one"))
			e.checkMissing(key)
		},
	},
	{
		Name:      "create-after-delete",
		Guarantee: swapWrites,
		run: func(e *env) {
			key := e.key("k")
			for _, e := range e.rounds(e.Rounds) {
				e.delete(e.create(key, "one"))
				v := e.at("after a delete").create(key, "two")
				e.want(lock.ErrConflict, e.tryWrite(1, key, ""), "second create after a delete")
				e.checkStored(v)
				e.delete(v)
			}
		},
	},
}
