package backendtest

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/lock"
)

func listCases() []Case {
	needsList := func(s lock.Store) string {
		if _, ok := s.(lock.Lister); !ok {
			return "the store does not implement lock.Lister"
		}
		return ""
	}
	return []Case{
		{
			Name:      "list-returns-keys",
			Guarantee: "List returns each key with the prefix once, exactly as written, and no deleted key.",
			needs:     needsList,
			run:       listReturnsKeys,
		},
		{
			Name:      "list-many-keys",
			Guarantee: "List returns all keys, however many there are.",
			needs:     needsList,
			run:       listManyKeys,
		},
	}
}

func listReturnsKeys(ctx context.Context, e *env) error {
	// Names that some store must escape, or would treat as a pattern.
	names := []string{"k", "K", "a b", "k.1", "k*", "k?[x]", "k%_", "k/é"}
	want := make([]string, 0, len(names))
	for _, name := range names {
		key := e.key("in/" + name)
		if _, err := e.create(ctx, key, "one"); err != nil {
			return fmt.Errorf("key %q: %w", key, err)
		}
		want = append(want, key)
	}
	if _, err := e.create(ctx, e.key("out"), "one"); err != nil {
		return err
	}
	if _, err := e.createAndDelete(ctx, e.key("in/deleted"), "one"); err != nil {
		return err
	}
	return e.checkList(ctx, e.options.Prefix+"/"+e.id+"/in/", want)
}

// listManyKeys creates enough keys to exceed a small page size, but few enough to
// stay fast.
func listManyKeys(ctx context.Context, e *env) error {
	want := make([]string, 10*e.options.Rounds)
	for i := range want {
		want[i] = e.key(fmt.Sprintf("many/%d", i))
	}
	err := e.clients(func(client int) error {
		for i := client; i < len(want); i += e.options.Parallel {
			if _, err := e.handle(client).CompareAndSwap(ctx, want[i], "", []byte("one")); err != nil {
				return fmt.Errorf("key %q: %w", want[i], err)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return e.checkList(ctx, e.options.Prefix+"/"+e.id+"/many/", want)
}

// checkList checks that List returns exactly the keys in want.
func (e *env) checkList(ctx context.Context, prefix string, want []string) error {
	got, err := e.store.(lock.Lister).List(ctx, prefix)
	if err != nil {
		return fmt.Errorf("list: %w", err)
	}
	got, want = slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))
	if slices.Equal(got, want) {
		return nil
	}
	for _, key := range want {
		if !slices.Contains(got, key) {
			return fmt.Errorf("list is missing %q (got %d keys, want %d)", key, len(got), len(want))
		}
	}
	return fmt.Errorf("list returned %d keys, want %d: %.200q", len(got), len(want), got)
}
