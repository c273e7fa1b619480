package dynamodb

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// mostChoices is how many operands IN takes.
const mostChoices = 100

// condition reads a condition to its end. Without text there is none, which always holds.
func (p *parameters) condition(what string, text *string) (*expression, error) {
	if text == nil {
		return nil, nil
	}
	in := newParser(what, *text, p)
	e := in.either()
	return &e, in.end()
}

// either reads conditions between which there may be OR.
func (p *parser) either() expression {
	e := p.both()
	for p.accept("or") {
		e = expression{op: "or", args: []expression{e, p.both()}}
	}
	return e
}

// both reads conditions between which there may be AND.
func (p *parser) both() expression {
	e := p.single()
	for p.accept("and") {
		e = expression{op: "and", args: []expression{e, p.single()}}
	}
	return e
}

func (p *parser) single() expression {
	switch {
	case p.accept("not"):
		return expression{op: "not", args: []expression{p.single()}}
	case p.accept("("):
		again := p.peek() == "("
		e := p.either()
		if again && e.op == "()" {
			p.fail("The expression has redundant parentheses")
		}
		p.expect(")")
		return expression{op: "()", args: []expression{e}}
	case p.calls() && p.peek() != "size":
		return p.predicate()
	}
	return p.comparison()
}

// predicate reads a function that is true or false.
func (p *parser) predicate() expression {
	e := expression{op: p.next()}
	e.args = p.arguments(p.compared)
	switch e.op {
	case "attribute_exists", "attribute_not_exists":
		if p.count(e, 1) {
			p.needPath(e.op, e.args[0])
		}
	case "attribute_type":
		if p.count(e, 2) {
			p.needPath(e.op, e.args[0])
			p.needKind(e.op, e.args[1], kindString)
			if name := e.args[1]; name.op == opValue && !isKind(name.value.text) {
				p.fail("Invalid attribute type name found; type: %s", name.value.text)
			}
		}
	case "begins_with":
		if p.count(e, 2) {
			p.distinct(e)
			p.needKind(e.op, e.args[0], kindString, kindBinary)
			p.needKind(e.op, e.args[1], kindString, kindBinary)
		}
	case "contains":
		if p.count(e, 2) {
			p.distinct(e)
			p.needKind(e.op, e.args[0], kindString, kindBinary, kindStrings, kindNumbers, kindBinaries, kindList)
		}
	case "if_not_exists", "list_append":
		p.fail("The function is not allowed in a condition expression; function: %s", e.op)
	default:
		p.fail("Invalid function name; function: %s", e.op)
	}
	return e
}

func isKind(name string) bool {
	return slices.Contains([]kind{
		kindString, kindNumber, kindBinary, kindBool, kindNull, kindList, kindMap, kindStrings, kindNumbers, kindBinaries,
	}, kind(name))
}

// comparison reads two or more operands and what is between them.
func (p *parser) comparison() expression {
	e := expression{args: []expression{p.compared()}}
	switch e.op = strings.ToLower(p.next()); e.op {
	case "=", "<>":
		e.args = append(e.args, p.compared())
	case "<", "<=", ">", ">=":
		e.args = append(e.args, p.compared())
		p.needOrder(e)
	case "between":
		e.args = append(e.args, p.compared())
		p.expect("and")
		e.args = append(e.args, p.compared())
		p.needOrder(e)
		p.needBounds(e)
	case "in":
		e.args = append(e.args, p.arguments(p.compared)...)
		if len(e.args) > mostChoices+1 {
			p.fail("The IN operator is provided with too many operands; number of operands: %d", len(e.args)-1)
		}
	default:
		p.fail("Syntax error; token: %q", e.op)
	}
	p.distinct(e)
	return e
}

// compared reads an operand of a condition.
func (p *parser) compared() expression {
	if !p.calls() {
		return p.operand()
	}
	if p.peek() != "size" {
		p.fail("The function is not allowed to be used this way in an expression; function: %s", p.peek())
		return expression{}
	}
	e := expression{op: p.next()}
	e.args = p.arguments(p.compared)
	if p.count(e, 1) {
		p.needKind(e.op, e.args[0], kindString, kindBinary, kindStrings, kindNumbers, kindBinaries, kindList, kindMap)
	}
	return e
}

// distinct fails if the first operand comes again.
func (p *parser) distinct(e expression) {
	for _, other := range e.args[1:] {
		if e.args[0].op == opPath && other.op == opPath && slices.Equal(e.args[0].path, other.path) {
			p.fail("The first operand must be distinct from the remaining operands for this operator or function; operator: %s", e.op)
		}
	}
}

// needKind fails if an operand is a value of another kind than those.
func (p *parser) needKind(op string, e expression, kinds ...kind) {
	if e.op == "size" {
		e = expression{op: opValue, value: value{kind: kindNumber}}
	}
	if e.op == opValue && !slices.Contains(kinds, e.value.kind) {
		p.fail("Incorrect operand type for operator or function; operator or function: %s, operand type: %s", op, e.value.kind)
	}
}

func (p *parser) needOrder(e expression) {
	for _, arg := range e.args {
		p.needKind(e.op, arg, kindString, kindNumber, kindBinary)
	}
}

func (p *parser) needBounds(e expression) {
	low, high := e.args[1], e.args[2]
	switch {
	case low.op != opValue || high.op != opValue:
	case low.value.kind != high.value.kind:
		p.fail("The BETWEEN operator requires same data type for lower and upper bounds")
	case compare(low.value, high.value) > 0:
		p.fail("The BETWEEN operator requires upper bound to be greater than or equal to lower bound")
	}
}

// holds reports whether a row fulfils a condition. A row that does not exist has no attributes.
func (e *expression) holds(row item) bool {
	if e == nil {
		return true
	}
	switch e.op {
	case "or":
		return e.args[0].holds(row) || e.args[1].holds(row)
	case "and":
		return e.args[0].holds(row) && e.args[1].holds(row)
	case "not":
		return !e.args[0].holds(row)
	case "()":
		return e.args[0].holds(row)
	}
	args := make([]value, len(e.args))
	for i, arg := range e.args {
		args[i], _ = arg.of(row)
	}
	return compares(e.op, args)
}

// compares applies an operator. A value that is missing has no kind.
func compares(op string, v []value) bool {
	is := func(i int, test func(order int) bool) bool {
		return v[0].kind == v[i].kind && v[0].kind.ordered() && test(compare(v[0], v[i]))
	}
	switch op {
	case "attribute_exists":
		return v[0].kind != ""
	case "attribute_not_exists":
		return v[0].kind == ""
	case "attribute_type":
		return string(v[0].kind) == v[1].text
	case "begins_with":
		return (v[0].kind == kindString || v[0].kind == kindBinary) && v[0].kind == v[1].kind && strings.HasPrefix(v[0].text, v[1].text)
	case "contains":
		return contains(v[0], v[1])
	case "=":
		return v[0].kind != "" && equal(v[0], v[1])
	case "<>":
		return v[0].kind == "" || !equal(v[0], v[1])
	case "<":
		return is(1, func(order int) bool { return order < 0 })
	case "<=":
		return is(1, func(order int) bool { return order <= 0 })
	case ">":
		return is(1, func(order int) bool { return order > 0 })
	case ">=":
		return is(1, func(order int) bool { return order >= 0 })
	case "between":
		return is(1, func(order int) bool { return order >= 0 }) && is(2, func(order int) bool { return order <= 0 })
	case "in":
		return v[0].kind != "" && slices.ContainsFunc(v[1:], func(other value) bool { return equal(v[0], other) })
	}
	panic(fmt.Sprintf("no parser lets the operator %q through", op))
}

func contains(all, part value) bool {
	switch all.kind {
	case kindString, kindBinary:
		return part.kind == all.kind && strings.Contains(all.text, part.text)
	case kindMap:
		return false
	}
	return all.has(part)
}

// of returns what an operand is for a row, if there is something.
func (e *expression) of(row item) (v value, exists bool) {
	switch e.op {
	case opValue:
		return e.value, true
	case opPath:
		return e.path.in(value{kind: kindMap, fields: row})
	}
	v, exists = e.args[0].of(row)
	n := len(v.list) + len(v.fields)
	switch v.kind {
	case kindString, kindBinary:
		n = len(v.text)
	case "", kindNumber, kindBool, kindNull:
		return value{}, false
	}
	return value{kind: kindNumber, text: strconv.Itoa(n)}, exists
}

// in follows a path into v.
func (p path) in(v value) (found value, exists bool) {
	for _, s := range p {
		if s.index < 0 {
			v, exists = v.fields[s.name]
		} else if exists = v.kind == kindList && s.index < len(v.list); exists {
			v = v.list[s.index]
		}
		if !exists {
			return value{}, false
		}
	}
	return v, true
}
