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
	// maxNameWidth leaves half of a row to the token and the holder.
	maxNameWidth = screenWidth / 2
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
}

type holderView struct {
	ID        string        `json:"id"`
	Owner     string        `json:"owner"`
	TTL       time.Duration `json:"ttl_ns"`
	Heartbeat uint64        `json:"heartbeat"`
}

type waiterView struct {
	Owner string    `json:"owner"`
	Mode  lock.Mode `json:"mode"`
}

func viewOf(info lock.Info) lockView {
	v := lockView{
		Name: info.Name, Token: info.Token, Mode: info.Mode, Data: info.Data, Attributes: info.Attributes,
		Holders: []holderView{}, Waiters: []waiterView{}, // not null in JSON
	}
	for _, h := range info.Holders {
		v.Holders = append(v.Holders, holderView{h.ID, h.Owner, h.TTL, h.Seq})
	}
	for _, w := range info.Queue {
		v.Waiters = append(v.Waiters, waiterView{w.Owner, w.Mode})
	}
	return v
}

func (h holderView) String() string {
	return fmt.Sprintf("holder %s: %q, ttl %s, heartbeat %d", humanize.Line(h.ID), h.Owner, h.TTL, h.Heartbeat)
}

// state completes the sentence "the lock is".
func (v lockView) state() string {
	switch {
	case v.Error != "":
		return "unreadable"
	case len(v.Holders) == 0:
		return "free"
	case v.Mode == lock.Shared:
		return "shared by " + humanize.Counted(len(v.Holders), "reader")
	}
	return fmt.Sprintf("held by %q", v.Holders[0].Owner)
}

func (v lockView) details() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Lock %q is %s. Its last token is %d.\n", v.Name, v.state(), v.Token)
	for _, h := range v.Holders {
		fmt.Fprintf(&b, "%s\n", h)
	}
	for i, w := range v.Waiters {
		fmt.Fprintf(&b, "waiter %d: %q, %s\n", i+1, w.Owner, w.Mode)
	}
	for _, key := range slices.Sorted(maps.Keys(v.Attributes)) {
		fmt.Fprintln(&b, shorten(fmt.Sprintf("attribute %q: %q", key, v.Attributes[key]), screenWidth))
	}
	if len(v.Data) > 0 {
		size := humanize.Counted(len(v.Data), "byte")
		fmt.Fprintln(&b, shorten(fmt.Sprintf("data, %s: %q", size, v.Data), screenWidth))
	}
	return b.String()
}

// table has one row for each lock.
func table(locks []lockView) string {
	if len(locks) == 0 {
		return "No locks found.\n"
	}
	type row struct{ name, token, waiters, state string }
	rows := []row{{"LOCK", "TOKEN", "WAITERS", "STATE"}}
	for _, v := range locks {
		name := shorten(humanize.Line(v.Name), maxNameWidth)
		rows = append(rows, row{name, strconv.FormatUint(v.Token, 10), strconv.Itoa(len(v.Waiters)), v.state()})
	}
	nameWidth, tokenWidth := 0, 0
	for _, r := range rows {
		nameWidth, tokenWidth = max(nameWidth, humanize.Columns(r.name)), max(tokenWidth, len(r.token))
	}
	var b strings.Builder
	for _, r := range rows {
		padding := strings.Repeat(" ", nameWidth-humanize.Columns(r.name))
		line := fmt.Sprintf("%s%s  %*s  %7s  %s", r.name, padding, tokenWidth, r.token, r.waiters, r.state)
		fmt.Fprintln(&b, shorten(line, screenWidth))
	}
	return b.String()
}

// shorten cuts s to width columns, and marks the cut.
func shorten(s string, width int) string {
	if humanize.Columns(s) <= width {
		return s
	}
	end := 0
	for i := range s {
		if humanize.Columns(s[:i]) >= width {
			break
		}
		end = i
	}
	return s[:end] + "…"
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
