package dynamodb

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// action is one change of an update.
type action struct {
	section string // set, remove, add or delete
	path    path
	operand expression // none for remove
}

// update parses an update expression.
func (p *parameters) update(text *string) ([]action, error) {
	if text == nil {
		return nil, nil
	}
	in := newParser("UpdateExpression", *text, p)
	var actions []action
	seen := map[string]bool{}
	for in.err == nil && len(in.tokens) > 0 {
		section := strings.ToLower(in.peek())
		switch section {
		case "set", "remove", "add", "delete":
			in.next()
		default:
			in.unexpected()
		}
		if seen[section] {
			in.fail("The %q section can only be used once in an update expression", strings.ToUpper(section))
		}
		seen[section] = true
		actions = append(actions, in.action(section))
		for in.accept(",") {
			actions = append(actions, in.action(section))
		}
	}
	var paths []path
	for _, a := range actions {
		paths = append(paths, a.path)
	}
	in.checkDisjoint(paths)
	return actions, in.end()
}

func (p *parser) action(section string) action {
	a := action{section: section, path: p.path()}
	switch section {
	case "set":
		p.expect("=")
		a.operand = p.setOperand()
		if op := p.peek(); op == "+" || op == "-" {
			p.next()
			a.operand = expression{op: op, args: []expression{a.operand, p.setOperand()}}
			p.needKind(op, a.operand.args[0], kindNumber)
			p.needKind(op, a.operand.args[1], kindNumber)
		}
	case "add":
		a.operand = p.literal()
		p.needKind("ADD", a.operand, kindNumber, kindStrings, kindNumbers, kindBinaries)
	case "delete":
		a.operand = p.literal()
		p.needKind("DELETE", a.operand, kindStrings, kindNumbers, kindBinaries)
	}
	return a
}

func (p *parser) literal() expression {
	if !strings.HasPrefix(p.peek(), ":") {
		p.unexpected()
	}
	return p.operand()
}

// setOperand parses an operand of SET.
func (p *parser) setOperand() expression {
	if !p.atCall() {
		return p.operand()
	}
	e := expression{op: p.next()}
	e.args = p.arguments(p.setOperand)
	switch e.op {
	case "if_not_exists":
		if p.count(e, 2) {
			p.needPath(e.op, e.args[0])
			p.distinct(e)
		}
	case "list_append":
		if p.count(e, 2) {
			p.needKind(e.op, e.args[0], kindList)
			p.needKind(e.op, e.args[1], kindList)
		}
	case "attribute_exists", "attribute_not_exists", "attribute_type", "begins_with", "contains", "size":
		p.fail("The function is not allowed in an update expression; function: %s", e.op)
	default:
		p.fail("Invalid function name; function: %s", e.op)
	}
	return e
}

// checkDisjoint fails if one path is a prefix of another, or if two paths use the
// same value as a list and as a map.
func (p *parser) checkDisjoint(paths []path) {
	for i, a := range paths {
		for _, b := range paths[:i] {
			same := 0
			for same < min(len(a), len(b)) && a[same] == b[same] {
				same++
			}
			if same == min(len(a), len(b)) {
				p.fail("Two document paths overlap with each other; must remove or rewrite one of these paths")
			} else if a[same].index < 0 != (b[same].index < 0) {
				p.fail("Two document paths conflict with each other; must remove or rewrite one of these paths")
			}
		}
	}
}

// projection parses a projection expression.
func (p *parameters) projection(text *string) ([]path, error) {
	if text == nil {
		return nil, nil
	}
	in := newParser("ProjectionExpression", *text, p)
	paths := []path{in.path()}
	for in.accept(",") {
		paths = append(paths, in.path())
	}
	in.checkDisjoint(paths)
	return paths, in.end()
}

// project returns the parts of v at paths, and whether there are any.
func project(v value, paths []path) (part value, exists bool) {
	next := map[step][]path{}
	for _, p := range paths {
		if len(p) == 0 {
			return v, true
		}
		next[p[0]] = append(next[p[0]], p[1:])
	}
	part = value{kind: v.kind, fields: map[string]value{}}
	for _, s := range slices.SortedFunc(maps.Keys(next), compareSteps) {
		inner, exists := path{s}.lookup(v)
		if exists {
			inner, exists = project(inner, next[s])
		}
		switch {
		case !exists:
		case s.index < 0:
			part.fields[s.name] = inner
		default:
			part.list = append(part.list, inner)
		}
	}
	return part, len(part.fields)+len(part.list) > 0
}

func compareSteps(a, b step) int {
	return cmp.Or(cmp.Compare(a.index, b.index), strings.Compare(a.name, b.name))
}

func comparePaths(a, b path) int { return slices.CompareFunc(a, b, compareSteps) }

// apply returns the item after an update. All operands are evaluated on the
// original item.
func apply(actions []action, row item) (item, error) {
	type assignment struct {
		path  path
		value value
	}
	var order []assignment
	for _, a := range actions {
		v, err := a.result(row)
		if err != nil {
			return nil, err
		}
		order = append(order, assignment{a.path, v})
	}
	// List elements are set in index order and removed in reverse order, so that
	// every index refers to the original item.
	slices.SortFunc(order, func(a, b assignment) int {
		removesA, removesB := a.value.kind == "", b.value.kind == ""
		switch {
		case removesA && removesB:
			return comparePaths(b.path, a.path)
		case removesA:
			return 1
		case removesB:
			return -1
		}
		return comparePaths(a.path, b.path)
	})
	after := value{kind: kindMap, fields: row}
	for _, a := range order {
		var err error
		if after, err = assign(after, a.path, a.value); err != nil {
			return nil, err
		}
	}
	return after.fields, nil
}

// result returns the new value at the action's path. A value without a kind means
// removal.
func (a *action) result(row item) (value, error) {
	old, exists := a.path.lookup(value{kind: kindMap, fields: row})
	switch a.section {
	case "set":
		return a.operand.evaluate(row)
	case "remove":
		return value{}, nil
	}
	by := a.operand.value
	switch {
	case !exists && a.section == "delete":
		return value{}, nil
	case !exists:
		return by, nil
	case old.kind != by.kind:
		return value{}, errOperand
	case by.kind == kindNumber:
		return add(old, by, false)
	}
	after := value{kind: old.kind}
	for _, e := range old.list {
		if a.section == "add" || !by.has(e) {
			after.list = append(after.list, e)
		}
	}
	for _, e := range by.list {
		if a.section == "add" && !old.has(e) {
			after.list = append(after.list, e)
		}
	}
	if len(after.list) == 0 {
		return value{}, nil // there are no empty sets
	}
	return after, nil
}

var errOperand = invalid("An operand in the update expression has an incorrect data type")

// evaluate returns the value that SET writes.
func (e *expression) evaluate(row item) (value, error) {
	switch e.op {
	case opPath, opValue:
		v, exists := e.resolve(row)
		if !exists {
			return v, invalid("The provided expression refers to an attribute that does not exist in the item")
		}
		return v, nil
	case "if_not_exists":
		other, err := e.args[1].evaluate(row) // must exist even if it is not used
		if v, exists := e.args[0].resolve(row); exists && err == nil {
			return v, nil
		}
		return other, err
	}
	a, err := e.args[0].evaluate(row)
	if err != nil {
		return a, err
	}
	b, err := e.args[1].evaluate(row)
	switch {
	case err != nil:
		return b, err
	case e.op == "list_append" && a.kind == kindList && b.kind == kindList:
		return value{kind: kindList, list: slices.Concat(a.list, b.list)}, nil
	case e.op != "list_append" && a.kind == kindNumber && b.kind == kindNumber:
		return add(a, b, e.op == "-")
	}
	return value{}, errOperand
}

// assign returns a copy of in with v at path p. A v without a kind removes the
// path.
func assign(in value, p path, v value) (value, error) {
	if len(p) == 0 {
		return v, nil
	}
	s, rest := p[0], p[1:]
	old, exists := path{s}.lookup(in)
	if fits := in.kind == kindMap == (s.index < 0) && (in.kind == kindMap || in.kind == kindList); !fits || !exists && len(rest) > 0 {
		return in, invalid("The document path provided in the update expression is invalid for update")
	}
	inner, err := assign(old, rest, v)
	if err != nil {
		return in, err
	}
	switch {
	case s.index < 0:
		in.fields = maps.Clone(in.fields)
		if inner.kind == "" {
			delete(in.fields, s.name)
			return in, nil
		}
		if in.fields == nil {
			in.fields = item{}
		}
		in.fields[s.name] = inner
	case inner.kind == "" && exists:
		in.list = slices.Delete(slices.Clone(in.list), s.index, s.index+1)
	case inner.kind == "":
	case exists:
		in.list = slices.Clone(in.list)
		in.list[s.index] = inner
	default:
		in.list = append(slices.Clone(in.list), inner)
	}
	return in, nil
}
