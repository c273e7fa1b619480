package workload

import "testing"

func TestPattern(t *testing.T) {
	for name, want := range map[string]string{
		"A.acquire+pass":                                  "A.acquire+pass",
		"hold/0/partition/long":                           "hold/0/partition/long",
		"release/10/delay-request":                        "release/*/delay-request",
		"A.acquire+A.crash+A.acquire/3/delay-request":     "A.acquire+A.crash+A.acquire/*/delay-request",
		"release/1/lose-request/cancels-early/A.release":  "release/.../A.release",
		"acquire/1/lose-reply/then/2/delay-request/brief": "acquire/.../then/*/delay-request/brief",
	} {
		if got := Pattern(name); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
