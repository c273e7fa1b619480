package wire

// This file says in words what a request does, where its Text does not; see Request.Gloss.

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// maxGloss leaves room for a long statement and its last parameters, which are often its condition.
const maxGloss = 5 * maxLine

// Glossed returns r with its glosses in the place of its texts.
func (r Request) Glossed() Request {
	r.Text, r.Reply = cmp.Or(r.Gloss, r.Text), cmp.Or(r.ReplyGloss, r.Reply)
	return r
}

// Redact passes each text of r that may have a secret through mask.
func (r *Request) Redact(mask func(string) string) {
	for _, text := range []*string{&r.Text, &r.Reply, &r.Gloss, &r.ReplyGloss, &r.Takes.Name, &r.Takes.Owner, &r.Releases.Name, &r.Releases.Owner} {
		*text = mask(*text)
	}
	if d := r.Deletes; d != nil { // copies of r share it, so it is replaced
		r.Deletes = &Deletion{From: mask(d.From)}
		for _, key := range d.Keys {
			r.Deletes.Keys = append(r.Deletes.Keys, mask(key))
		}
	}
}

// glossReply adds a gloss, unless that is empty, to the reply that a request has got.
func (c *Conn) glossReply(id ID, gloss string) {
	if gloss != "" {
		c.log.update(id, func(r *Request) { r.ReplyGloss = lineOf(gloss, maxGloss) })
	}
}

// A storeScript is a script of the reference lock's backend for Redis, named as the method that runs it.
type storeScript string

// storeScriptOf recognizes such a script by its text. It returns "" for any other.
func storeScriptOf(script string) storeScript {
	switch {
	case !strings.Contains(script, `local revision, value = 'revision' .. ARGV[1], 'value' .. ARGV[1]`):
		return ""
	case strings.Contains(script, "'HSET'"):
		return "CompareAndSwap"
	case strings.Contains(script, "'HDEL'"):
		return "Delete"
	}
	return "Get"
}

// request describes a call of s as the simulator's log would. It leaves out the channel and the notice for waiters.
func (s storeScript) request(args []string) string {
	const hash, suffix, old, record = 0, 1, 2, 6
	if s == "" {
		return ""
	}
	args = append(slices.Clip(args), make([]string, record+1)...) // the server will say if some are missing
	key := args[hash] + strings.TrimPrefix(args[suffix], ":")
	return tidy(StoreCall(0, string(s), key, args[old], []byte(args[record])).Text, maxGloss)
}

// reply describes what s returns: nothing after a write, and otherwise a revision and a record.
func (s storeScript) reply(v respValue) string {
	if s == "" || v.kind != '_' && len(v.items) != 2 {
		return ""
	}
	if v.kind == '_' {
		return "done"
	}
	found := "not found"
	if v.items[0].text != "" {
		found = tidy(StoreReply(v.items[0].text, []byte(v.items[1].text)), maxGloss)
	}
	if s == "Get" {
		return found
	}
	return "conflict, " + found
}

// batch describes the writes of DynamoDB's TransactWriteItems, each of which has the fields of a single request.
func (d dynamoDB) batch(body []byte) string {
	var r struct{ TransactItems []map[string]json.RawMessage }
	if d.op != "TransactWriteItems" || json.Unmarshal(body, &r) != nil {
		return ""
	}
	var parts []string
	for _, item := range r.TransactItems[:min(maxItems, len(r.TransactItems))] {
		for _, op := range slices.Sorted(maps.Keys(item)) {
			parts = append(parts, dynamoDB{op}.request(nil, item[op]).Text)
		}
	}
	return tidy(words(d.op, strings.Join(parts, "; ")), maxGloss)
}

// transactionPart matches a verb or a key in a transaction of Consul, or a part of one for etcd's JSON gateway.
var transactionPart = regexp.MustCompile(`"(?:Verb|Key)" ?: ?"([^"]*)"|"request_?((?i)put|delete|range)\w*"|"(success|failure)" ?: ?\[\s*\{`)

// transactionGloss names the operations of a transaction that is sent as JSON, whose path is the same for all.
func transactionGloss(method, path string, body []byte) string {
	if path != "/v1/txn" && !strings.HasSuffix(path, "/kv/txn") {
		return ""
	}
	parts := []string{method, path}
	for _, m := range transactionPart.FindAllStringSubmatch(string(body), maxItems) {
		parts = append(parts, m[1], strings.ToLower(m[2]), labeled("on ", m[3]))
	}
	return tidy(words(parts...), maxGloss)
}
