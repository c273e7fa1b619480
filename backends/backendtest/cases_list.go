package backendtest

import (
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/lock"
)

var listCases = []Case{
	{
		Name:      "list-returns-keys",
		Guarantee: listIsComplete,
		needs:     needsList,
		run: func(e *env) {
			var want []string
			// Names that some store must escape, or would treat as a pattern.
			for _, name := range []string{"k", "K", "a b", "k.1", "k*", "k?[x]", "k%_", "k/é"} {
				want = append(want, e.at("name %q", name).create(e.key("in/"+name), "one").key)
			}
			e.create(e.key("out"), "one")
			e.delete(e.create(e.key("in/deleted"), "one"))
			e.checkList("in/", want)
		},
	},
	{
		Name:      "list-many-keys",
		Guarantee: listIsComplete,
		needs:     needsList,
		run: func(e *env) {
			want := make([]string, 10*e.Rounds) // enough to exceed a small page size, but few enough to stay fast
			e.clients(func(client int, e *env) {
				for i := client; i < len(want); i += e.Parallel {
					want[i] = e.key(fmt.Sprintf("many/%d", i))
					e.must(e.tryWrite(client, want[i], ""), "create")
				}
			})
			e.checkList("many/", want)
		},
	},
}

func needsList(s lock.Store) string {
	if _, ok := s.(lock.Lister); !ok {
		return "the store does not implement lock.Lister"
	}
	return ""
}

// checkList checks that List returns exactly the keys in want for the names that begin with prefix.
func (e *env) checkList(prefix string, want []string) {
	got, err := e.store.(lock.Lister).List(e.ctx, e.Prefix+"/"+e.id+"/"+prefix)
	e.must(err, "list")
	for _, key := range want {
		if !slices.Contains(got, key) {
			e.fatalf("list is missing %q (got %d keys, want %d)", key, len(got), len(want))
		}
	}
	if len(got) != len(want) {
		e.fatalf("list returned %d keys, want %d: %.200q", len(got), len(want), got)
	}
}
