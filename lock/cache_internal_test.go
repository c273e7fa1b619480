package lock

import (
	"fmt"
	"testing"
)

func TestViewCacheEvictsOldestName(t *testing.T) {
	var c viewCache
	name := func(i int) string { return fmt.Sprint("lock", i) }
	for i := range viewCacheSize {
		c.put(name(i), &view{rev: Revision(name(i))})
	}
	c.put(name(0), &view{rev: "again"}) // is not a second entry
	if len(c.order) != viewCacheSize || c.get(name(0)).rev != "again" {
		t.Fatalf("%d names, the first at revision %s", len(c.order), c.get(name(0)).rev)
	}
	for i := range 10 {
		c.put(name(viewCacheSize+i), &view{})
		if c.get(name(i)) != nil || c.get(name(viewCacheSize+i)) == nil || c.get(name(i+1)) == nil {
			t.Errorf("after %d more: wrong one forgotten", i+1)
		}
	}
	if len(c.byName) != viewCacheSize || len(c.order) != viewCacheSize {
		t.Errorf("%d views, %d names", len(c.byName), len(c.order))
	}
}

func TestViewCacheEvictsInOrder(t *testing.T) {
	var c viewCache
	for i := range 3 * viewCacheSize {
		c.put(fmt.Sprint(i), &view{})
		if n := len(c.byName); n != min(i+1, viewCacheSize) {
			t.Fatalf("%d views are cached after %d", n, i+1)
		}
	}
	for i := range 3 * viewCacheSize {
		if known := c.get(fmt.Sprint(i)) != nil; known != (i >= 2*viewCacheSize) {
			t.Fatalf("view %d is cached: %v", i, known)
		}
	}
}
