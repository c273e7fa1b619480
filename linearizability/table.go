package linearizability

// idMap maps process or grant numbers to positions. The numbers are usually small and dense, so
// it uses a slice. Large ones, as in a part of a longer history, go into a map.
type idMap struct {
	dense  []int32 // position + 1
	sparse map[int64]int32
}

const denseLimit = 1 << 16

func (t *idMap) reset() {
	clear(t.dense)
	t.dense = t.dense[:0]
	t.sparse = nil
}

func (t *idMap) get(id int64) (int32, bool) {
	if id < int64(len(t.dense)) {
		v := t.dense[id]
		return v - 1, v != 0
	}
	v, ok := t.sparse[id]
	return v, ok
}

func (t *idMap) put(id int64, at int32) {
	if id < int64(len(t.dense)) {
		t.dense[id] = at + 1
		return
	}
	if id < denseLimit || id < 4*int64(len(t.dense)) {
		for int64(len(t.dense)) <= id {
			t.dense = append(t.dense, 0)
		}
		for k, v := range t.sparse {
			if k < int64(len(t.dense)) {
				t.dense[k] = v + 1
				delete(t.sparse, k)
			}
		}
		t.dense[id] = at + 1
		return
	}
	if t.sparse == nil {
		t.sparse = map[int64]int32{}
	}
	t.sparse[id] = at
}
