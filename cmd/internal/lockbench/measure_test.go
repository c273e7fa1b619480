package lockbench

import (
	"strings"
	"testing"
)

func TestChoosePeers(t *testing.T) {
	for _, c := range []struct{ backend, given, want string }{
		{"redis", "", "reference lib:redsync lib:redislock"},
		{"etcd", "", "reference/fair lib:etcd-mutex"},
		{"etcd", "lib:etcd-mutex", "reference/fair lib:etcd-mutex"},
		{"etcd", "reference", "reference lib:etcd-mutex"},
		{"etcd", "lib:etcd-mutex exec:mine", "lib:etcd-mutex exec:mine"},
		{"redis", "reference/fair lib:redsync", "reference/fair lib:redsync"},
		{"redis", "lib:redsync reference", "lib:redsync reference"},
		{"nats", "exec:mine", "reference exec:mine"},
		{"nats", "exec:mine exec:mine", "exec:mine exec:mine"},
		{"sim", "reference reference", "reference reference"},
		{"sim", "reference reference/fair", "reference reference/fair"},
	} {
		first, peers := choosePeers(c.backend, strings.Fields(c.given))
		if got := first + " " + strings.Join(peers, " "); got != c.want {
			t.Errorf("%s with %q: got %q, want %q", c.backend, c.given, got, c.want)
		}
	}
}
