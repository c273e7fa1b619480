package linearizability

import (
	"context"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/historytest"
	"github.com/lockproof/lockproof/internal/oracle"
	"github.com/lockproof/lockproof/internal/slow"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// A passing history is a row of slots. A violation is planted at the start of a slot, or after
// the last one:
//
//	0            500             1000                  1890  2000
//	| violation  |  a good round |  calls in doubt        |    | next slot
//
// The ttl is 100, so calls in doubt come as close to the next slot as they can without excusing
// what happens in it.
const slotLength = 2000

// planting is a passing history, in pieces, and the violations to plant in it.
type planting struct {
	params history.Params
	slots  []history.Events
	plants []plant
}

// plant is a violation, with times that count from the start of its slot.
type plant struct {
	name, property string
	// bare ends with the event that violates the property. whole also frees the lock, and noisy
	// adds unrelated calls.
	bare, whole, noisy history.Events
}

// safetyPromises returns every valid combination of the promises that safety depends on.
func safetyPromises() []history.Promises {
	var all []history.Promises
	for bits := range 1 << 5 {
		for _, lease := range []time.Duration{0, 100, history.Forever} {
			for proof := range history.ReleaseProvesHeld + 1 {
				p := history.Promises{ShortestLease: lease, Release: proof, Holders: 1 + bits&1, ShortestHold: time.Duration(bits & 2 * 45),
					NoRetake: bits&4 != 0, Tokens: bits&8 != 0, FencedOnly: bits&16 != 0}
				if p.Validate() == nil {
					all = append(all, p)
				}
			}
		}
	}
	return all
}

// genPlanting adds a random subset of the other promises to the given ones.
func genPlanting(t *rapid.T, promises history.Promises) planting {
	g := planting{params: history.Params{TTL: 100, LivenessTTLs: 3, NoticeSlack: 5, Promises: promises}}
	var guarantees oracle.Guarantees
	for promise := range strings.FieldsSeq(`EndIsFinal LossNotice KeepsTrying GrantsFree RenewalOff Exact CallLimit=50
		RenewEvery=50 WaitGrants=2 FairAfter=20 HandOff=50`) {
		if rapid.Bool().Draw(t, promise) {
			historytest.SetField(promise, &g.params.Promises, &guarantees)
		}
	}
	g.params.Oracle = guarantees.Encode()
	fill, drain := "", "" // all permits but one
	if promises.Holders > 1 {
		fill, drain = "acquire c2 0-1;", "; release c2 150-151"
	}
	for range rapid.IntRange(1, 3).Draw(t, "slots") {
		a, b := oneOf(t, "c0", "c1"), oneOf(t, "c3", "c4")
		round := events(fill+"acquire %[1]s 2-3; acquire %[2]s 4-14; renew %[1]s 5-6; release %[1]s 10-11; release %[2]s 20-21"+drain, a, b)
		slot := appendAt(nil, round, 500)
		for _, at := range []int64{1000, 1880} {
			slot = appendAt(slot, genNoise(t, oneOf(t, "c0", "c1", "c3"), "a", true), at)
		}
		g.slots = append(g.slots, slot)
	}
	add := func(name, property, violation, cleanup string) {
		p := plant{name: name, property: property, bare: events("%s", violation), whole: events("%s;%s", violation, cleanup)}
		// During the violation: any client on another lock, and a bystander on the same lock.
		p.noisy = appendAt(p.whole, genNoise(t, oneOf(t, "c0", "c1"), "b", false), rapid.Int64Range(6, 100).Draw(t, "at"))
		p.noisy = appendAt(p.noisy, genNoise(t, "c5", "a", false), rapid.Int64Range(0, 100).Draw(t, "at"))
		g.plants = append(g.plants, p)
	}
	victimMode, intruderMode, _ := strings.Cut(oneOf(t, ",", ",shared", ",Try", "shared,", "shared,Try"), ",")
	victim := fill + "acquire c0 0-2 " + victimMode + ";"
	intruder := "acquire c1 8-" + oneOf(t, "8", "50", "99") + " " + intruderMode
	leave := oneOf(t, "release c1 99-100", "release c1 120-121 info", "crash c1 120") + drain
	add("second holder", verdict.MutualExclusion, victim+intruder, oneOf(t, "release c0 100-101;", "expire c0 100;", "crash c0 130;")+leave)
	if promises.ShortestLease > 0 {
		unaware := oneOf(t, "", "lost c0 5;", "expire c0 5;", "crash c0 5;", "renew c0 4-5 info;", "release c0 4-5 info NotApplied;")
		add("steal", verdict.LockLinearizability, victim+unaware+intruder, "crash c0 130;"+leave)
	}
	if promises.Tokens {
		add("falling token", verdict.TokenOrder, "acquire c0 0-2 Token=2; release c0 3-4;"+intruder+oneOf(t, " Token=1", " Token=2"), "release c1 99-100")
	}
	add("waiter never served", verdict.Progress, oneOf(t, "acquire c0 0-301 fail; give-up c0 301", "acquire c0 0-301 info", "acquire c0 0-; crash c0 301",
		"acquire c0 0-; acquire c1 300-301", "acquire c0 0-; inspect c1 301-", "acquire c0 0-1 fail Try; acquire c0 150-151 fail Try; acquire c0 300-301 fail Try"),
		"crash c0 302; crash c1 302")
	if guarantees.WaitGrants > 0 {
		add("waiter always passed", oracle.Starvation, "acquire c0 0-; acquire c1 1-2; release c1 3-4; acquire c1 5-6; release c1 7-8; acquire c1 9-10", "release c1 11-12; crash c0 130")
	}
	return g
}

// genNoise returns a call of 10 ns that is cancelled or has an unknown outcome. If the lock and
// the client are idle, it may also crash, be granted, or be an external modification.
func genNoise(t *rapid.T, client, lock string, idle bool) history.Events {
	choices := []string{"acquire C 0-10 info L; give-up C 5", "acquire C 0-10 fail L; give-up C 5", "acquire C 0-10 info Try NotAfter=10 L", "inspect C 0-10 info L", ""}
	if idle || lock != "a" {
		choices = append(choices, "acquire C 0-1 L; release C 2-10 info", "acquire C 0-1 L; renew C 2-3 info; release C 4-10", "tamper C 10 L")
	}
	if idle {
		choices = append(choices, "acquire C 0- L; crash C 10", "acquire C 0-10 info L; close C 5-10")
	}
	return events("%s", strings.NewReplacer("C", client, "L", "Lock="+lock).Replace(oneOf(t, choices...)))
}

// with returns the history with a violation before the given slot.
func (g planting) with(violation history.Events, slot int) history.Events {
	var h history.Events
	for i := range len(g.slots) + 1 {
		if i == slot {
			h = appendAt(h, violation, int64(i)*slotLength)
		}
		if i < len(g.slots) {
			h = appendAt(h, g.slots[i], int64(i)*slotLength+1)
		}
	}
	return h
}

func (g planting) verify(t rapid.TB) {
	p := g.params
	if v := Check(context.Background(), p, g.with(nil, 0)); v.Verdict != verdict.OK {
		t.Fatalf("without a violation: %v %v %s\n%s", v.Verdict, violations(v), v.Malformed, historytest.Encode(p, g.with(nil, 0)))
	}
	for _, plant := range g.plants {
		for slot := range len(g.slots) + 1 {
			quiet := plant.whole
			if slot == len(g.slots) {
				quiet = plant.bare
			}
			for _, violation := range []history.Events{quiet, plant.noisy} {
				h := g.with(violation, slot)
				v := Check(context.Background(), p, h)
				got, _ := v.Property(plant.property)
				// Only such a lock permits a second holder at any time.
				permitted := plant.property == verdict.MutualExclusion && p.Promises.FencedOnly && p.Promises.ShortestLease == 0
				// A stall may begin with an unrelated request just before the slot.
				elsewhere := (got.At+got.Size)/slotLength != int64(slot) && got.At/slotLength != int64(slot)
				passed := v.Verdict != verdict.Violation && !permitted
				if got.Verdict != verdict.Violation || elsewhere || passed {
					t.Fatalf("%s before slot %d: verdict %v, %+v\n%s", plant.name, slot, v.Verdict, got, historytest.Encode(p, h))
				}
			}
		}
	}
}

func TestPlantedViolations(t *testing.T) {
	promises := rapid.SampledFrom(safetyPromises())
	rapid.Check(t, func(t *rapid.T) { genPlanting(t, promises.Draw(t, "promises")).verify(t) })
}

func TestPlantedViolationsUnderAllSafetyPromises(t *testing.T) {
	slow.Test(t)
	all := safetyPromises()
	for seed := range len(all) * 10 {
		rapid.Custom(func(t *rapid.T) planting { return genPlanting(t, all[seed%len(all)]) }).Example(seed).verify(t)
	}
}
