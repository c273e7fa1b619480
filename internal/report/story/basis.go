package story

// This file finds what a short story must not lose: the read on which a wrong write rested, and the words that tell
// a long statement from the others.

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/internal/wire"
)

// A requestKey identifies a request of a run.
type requestKey struct {
	client int
	sent   time.Duration
	text   string
}

func keyOf(q *wire.Request) requestKey { return requestKey{q.Client, q.Sent, q.Text} }

// findBases sets x.bases, and adds to x.requests the reads that it lacks. all has the requests of the whole run.
//
// A write is taken for wrong if it took effect while the lock was a rival's. Of each client,
// the last such write that directly follows a read is kept, together with that read.
func (x *excerpt) findBases(all []wire.Request) {
	told := map[requestKey]bool{}
	for i := range x.requests {
		told[keyOf(&x.requests[i])] = true
	}
	previous, pairs := map[int]*wire.Request{}, map[int][2]*wire.Request{}
	for i := range all {
		q := &all[i]
		if q.Class == "" || q.Background {
			continue
		}
		read := previous[q.Client]
		previous[q.Client] = q
		rests := q.Class == fault.Writes && read != nil && read.Class == fault.Reads && read.Answered > 0 && told[keyOf(q)]
		if at := q.TookEffect(); rests && at > 0 && at <= x.to && x.isRivals(q.Client, at) {
			pairs[q.Client] = [2]*wire.Request{read, q}
		}
	}
	x.bases = map[requestKey]bool{}
	for _, pair := range pairs {
		read := pair[0]
		x.bases[keyOf(read)], x.bases[keyOf(pair[1])] = true, true
		if !told[keyOf(read)] {
			i := slices.IndexFunc(x.requests, func(q wire.Request) bool { return keyOf(&q) == keyOf(pair[1]) })
			x.requests = slices.Insert(x.requests, i, *read)
		}
	}
}

// isRivals reports whether another client holds the lock at a time or just after it, unless the given one has succeeded it.
func (x *excerpt) isRivals(client int, at time.Duration) bool {
	return x.holding.Any(at, min(at+x.slow, x.to), func(rival *Span) bool {
		return rival.Client != client && !x.holding.Any(at, at, func(own *Span) bool { return own.Client == client && own.From > rival.From })
	})
}

// literal matches a word with a quoted value.
var literal = regexp.MustCompile(`['"]\w`)

// setHighlights sets the highlights of the long requests. They are the words that the most similar other request
// lacks, and then the quoted values, each with the two words before it, as in "state = 'BLOCKED'".
func setHighlights(lines []*Line) {
	shapes := map[*Line][]string{}
	for _, l := range lines {
		if l.IsMessage() && len(l.Text) > longRecord {
			shapes[l] = strings.Fields(varying.ReplaceAllString(l.Text, "#"))
		}
	}
	for l, own := range shapes {
		var differing []int
		for _, other := range lines {
			var lacking []int
			for i, word := range own {
				if !slices.Contains(shapes[other], word) {
					lacking = append(lacking, i)
				}
			}
			if n := len(lacking); n > 0 && n <= len(own)/2 && (differing == nil || n < len(differing)) {
				differing = lacking
			}
		}
		words := strings.Fields(l.Text)
		var order []int
		weight := func(i int) (w int) {
			if slices.Contains(differing, i) {
				w += 2
			}
			if literal.MatchString(words[i]) {
				w++
			}
			return w
		}
		for i := range words {
			if weight(i) > 0 {
				order = append(order, i)
			}
		}
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(weight(b), weight(a)) })
		for _, i := range order {
			l.Highlights = append(l.Highlights, strings.Join(words[max(0, i-2):i+1], " "))
		}
	}
}
