package dynamodb_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"pgregory.net/rapid"
)

// generator generates the expressions of one request and records their
// placeholders.
type generator struct {
	t      *rapid.T
	names  object
	values object
}

func (w *generator) one(of ...string) string { return rapid.SampledFrom(of).Draw(w.t, "choice") }

// rarely is true about once in 31 draws.
func (w *generator) rarely() bool { return rapid.IntRange(0, 30).Draw(w.t, "rarely") == 7 }

var numbers = []string{"0", "1", "-1", "2", "1.50", "-0.0", "1E2", "0010", "99999999999999999999999999999999999999", "1E-130", "9E125"}

// anyValue generates a value nested at most depth levels.
func (w *generator) anyValue(depth int) object {
	texts := []string{"a", "b", "ab", "abc", "é", ""}
	binary := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	kinds := []string{"S", "S", "N", "N", "N", "B", "BOOL", "NULL", "SS", "NS", "BS"}
	if depth > 0 {
		kinds = append(kinds, "L", "L", "M", "M")
	}
	switch kind := w.one(kinds...); kind {
	case "S":
		return object{kind: w.one(texts...)}
	case "N":
		return object{kind: w.one(numbers...)}
	case "B":
		return object{kind: binary(w.one(texts...))}
	case "BOOL":
		return object{kind: w.one("", "x") == ""}
	case "NULL":
		return object{kind: !w.rarely()}
	case "L":
		list := []object{}
		for range rapid.IntRange(0, 3).Draw(w.t, "length") {
			list = append(list, w.anyValue(depth-1))
		}
		return object{kind: list}
	case "M":
		fields := object{}
		for range rapid.IntRange(0, 2).Draw(w.t, "fields") {
			fields[w.one("x", "y")] = w.anyValue(depth - 1)
		}
		return object{kind: fields}
	default:
		set := []string{}
		for range rapid.IntRange(1, 3).Draw(w.t, "size") {
			e := map[string]string{"SS": w.one(texts...), "NS": w.one(numbers[:5]...), "BS": binary(w.one(texts...))}[kind]
			if !slices.Contains(set, e) || w.rarely() {
				set = append(set, e)
			}
		}
		if w.rarely() {
			set = []string{}
		}
		return object{kind: set}
	}
}

// row generates the non-key attributes of an item.
func (w *generator) row() object {
	row := object{}
	for _, name := range []string{"a", "b", "l", "m"} {
		switch {
		case w.one("", "x") == "":
		case name == "l":
			row[name] = object{"L": []object{w.anyValue(1), w.anyValue(0)}}
		case name == "m":
			row[name] = object{"M": object{"x": w.anyValue(1)}}
		default:
			row[name] = w.anyValue(1)
		}
	}
	return row
}

func (w *generator) key() object {
	if w.rarely() {
		return object{w.one("k", "other"): w.anyValue(0)}
	}
	return object{"k": object{"S": w.one("1", "2")}}
}

func (w *generator) path() string { return w.alias(w.plainPath()) }

func (w *generator) plainPath() string {
	if w.rarely() {
		return w.one("owner", "#undefined", "l[99]", "a.b.c", "m[0]", "l.x", "k", "_a", "a1", "l[-1]", "size", "")
	}
	return w.one("a", "b", "l", "m", "a", "b", "m.x", "m.y", "l[0]", "l[1]", "l[7]", "c")
}

// alias may replace the first name of a path with a placeholder.
func (w *generator) alias(path string) string {
	if w.one("", "x") == "" && strings.ContainsAny(path[:min(1, len(path))], "ablmc") && !strings.HasPrefix(path, "a1") {
		first, rest := path[:1], path[1:]
		w.names["#"+first] = first
		path = "#" + first + rest
	}
	return path
}

func (w *generator) value() string {
	if w.rarely() {
		return ":undefined"
	}
	name := fmt.Sprintf(":v%d", len(w.values))
	w.values[name] = w.anyValue(1)
	return name
}

// valueOf generates a value that almost always has one of the given kinds.
func (w *generator) valueOf(kinds ...string) string {
	for {
		name := w.value()
		v, _ := w.values[name].(object)
		if slices.ContainsFunc(kinds, func(kind string) bool { return v[kind] != nil }) || w.rarely() {
			return name
		}
		delete(w.values, name)
	}
}

func (w *generator) operand() string {
	switch w.one("path", "path", "value", "value", "size") {
	case "path":
		return w.path()
	case "size":
		return "size(" + w.path() + ")"
	}
	return w.value()
}

func (w *generator) condition(depth int) string {
	choice := w.one("compare", "compare", "exists", "exists", "type", "begins", "contains", "between", "in", "and", "or", "not", "parentheses")
	if depth == 0 && slices.Contains([]string{"and", "or", "not", "parentheses"}, choice) {
		choice = "exists"
	}
	switch choice {
	case "exists":
		return w.one("attribute_exists", "attribute_not_exists") + "(" + w.path() + ")"
	case "type":
		name := fmt.Sprintf(":v%d", len(w.values))
		w.values[name] = object{"S": w.one("S", "N", "L", "M", "SS", "BOOL", "NULL", "X")}
		return "attribute_type(" + w.path() + ", " + name + ")"
	case "begins":
		return "begins_with(" + w.path() + ", " + w.operand() + ")"
	case "contains":
		return "contains(" + w.path() + ", " + w.operand() + ")"
	case "between":
		return w.operand() + " BETWEEN " + w.operand() + " AND " + w.operand()
	case "in":
		return w.operand() + " IN (" + w.operand() + ", " + w.operand() + ")"
	case "and", "or":
		return w.condition(depth-1) + " " + choice + " " + w.condition(depth-1)
	case "not":
		return "NOT " + w.condition(depth-1)
	case "parentheses":
		return "(" + w.condition(depth-1) + ")"
	}
	return w.operand() + " " + w.one("=", "=", "<>", "<", "<=", ">", ">=") + " " + w.operand()
}

func (w *generator) written(depth int) string {
	choice := w.one("path", "value", "value", "if", "append", "sum")
	if depth == 0 && choice != "path" {
		choice = "value"
	}
	switch choice {
	case "path":
		return w.path()
	case "if":
		return "if_not_exists(" + w.path() + ", " + w.written(depth-1) + ")"
	case "append":
		return "list_append(" + w.one("l", w.path()) + ", " + w.valueOf("L") + ")"
	case "sum":
		return w.one("a", "b", "if_not_exists("+w.path()+", "+w.valueOf("N")+")") + w.one(" + ", " - ") + w.valueOf("N")
	}
	return w.value()
}

// target generates a path to update, which rarely overlaps another.
func (w *generator) target(taken map[string]bool) string {
	for {
		path := w.plainPath()
		if name := (path + " ")[:1]; !taken[name] || w.rarely() {
			taken[name] = true
			return w.alias(path)
		}
	}
}

func (w *generator) update() string {
	taken := map[string]bool{}
	var sections []string
	for _, section := range []string{"SET", "REMOVE", "ADD", "DELETE"} {
		if w.one("", "x") == "" && (section != "DELETE" || sections != nil) {
			continue
		}
		var actions []string
		for range rapid.IntRange(1, 2).Draw(w.t, "actions") {
			switch section {
			case "SET":
				actions = append(actions, w.target(taken)+" = "+w.written(1))
			case "REMOVE":
				actions = append(actions, w.target(taken))
			case "ADD":
				actions = append(actions, w.target(taken)+" "+w.valueOf("N", "N", "SS", "NS", "BS"))
			default:
				actions = append(actions, w.target(taken)+" "+w.valueOf("SS", "NS", "BS"))
			}
		}
		sections = append(sections, section+" "+strings.Join(actions, ", "))
	}
	return strings.Join(sections, " ")
}

// anyRequest generates a request for one of two items.
func anyRequest(t *rapid.T) (operation string, request object) {
	w := &generator{t, object{}, object{}}
	request = object{}
	operation = w.one("PutItem", "PutItem", "UpdateItem", "UpdateItem", "UpdateItem", "DeleteItem", "GetItem", "Scan")
	switch operation {
	case "GetItem":
		request["Key"], request["ConsistentRead"] = w.key(), true
		if w.one("", "x") == "" {
			request["ProjectionExpression"] = w.path() + ", " + w.path()
		}
	case "Scan":
		request["ConsistentRead"], request["FilterExpression"] = true, w.condition(2)
	case "PutItem":
		item := w.row()
		for name, v := range w.key() {
			item[name] = v
		}
		request["Item"] = item
	default:
		request["Key"] = w.key()
	}
	if operation == "UpdateItem" && !w.rarely() {
		request["UpdateExpression"] = w.update()
	}
	if operation != "GetItem" && operation != "Scan" {
		if w.one("", "x") == "" {
			request["ConditionExpression"] = w.condition(2)
		}
		request["ReturnValuesOnConditionCheckFailure"] = w.one("ALL_OLD", "NONE")
		returns := []string{"NONE", "ALL_OLD"}
		if request["UpdateExpression"] != nil || w.rarely() && operation != "UpdateItem" {
			returns = append(returns, "ALL_NEW", "UPDATED_OLD", "UPDATED_NEW")
		}
		request["ReturnValues"] = w.one(returns...)
	}
	if w.rarely() {
		w.names["#unused"] = "a"
	}
	if len(w.names) > 0 {
		request["ExpressionAttributeNames"] = w.names
	}
	if len(w.values) > 0 {
		request["ExpressionAttributeValues"] = w.values
	}
	return operation, request
}
