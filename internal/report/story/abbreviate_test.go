package story

import (
	"testing"

	"github.com/lockproof/lockproof/internal/wire"
)

func TestAbbreviations(t *testing.T) {
	const key = "lockproof-0123456789abcdef:lock-000007"
	cases := []struct {
		client     int
		text, want string
	}{
		{0, "EVALSHA e0e1..f8db " + key + ":queue 0a1b..9c8d", "EVALSHA id#1 lock:queue c0#1"},
		{1, "EVALSHA e0e1..f8db lock-000008 77aa..9c8d", "EVALSHA id#1 lock2 c1#1"},
		{1, "create /a/7564..7a24__lock__ ephemeral", "create /a/c1#2__lock__ ephemeral"},
		{1, "delete /a/_c_123e..4000-lock-0000000001", "delete /a/_c_c1#3-lock-0000000001"},
		{0, "UPDATE locks SET owne...here name = jobs", "UPDATE locks SET owne...here name = jobs"},
		{0, "leaderelection.go: lost leader", "leaderelection.go: lost leader"},
		{1, "SET k 2dddd1ef98 PX 86400000", "SET k c1#4 PX 86400000"},
		{0, "SET until 2026-01-02 03:04:05.5", "SET until T"},
		{1, "SET until 2026-01-02T03:04:06.75Z", "SET until T+1.25s"},
		{1, "[2026-01-02 03:04:06,750: WARNING]", "[T+1.25s: WARNING]"},
		{1, "SET until 1767322985500 id 1234567890123", "SET until T-60s id 1234567890123"},
		{0, `UPDATE t SET a = $1 WHERE b = $2 AND c = $3 with $1="a b" $2=` + key, `UPDATE t SET a = "a b" WHERE b = lock AND c = $3`},
		{0, `Put k {"version":1,"owner":"me","lease_ms":1000,"format":"a long text"}`, `Put k {owner:"me"}`},
		{1, `Put k {"version":1,"owner":"you","lease_ms":1000,"format":"a long text"}`, `Put k {owner:"you"}`},
	}
	var requests []wire.Request
	for _, c := range cases {
		requests = append(requests, wire.Request{Client: c.client, Text: c.text})
	}
	short := newAbbreviator([]string{"lock-000007", "lock-000008", "leader"}, nil, requests)
	for _, c := range cases {
		if got := short.request(c.text); got != c.want {
			t.Errorf("%s: got %q, want %q", c.text, got, c.want)
		}
	}
}

func TestDifferentValuesLookDifferent(t *testing.T) {
	for _, c := range []struct{ a, b, wantA, wantB string }{
		{"at 0x41dace0f40000000", "at 0x41dace0f40600000", "at T", "at T+1.5s"},
		{"at 1767322985.0001", "at 1767322985.0003", "at T", "at T+0.0002s"},
		{"at 2026-01-02T03:04:06.750Z", "at 2026-01-02 03:04:06.75", "at T", "at T"},
		{"SET a 7 0x41da...", "SET a 8 0x41da...", "SET a 7 ...", "SET a 8 ..."},
		{"if revision ABCDEFGHIJKLM-3-AB2D..WXYZ", "if revision ABCDEFGHIJKLM-3-QR2D..WXYZ", "if revision c0#1", "if revision c0#2"},
	} {
		short := newAbbreviator(nil, nil, []wire.Request{{Text: c.a}, {Text: c.b}})
		if a, b := short.request(c.a), short.request(c.b); a != c.wantA || b != c.wantB {
			t.Errorf("%s and %s are shown as %s and %s", c.a, c.b, a, b)
		}
	}
}
