package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/lock"
)

const (
	// screenWidth is the width of the output, in columns.
	screenWidth = 80
	// maxNameWidth leaves most of a row to the token and the holder.
	maxNameWidth = screenWidth * 3 / 8
)

// lockView is a lock as the operator's commands print it. Any client of the store may have
// written its strings.
type lockView struct {
	Name       string            `json:"name"`
	Token      uint64            `json:"token"`
	Mode       lock.Mode         `json:"mode,omitempty"`
	Holders    []holderView      `json:"holders"`
	Waiters    []waiterView      `json:"waiters"`
	Data       []byte            `json:"data,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`
	Error      string            `json:"error,omitempty"` // why the record cannot be read
	// Permits are the locks that a semaphore of this name has used, beginning with this one. Only
	// inspect sets them.
	Permits []lockView `json:"permits,omitempty"`
}

type holderView struct {
	ID        string        `json:"id"`
	Owner     string        `json:"owner"`
	TTL       time.Duration `json:"ttl_ns"`
	Heartbeat uint64        `json:"heartbeat"`
	// Renewed is the time of that heartbeat by the holder's clock, and Expired reports whether
	// its ttl has passed since then by ours.
	Renewed time.Time `json:"renewed,omitzero"`
	Expired bool      `json:"expired"`
}

type waiterView struct {
	Owner string    `json:"owner"`
	Mode  lock.Mode `json:"mode"`
	// ID and Expired are as in holderView. Only inspect sets them, for a writer that waits for readers,
	// because force-release can remove no other waiter.
	ID      string `json:"id,omitempty"`
	Expired bool   `json:"expired,omitempty"`
}

func viewOf(info lock.Info) lockView {
	v := lockView{
		Name: info.Name, Token: info.Token, Mode: info.Mode, Data: info.Data, Attributes: info.Attributes,
		Holders: []holderView{}, Waiters: []waiterView{}, // not null in JSON
	}
	for _, h := range info.Holders {
		v.Holders = append(v.Holders, holderViewOf(h))
	}
	for _, w := range info.Queue {
		if !expired(w.HolderInfo) {
			v.Waiters = append(v.Waiters, waiterView{Owner: w.Owner, Mode: w.Mode})
		}
	}
	return v
}

func holderViewOf(h lock.HolderInfo) holderView {
	return holderView{h.ID, h.Owner, h.TTL, h.Seq, h.Renewed, expired(h)}
}

// expired reports whether the ttl of h has passed since its last renewal, by this host's clock.
func expired(h lock.HolderInfo) bool { return !h.Renewed.IsZero() && time.Since(h.Renewed) > h.TTL }

// line describes h, which is a "holder" or a waiting "writer".
func (h holderView) line(role string) string {
	text := fmt.Sprintf("%s %s: %q, ttl %s", role, humanize.Line(h.ID), h.Owner, h.TTL)
	if h.Renewed.IsZero() {
		text += fmt.Sprintf(", heartbeat %d", h.Heartbeat)
	} else {
		text += ", renewed " + h.age() + " ago"
	}
	if h.Expired {
		text += ", expired"
	}
	return text + "\n"
}

// age returns the time since the last heartbeat, in one unit.
func (h holderView) age() string {
	if h.Renewed.IsZero() {
		return "-"
	}
	const day = 24 * time.Hour
	switch d := max(0, time.Since(h.Renewed)); {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 2*day:
		return fmt.Sprintf("%dh", d/time.Hour)
	default:
		return fmt.Sprintf("%dd", d/day)
	}
}

// latest returns the holder that has renewed last, or the zero value.
func (v lockView) latest() holderView {
	if len(v.Holders) == 0 {
		return holderView{}
	}
	return slices.MaxFunc(v.Holders, func(a, b holderView) int { return a.Renewed.Compare(b.Renewed) })
}

// state completes the sentence "the lock is".
func (v lockView) state() string {
	live := slices.DeleteFunc(slices.Clone(v.Holders), func(h holderView) bool { return h.Expired })
	switch {
	case v.Error != "":
		return "unreadable"
	case len(v.Holders) == 0:
		return "free"
	case len(live) == 0:
		return fmt.Sprintf("expired, last held by %q", v.latest().Owner)
	case v.Mode == lock.Shared:
		return "shared by " + humanize.Counted(len(live), "reader")
	}
	return fmt.Sprintf("held by %q", v.Holders[0].Owner)
}

func (v lockView) details() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Lock %q is %s. Its last token is %d.\n", v.Name, v.state(), v.Token)
	for _, h := range v.Holders {
		b.WriteString(h.line("holder"))
	}
	b.WriteString(waiterLines(v.Waiters))
	for _, key := range slices.Sorted(maps.Keys(v.Attributes)) {
		fmt.Fprintln(&b, humanize.Shorten(fmt.Sprintf("attribute %q: %q", key, v.Attributes[key]), screenWidth))
	}
	if len(v.Data) > 0 {
		size := humanize.Counted(len(v.Data), "byte")
		fmt.Fprintln(&b, humanize.Shorten(fmt.Sprintf("data, %s: %q", size, v.Data), screenWidth))
	}
	if len(v.Permits) > 0 {
		fmt.Fprintf(&b, "As a semaphore it has used %d permits:\n%s", len(v.Permits), table(v.Permits))
	}
	return b.String()
}

func waiterLines(waiters []waiterView) string {
	var b strings.Builder
	for i, w := range waiters {
		fmt.Fprintf(&b, "waiter %d: %q, %s", i+1, w.Owner, w.Mode)
		if w.ID != "" {
			fmt.Fprintf(&b, ", ID %s", humanize.Line(w.ID))
		}
		if w.Expired {
			b.WriteString(", expired")
		}
		b.WriteString("\n")
	}
	return b.String()
}

// table has one row for each lock.
func table(locks []lockView) string {
	if len(locks) == 0 {
		return "No locks found.\n"
	}
	rows := [][]string{{"LOCK", "TOKEN", "WAITERS", "RENEWED", "STATE"}}
	for _, v := range locks {
		name := humanize.Shorten(humanize.Line(v.Name), maxNameWidth)
		rows = append(rows, []string{name, strconv.FormatUint(v.Token, 10), strconv.Itoa(len(v.Waiters)), v.latest().age(), v.state()})
	}
	var b strings.Builder
	for _, line := range humanize.Table(rows, 1, 2, 3) {
		fmt.Fprintln(&b, humanize.Shorten(line, screenWidth))
	}
	return b.String()
}

// print writes value as JSON, or text within the width of the screen.
func (o *operator) print(out io.Writer, value any, text string) error {
	if o.json {
		return json.NewEncoder(out).Encode(value)
	}
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if humanize.Columns(line) > screenWidth {
			line = humanize.Wrap(line, screenWidth)
		}
		fmt.Fprintln(out, line) // run reports a failed write
	}
	return nil
}
