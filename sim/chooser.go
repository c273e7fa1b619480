package sim

import (
	"hash/fnv"
	"math/bits"
)

// hashName is FNV-1a. It must never change: seeds depend on it.
func hashName(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return h.Sum64()
}

// scramble is the finalizer of splitmix64 (Steele, Lea, Flood 2014).
func scramble(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// stream is the splitmix64 generator of one kind of choice.
type stream struct {
	hash  uint64 // of its name
	state uint64
}

func (s *stream) choose(n uint64) uint64 {
	s.state += 0x9e3779b97f4a7c15
	// Lemire's multiplication without its rejection step: the bias is below
	// n / 2^64, and the cost is fixed, whatever n.
	hi, _ := bits.Mul64(scramble(s.state), n)
	return hi
}

// Random makes every choice of a run; everything else is determined by the Config. It has a separate
// generator for each stream, seeded with the seed and the stream's name. It is not safe for
// concurrent use.
type Random struct {
	seed    uint64
	streams map[string]*stream // looked up, never ranged over
}

// NewRandom returns a Random. Any seed is valid.
func NewRandom(seed uint64) *Random {
	return &Random{seed: seed, streams: make(map[string]*stream, 16)}
}

// Choose returns a number in [0, n), or 0 if n is 0. The stream names what is chosen, so that one
// kind of choice does not depend on how many of another kind were made.
func (r *Random) Choose(stream string, n uint64) uint64 {
	if n <= 1 {
		return 0
	}
	return r.stream(stream).choose(n)
}

// stream returns the generator of one stream, so that the world needs to look it up
// only once.
func (r *Random) stream(name string) *stream {
	s, ok := r.streams[name]
	if !ok {
		hash := hashName(name)
		s = &stream{hash: hash, state: scramble(scramble(r.seed) ^ hash)}
		r.streams[name] = s
	}
	return s
}
