package report

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/harness"
	"github.com/lockproof/lockproof/history"
	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/linearizability/verdict"
)

// focus locates a violation on the timeline.
type focus struct {
	property string
	label    string
	lock     string
	at       int64 // the time of the violation
	// from and to bound the outlined region; contextFrom and contextTo also include the
	// events that led to it.
	from, to               int64
	contextFrom, contextTo int64
	// clients are those involved; none means all.
	clients []int
	// events are the counterexample, as indexes in the history.
	events        []int
	informational bool
}

// focusOf locates the violation of p. ok is false if p was not violated or has no location.
func focusOf(p verdict.Property, h history.Events) (f focus, ok bool) {
	if p.Verdict != verdict.Violation || p.Lock == "" && len(p.Events) == 0 && p.At == 0 {
		return focus{}, false
	}
	f = focus{property: p.Name, lock: p.Lock, at: clampTime(p.At), from: clampTime(p.At),
		to: clampTime(clampTime(p.At) + clampTime(p.Size)), informational: p.Informational}
	f.contextFrom, f.contextTo = f.from, f.to
	for _, at := range p.Events {
		if at < 0 || at >= len(h) {
			continue
		}
		e := &h[at]
		f.events = append(f.events, at)
		f.contextFrom, f.contextTo = min(f.contextFrom, clampTime(e.At)), max(f.contextTo, clampTime(e.At))
		f.lock = cmp.Or(f.lock, e.Lock)
		f.clients = appendNew(f.clients, e.Client)
	}
	if p.Size <= 0 {
		f.from, f.to = f.contextFrom, f.contextTo
	}
	if p.Name == verdict.Progress {
		f.clients = nil
	}
	f.label = p.Name
	if p.Size > 0 {
		f.label += ": " + humanize.Duration(time.Duration(p.Size))
	}
	return f, true
}

// fociOf locates all violations in a result: recovery first, informational ones last.
func fociOf(r *harness.Result) []focus {
	var counting, informational []focus
	for _, p := range r.Verdict.Properties {
		f, ok := focusOf(p, r.History)
		switch {
		case ok && p.Informational:
			informational = append(informational, f)
		case ok && p.Name == verdict.Recovery:
			counting = slices.Insert(counting, 0, f)
		case ok:
			counting = append(counting, f)
		}
	}
	return append(counting, informational...)
}

// name returns the page's label for f.
func (f *focus) name() string {
	if f.informational {
		return "informational"
	}
	return "the violation"
}

// class returns the CSS classes of the region of f.
func (f *focus) class() string {
	if f.informational {
		return "region informational"
	}
	return "region"
}

// window returns the initial viewport: f and its surroundings.
func (f *focus) window(ttl, end int64) (from, to int64) {
	ttl = clampTime(ttl)
	if ttl == 0 {
		ttl = max(int64(time.Second), end/20)
	}
	region := f.to - f.from
	// A counterexample may start long before the violation, with a hold that was renewed many times.
	limit := max(region*8, ttl*4)
	from = max(f.contextFrom, f.from-limit/2)
	to = min(f.contextTo, f.to+limit/2)
	pad := max((to-from)/5, (ttl*3/2-(to-from))/2)
	return max(0, from-pad), min(end, to+pad)
}
