package backendtest

import (
	"slices"
	"strconv"

	"github.com/lockproof/lockproof/lock"
)

var revisionCases = []Case{
	{
		Name:      "update-changes-revision",
		Guarantee: writesMakeVersions,
		run:       func(e *env) { distinctRevisions(e, strconv.Itoa) },
	},
	{
		Name:      "identical-write-changes-revision",
		Guarantee: writesMakeVersions,
		run:       func(e *env) { distinctRevisions(e, func(int) string { return "same" }) },
	},
	{
		Name:      "revisions-never-repeat",
		Guarantee: writesMakeVersions,
		run:       revisionsNeverRepeat,
	},
	{
		Name:      "revision-order",
		Guarantee: revisionsGrow,
		needs:     func(s lock.Store) string { return skipUnless(lock.CapabilitiesOf(s).RevisionOrder, "RevisionOrder") },
		run:       revisionOrder,
	},
}

func distinctRevisions(e *env, value func(round int) string) {
	v := e.create(e.key("k"), value(0))
	seen := []lock.Revision{v.revision}
	for round := 1; round <= e.Rounds; round++ {
		v = e.update(v, value(round))
		if before := slices.Index(seen, v.revision); before >= 0 {
			e.fatalf("write %d got revision %q, which write %d had", round, v.revision, before)
		}
		seen = append(seen, v.revision)
		e.checkStored(v)
	}
}

// revisionsNeverRepeat recreates a key repeatedly and tries the revision of the
// previous incarnation each time. The value is always the same, which catches a
// store that derives revisions from the contents or restarts its counter after a
// delete.
func revisionsNeverRepeat(e *env) {
	key := e.key("k")
	var earlier []lock.Revision
	for round, e := range e.rounds(e.Rounds) {
		v := e.create(key, "same")
		if before := slices.Index(earlier, v.revision); before >= 0 {
			e.fatalf("the key got revision %q, which it had in round %d", v.revision, before)
		}
		if round > 0 {
			e.want(lock.ErrConflict, e.tryWrite(1, key, earlier[round-1]), "write with the revision of a deleted incarnation")
			e.want(lock.ErrConflict, e.handle(1).Delete(e.ctx, key, earlier[round-1]), "delete with the revision of a deleted incarnation")
			e.checkStored(v)
		}
		e.delete(v)
		earlier = append(earlier, v.revision)
	}
}

func revisionOrder(e *env) {
	key := e.key("k")
	var last uint64
	for range e.Rounds {
		first := e.create(key, "one")
		second := e.update(first, "two")
		for _, v := range []version{first, second} {
			number, err := strconv.ParseUint(string(v.revision), 10, 64)
			e.must(err, "a revision is not an unsigned decimal number")
			if number <= last {
				e.fatalf("revision %d came after %d", number, last)
			}
			last = number
		}
		e.delete(second)
	}
}
