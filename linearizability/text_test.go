package linearizability

import (
	"fmt"
	"testing"
)

func TestPromisesString(t *testing.T) {
	const and = "mutual exclusion, "
	for fields, want := range map[string]string{
		"Holders=1": "mutual exclusion", "Holders=2": "at most 2 holders at once",
		"FencedOnly":                                   "no mutual exclusion of holders that learn late of their loss",
		"FencedOnly Tokens":                            "mutual exclusion where tokens are compared, fencing tokens",
		"ShortestLease=1 ShortestBelief=1":             and + "leases of 1ns at the least, belief of 1ns at the least",
		"ShortestLease=forever ShortestBelief=forever": and + "grants that do not end by themselves",
		"Release=held":                                 and + "a release that succeeds proves that the lock was held",
		"Release=gone":                                 and + "a release that succeeds proves that the grant is over",
		"NoRetake EndIsFinal":                          and + "no grant to a client that holds the lock, no belief that comes back",
		"LossNotice Tokens KeepsTrying":                and + "notice of every loss, fencing tokens, waiting until granted or given up",
		"GrantsFree RenewalOff Exact":                  and + "a free lock is not refused, leases without renewal, exact answers about leases",
		"CallLimit=1 RenewEvery=1":                     and + "calls that end within 1ns, a renewal every 1ns",
		"WaitGrants=1 FairAfter=1":                     and + "at most 1 grant to others while one waits, no waiting client passed by one who came 1ns later",
		"HandOff=1 TasksEnd=1":                         and + "a free lock granted to who waits within 1ns, no task left 1ns after a close",
		"Acquire=1 Wait=2":                             and + "requests within acquire 1, renew 0, release 0, wait 2, contention 0",
	} {
		if p, _ := script(fields); p.Promises.String() != want {
			t.Errorf("%s:\n got %s\nwant %s", fields, p.Promises, want)
		}
	}
}

func TestEventString(t *testing.T) {
	for item, want := range map[string]string{
		"tamper c0 1":                "somebody changed the record of a",
		"acquire c0 1 fail":          "c0 did not acquire a",
		"acquire c0 1 info Until=1":  "c0 acquire of a: unknown outcome, applied by 1ns or never",
		"lost c0 1":                  "c0 was told that grant 1 is lost",
		"resume c0 1":                "c0 considers grant 1 valid again",
		"crash c0 1":                 "c0 crashed",
		"give-up c0 1":               "c0 gave up waiting for a",
		"close c0 1":                 "c0 closed its client",
		"inspect c0 1":               "c0 inspected a: free",
		"inspect c0 1 Holder=1":      "c0 inspected a: held by c0",
		"ask c0 1":                   "c0 was told that grant 1 is not valid",
		"ask c0 1 Value=1":           "c0 was told that grant 1 is valid for 1ns",
		"load c0 1 Value=12":         "c0 found 12 in the data of a (grant 1)",
		"store c0 1 Value=12":        "c0 stored 12 in the data of a",
		"read c0 1 Value=7 Token=12": "c0 read 7 (token 12, unfenced)",
		"acquire c0 1-1 Token=12":    "c0 acquired a (grant 2, token 12)",
	} {
		if _, h := script("acquire c0 0-0;" + item); h[len(h)-1].String() != "1ns "+want {
			t.Errorf("%s: %s, want %s", item, h[len(h)-1], want)
		}
	}
}

func TestNames(t *testing.T) {
	got := fmt.Sprint(OpStore, OpStore+1, Info, Info+1, Exclusive, Shared, NotApplicable, NotApplicable+1, ReleaseProvesHeld, ReleaseProvesHeld+1)
	if want := "store op(18) info phase(5) exclusive shared n/a status(4) held proof(3)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEvidenceText(t *testing.T) {
	one := Evidence{Checked: 1, Exempted: map[string]int{"stalled": 2}}
	sum := one.Plus(Evidence{Checked: 3, Exempted: map[string]int{"stalled": 1, "disturbed": 1}})
	for want, e := range map[string]Evidence{
		"checked 1; exempted 2 stalled":              one,
		"checked 4; exempted 1 disturbed, 3 stalled": sum,
		"checked 3; exempted 1 disturbed, 1 stalled": sum.minus(one),
		"checked 0": one.minus(sum),
	} {
		if e.Counts() != want {
			t.Errorf("got %q, want %q", e.Counts(), want)
		}
	}
}

func TestPropertyPromised(t *testing.T) {
	p, h := script("Tokens StoreContractBroken; acquire c0 1-2; acquire c1 3-4 fail")
	v := Check(t.Context(), p, h)
	for name, want := range map[string]bool{MutualExclusion: true, TokenOrder: true, Fairness: false} {
		if got, found := v.Property(name); !found || got.Promised() != want {
			t.Errorf("%s: promised: %v, want %v", name, got.Promised(), want)
		}
	}
	if _, found := v.Property("speed"); found || !v.StoreContractBroken {
		t.Errorf("found an unknown property: %v; store contract broken: %v", found, v.StoreContractBroken)
	}
}
