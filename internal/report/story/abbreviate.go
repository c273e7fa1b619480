package story

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/lockproof/lockproof/internal/humanize"
	"github.com/lockproof/lockproof/internal/redact"
	"github.com/lockproof/lockproof/internal/wire"
)

// An abbreviator rewrites the texts of one story so that they are short, and the same in every run. The name that
// the harness made up for the lock of a probe becomes "lock", and a second one "lock2". A random id is named after the
// client that made it up, as in "c0#1". A timestamp is shown relative to the first one, as in "T+1.002s".
// The IDs of tasks stay as they are, whatever they look like, because the user needs them to search the program's logs.
type abbreviator struct {
	secrets *redact.Redactor
	locks   []string
	ids     map[string]string
	epoch   time.Time
	// times has the time that each relative timestamp stands for.
	times map[string]time.Duration
	// ofTasks has the parts of the tasks' IDs that look like timestamps or random ids.
	ofTasks map[string]bool
	// values has the values of each field of a JSON record, up to two.
	values map[string][]string
	// texts has the results of text so far. A long story repeats few texts many times.
	texts map[string]string
}

// namespacePattern matches the namespace of a run on a real server.
const namespacePattern = `lockproof[-_][[:xdigit:]]{16}`

var (
	namespace = regexp.MustCompile(namespacePattern)
	probeLock = regexp.MustCompile(`(?:` + namespacePattern + `[-_:/.]?)?(lock-\d{6,})`)
	// randomID matches a UUID, a long hexadecimal number, or what a request log leaves of an id or of a revision
	// of the reference lock.
	randomID  = regexp.MustCompile(`\b[A-Z2-7]{13}-\d+-[A-Z2-7][\w.]{8,24}\w|\b[[:xdigit:]]{8}(?:-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}\b|(?:0x)?[[:alnum:]]{4}\.\.[[:alnum:]]{4}|\b[[:xdigit:]]{8}\.\.\.|\b[[:xdigit:]]{8,}\b`)
	timestamp = regexp.MustCompile(`\b\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+|,\d{3}\b)?(?:Z|[+-]\d\d(?::?\d\d)?)?|\b1[5-9]\d{8}(?:\.\d+|(?:\d{3}){0,3})\b|\b0x41d[6-d][[:xdigit:]]{12}\b`)
	// stump matches the beginning of a number or an id whose end a request log has cut off, unless it is a shortID.
	stump   = regexp.MustCompile(`\b[\w.:+-]*\d[\w.:+-]*\.\.\.`)
	shortID = regexp.MustCompile(`\b[[:xdigit:]]{8}\.\.\.$`)
	// mayBeNumber matches what randomID takes for an id, but is more likely a duration, a count or a word.
	mayBeNumber = regexp.MustCompile(`^(\d{1,15}|[a-fA-F]{1,15})$`)
	jsonField   = regexp.MustCompile(`"(\w+)":("[^"]*"|[\w.+-]+),?`)
	jsonKey     = regexp.MustCompile(`,?"\w+":`)
)

// newAbbreviator returns an abbreviator for the locks, the IDs of the tasks and the requests of a story.
func newAbbreviator(locks, tasks []string, requests []wire.Request) *abbreviator {
	a := &abbreviator{secrets: redact.FromProcess(), locks: locks, ids: map[string]string{}, values: map[string][]string{}}
	a.ofTasks, a.times, a.texts = map[string]bool{}, map[string]time.Duration{}, map[string]string{"": ""}
	for _, task := range slices.Compact(slices.Sorted(slices.Values(tasks))) {
		forms := task + " " + wire.Shorten(task) // the second is how a request log has the ID
		for _, part := range slices.Concat(timestamp.FindAllString(forms, -1), randomID.FindAllString(forms, -1)) {
			a.ofTasks[part] = true
		}
	}
	issued := map[string]int{} // by author
	for _, q := range requests {
		text := a.names(withoutStumps(q.Text + " " + q.Reply))
		for _, id := range randomID.FindAllString(text, -1) {
			if a.ids[id] == "" && !a.ofTasks[id] && !mayBeNumber.MatchString(id) {
				author := authorOf(requests, id)
				issued[author]++
				a.ids[id] = author + "#" + strconv.Itoa(issued[author])
			}
		}
		for _, m := range jsonField.FindAllStringSubmatch(text, -1) {
			if seen := a.values[m[1]]; len(seen) < 2 {
				a.values[m[1]] = appendNew(seen, m[2])
			}
		}
	}
	return a
}

// authorOf names the client that made up an id: the only one that sent it without having been told it.
func authorOf(requests []wire.Request, id string) string {
	var authors []int
	told := map[int]bool{}
	for i := range requests {
		q := &requests[i]
		if !told[q.Client] && strings.Contains(q.Text, id) {
			authors = appendNew(authors, q.Client)
		}
		told[q.Client] = told[q.Client] || strings.Contains(q.Reply, id)
	}
	if len(authors) != 1 {
		return "id"
	}
	return Name(authors[0])
}

// names shortens the names of the lock and the namespace, and timestamps.
func (a *abbreviator) names(text string) string {
	text = probeLock.ReplaceAllStringFunc(text, func(found string) string {
		switch i := slices.Index(a.locks, probeLock.FindStringSubmatch(found)[1]); i {
		case -1:
			return found
		case 0:
			return "lock"
		default:
			return "lock" + strconv.Itoa(i+1)
		}
	})
	return timestamp.ReplaceAllStringFunc(namespace.ReplaceAllString(text, "ns"), a.relative)
}

// text abbreviates a message, and removes credentials and control characters from it.
func (a *abbreviator) text(text string) string {
	short, known := a.texts[text]
	if known {
		return short
	}
	if short = a.secrets.String(text); mayHaveID(short) {
		short = randomID.ReplaceAllStringFunc(a.names(short), func(id string) string { return cmp.Or(a.ids[id], id) })
	}
	a.texts[text] = humanize.Line(short)
	return a.texts[text]
}

// mayHaveID reports whether text has a hyphen, two dots or eight hexadecimal digits in a row. Every name, timestamp
// and random id has one of these, and their patterns take much longer to try.
func mayHaveID(text string) bool {
	const shortest = 8
	digits := 0
	for _, r := range text {
		if digits++; !unicode.Is(unicode.ASCII_Hex_Digit, r) {
			digits = 0
		}
		if digits == shortest {
			return true
		}
	}
	return strings.Contains(text, "-") || strings.Contains(text, "..")
}

// longRecord is the length from which a request does not fit on a line beside its time and client.
const longRecord = 50

// request abbreviates a request or reply. Of a long JSON record it keeps the fields that change during the
// story, name a client, or are flags that are set.
func (a *abbreviator) request(text string) string {
	text = inlineParameters(a.text(withoutStumps(a.secrets.String(text))))
	if len(text) > longRecord {
		changing := jsonField.ReplaceAllStringFunc(text, func(field string) string {
			if m := jsonField.FindStringSubmatch(field); len(a.values[m[1]]) == 1 && m[2] != "true" && !strings.Contains(field, "#") {
				return ""
			}
			return field
		})
		if jsonField.MatchString(changing) {
			text = strings.ReplaceAll(changing, ",}", "}")
		}
	}
	// Spaces between fields let a record wrap.
	return jsonKey.ReplaceAllStringFunc(text, func(key string) string { return strings.NewReplacer(",", " ", `"`, "").Replace(key) })
}

// withoutStumps removes what is left of the values that were cut. Different values often begin alike.
func withoutStumps(text string) string {
	if !strings.Contains(text, "...") {
		return text
	}
	return stump.ReplaceAllStringFunc(text, func(found string) string {
		if shortID.MatchString(found) {
			return found
		}
		return "..."
	})
}

var (
	placeholder = regexp.MustCompile(`\$\d+`)
	parameter   = regexp.MustCompile(` (\$\d+)=("[^"]*"|\S*)`)
)

// inlineParameters rewrites "WHERE a = $1 with $1=7" as "WHERE a = 7".
func inlineParameters(text string) string {
	i := strings.LastIndex(text, " with $1=")
	if i < 0 {
		return text
	}
	values := map[string]string{}
	for _, m := range parameter.FindAllStringSubmatch(text[i:], -1) {
		values[m[1]] = m[2]
	}
	return placeholder.ReplaceAllStringFunc(text[:i], func(name string) string { return cmp.Or(values[name], name) })
}

// relative returns a timestamp relative to the first one, or unchanged if it is none or belongs to a task's ID.
func (a *abbreviator) relative(text string) string {
	if a.ofTasks[text] {
		return text
	}
	t, ok := parseTimestamp(text)
	if ok && a.epoch.IsZero() {
		a.epoch = t
	}
	// A number that is further off is more likely an id than a skewed clock.
	const maxOffset = 30 * 24 * time.Hour
	d := t.Sub(a.epoch)
	if !ok || d.Abs() > maxOffset {
		return text
	}
	// Milliseconds are enough, unless another time rounds to the same.
	for _, unit := range []time.Duration{time.Millisecond, time.Microsecond, time.Nanosecond} {
		label := offsetLabel(d.Round(unit))
		if other, taken := a.times[label]; !taken || other == d {
			a.times[label] = d
			return label
		}
	}
	return text
}

// offsetLabel returns "T" with an offset, as in "T+1.25s".
func offsetLabel(d time.Duration) string {
	if d == 0 {
		return "T"
	}
	return "T" + strings.TrimSuffix(strings.TrimRight(fmt.Sprintf("%+.9f", d.Seconds()), "0"), ".") + "s"
}

// parseTimestamp parses a date and time, or a Unix time in seconds or any of their thousandths. In
// hexadecimal, it is the float64 in which a binary protocol sends the seconds.
func parseTimestamp(text string) (time.Time, bool) {
	if digits, isBinary := strings.CutPrefix(text, "0x"); isBinary {
		bits, err := strconv.ParseUint(digits, 16, 64)
		seconds, fraction := math.Modf(math.Float64frombits(bits))
		return time.Unix(int64(seconds), int64(fraction*1e9)), err == nil
	}
	if strings.Contains(text, ":") {
		for _, zone := range []string{"Z07:00", "Z0700", "Z07", ""} {
			if t, err := time.Parse("2006-01-02T15:04:05"+zone, strings.Replace(text, " ", "T", 1)); err == nil {
				return t, true
			}
		}
		return time.Time{}, false
	}
	const digits = 19 // of a Unix time in nanoseconds
	ns, err := strconv.ParseInt((strings.Replace(text, ".", "", 1) + strings.Repeat("0", digits))[:digits], 10, 64)
	return time.Unix(0, ns), err == nil
}

func appendNew[T comparable](all []T, one T) []T {
	if slices.Contains(all, one) {
		return all
	}
	return append(all, one)
}
