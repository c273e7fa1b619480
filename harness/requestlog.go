package harness

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/lockproof/lockproof/wire"
)

const (
	// Limits on the requests in an explanation: in total, and before the first grant. A library needs
	// more requests than a lock on a Store needs operations.
	maxRequestSteps       = 20
	maxRequestStepsBefore = 6
	// slowPerTTL is the fraction of the ttl from which the time that a message took is worth showing.
	slowPerTTL = 10
)

var (
	lockName = regexp.MustCompile(`lock-\d+`)
	// counter matches what differs between the replies to two polls, such as the rest of a ttl.
	counter = regexp.MustCompile(`\d{2,}`)
)

// requestsLeadingTo is like opsLeadingTo, for the requests of a library or a program. Which of them
// change the lock is unknown, so those of all clients are kept from the violation's first event on: a
// third client may have removed the lock.
func requestsLeadingTo(r *Result, log *wire.Log, redact func(string) string) []StoreOp {
	property := r.Violated()
	if property == nil {
		return nil
	}
	first := time.Duration(r.History[slices.Min(property.Events)].At)
	involved, from := involvedIn(r.History, property)
	var kept []wire.Request
	for _, q := range log.Since(0) {
		since := first
		if involved[q.Client] {
			since = time.Duration(from)
		}
		names := lockName.FindAllString(q.Text, -1)
		concerns := len(names) == 0 || property.Lock == "" || slices.Contains(names, property.Lock)
		if concerns && !q.Background && max(q.Sent, q.Delivered, q.Answered) >= since && int64(q.Sent) <= property.At {
			kept = append(kept, q)
		}
	}
	// The order of delivery is the one that the server saw.
	slices.SortStableFunc(kept, func(a, b wire.Request) int { return cmp.Compare(max(a.Sent, a.Delivered), max(b.Sent, b.Delivered)) })
	repeated, omitted := findPolls(kept, involved)
	var ops []StoreOp
	before := 0
	for i := len(kept) - 1; i >= 0 && len(ops) < maxRequestSteps; i-- {
		q := kept[i]
		early := max(q.Sent, q.Delivered, q.Answered) <= first
		if omitted[i] || early && before == maxRequestStepsBefore {
			continue
		}
		if early {
			before++
		}
		q.Text, q.Reply = redact(q.Text), redact(q.Reply)
		op := requestOp(q, r.Params.TTL/slowPerTTL)
		op.Repeated = repeated[i]
		ops = append(ops, op)
	}
	slices.Reverse(ops)
	return ops
}

// findPolls finds the series of a client's requests with the same operation and the same kind of reply.
// Other operations may come in between, since a poll can take several. For each request it returns how
// many of its series precede it, and whether to omit it: all but the last are, except for the first of
// an involved client.
func findPolls(requests []wire.Request, involved map[int]bool) (repeated []int, omitted []bool) {
	type series struct {
		client, server int
		op             string
	}
	outcome := func(q wire.Request) string {
		return fmt.Sprint(q.Delivered != 0, q.Answered != 0, counter.ReplaceAllString(q.Reply, "N"))
	}
	last := map[series]int{}
	repeated, omitted = make([]int, len(requests)), make([]bool, len(requests))
	for i, q := range requests {
		s := series{q.Client, q.Server, q.Op}
		if at, seen := last[s]; seen && outcome(requests[at]) == outcome(q) {
			repeated[i], omitted[at] = repeated[at]+1, repeated[at] > 0 || !involved[q.Client]
		}
		last[s] = i
	}
	return repeated, omitted
}

// requestOp returns a request as an operation at the time of its delivery. It says when the request was
// sent or answered, if the network or the server took longer than slow.
func requestOp(q wire.Request, slow time.Duration) StoreOp {
	op := StoreOp{From: q.Sent, To: max(q.Sent, q.Delivered), Client: q.Client, Op: q.Text, Outcome: cmp.Or(q.Reply, noResponse)}
	if q.Server > 0 {
		op.Key = fmt.Sprintf("(server %d)", q.Server)
	}
	note := func(text string) {
		if op.Resolution != "" {
			op.Resolution += ", "
		}
		op.Resolution += text
	}
	if q.Delivered == 0 {
		note("never delivered")
		return op
	}
	if q.Delivered-q.Sent > slow {
		note(fmt.Sprintf("sent at %.3fs", q.Sent.Seconds()))
	}
	switch {
	case q.Reply != "" && q.Answered == 0:
		note("reply never received")
	case q.Answered-q.Delivered > slow:
		note(fmt.Sprintf("reply received at %.3fs", q.Answered.Seconds()))
	}
	return op
}
