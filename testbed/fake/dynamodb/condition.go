package dynamodb

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
)

// maxInOperands limits the operands of IN.
const maxInOperands = 100

// condition parses a condition expression. A nil text gives a nil condition, which
// always holds.
func (p *parameters) condition(what string, text *string) (*expression, error) {
	if text == nil {
		return nil, nil
	}
	in := newParser(what, *text, p)
	e := in.disjunction()
	return &e, in.end()
}

// disjunction parses conditions joined by OR.
func (p *parser) disjunction() expression {
	e := p.conjunction()
	for p.accept("or") {
		e = expression{op: "or", args: []expression{e, p.conjunction()}}
	}
	return e
}

// conjunction parses conditions joined by AND.
func (p *parser) conjunction() expression {
	e := p.unary()
	for p.accept("and") {
		e = expression{op: "and", args: []expression{e, p.unary()}}
	}
	return e
}

func (p *parser) unary() expression {
	switch {
	case p.accept("not"):
		return expression{op: "not", args: []expression{p.unary()}}
	case p.accept("("):
		again := p.peek() == "("
		e := p.disjunction()
		if again && e.op == "()" {
			p.fail("The expression has redundant parentheses")
		}
		p.expect(")")
		return expression{op: "()", args: []expression{e}}
	case p.atCall() && p.peek() != "size":
		return p.predicate()
	}
	return p.comparison()
}

// predicate parses a call of a boolean function.
func (p *parser) predicate() expression {
	e := expression{op: p.next()}
	e.args = p.arguments(p.conditionOperand)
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

// comparison parses a comparison, BETWEEN or IN.
func (p *parser) comparison() expression {
	e := expression{args: []expression{p.conditionOperand()}}
	e.op = strings.ToLower(p.next())
	switch e.op {
	case "=", "<>":
		e.args = append(e.args, p.conditionOperand())
	case "<", "<=", ">", ">=":
		e.args = append(e.args, p.conditionOperand())
		p.needOrder(e)
	case "between":
		e.args = append(e.args, p.conditionOperand())
		p.expect("and")
		e.args = append(e.args, p.conditionOperand())
		p.needOrder(e)
		p.needBounds(e)
	case "in":
		e.args = append(e.args, p.arguments(p.conditionOperand)...)
		if len(e.args) > maxInOperands+1 {
			p.fail("The IN operator is provided with too many operands; number of operands: %d", len(e.args)-1)
		}
	default:
		p.fail("Syntax error; token: %q", e.op)
	}
	p.distinct(e)
	return e
}

// conditionOperand parses an operand of a condition.
func (p *parser) conditionOperand() expression {
	if !p.atCall() {
		return p.operand()
	}
	if p.peek() != "size" {
		p.fail("The function is not allowed to be used this way in an expression; function: %s", p.peek())
		return expression{}
	}
	e := expression{op: p.next()}
	e.args = p.arguments(p.conditionOperand)
	if p.count(e, 1) {
		p.needKind(e.op, e.args[0], kindString, kindBinary, kindStrings, kindNumbers, kindBinaries, kindList, kindMap)
	}
	return e
}

// distinct fails if the first operand is repeated.
func (p *parser) distinct(e expression) {
	for _, other := range e.args[1:] {
		if e.args[0].op == opPath && other.op == opPath && slices.Equal(e.args[0].path, other.path) {
			p.fail("The first operand must be distinct from the remaining operands for this operator or function; operator: %s", e.op)
		}
	}
}

// needKind fails if e is a value whose kind is not in kinds.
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

// holds reports whether row satisfies the condition. A missing item has no
// attributes.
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
		args[i], _ = arg.resolve(row)
	}
	return applyOperator(e.op, args)
}

// applyOperator evaluates a comparison or predicate. A missing value has no kind.
func applyOperator(op string, v []value) bool {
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
	panic(fmt.Sprintf("unexpected operator %q", op))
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

// resolve returns the value of an operand in row, if it exists.
func (e *expression) resolve(row item) (v value, exists bool) {
	switch e.op {
	case opValue:
		return e.value, true
	case opPath:
		return e.path.lookup(value{kind: kindMap, fields: row})
	}
	v, exists = e.args[0].resolve(row)
	n := len(v.list) + len(v.fields)
	switch v.kind {
	case kindString: // as DynamoDB Local counts
		n = len(utf16.Encode([]rune(v.text)))
	case kindBinary:
		n = len(v.text)
	case "", kindNumber, kindBool, kindNull:
		return value{}, false
	}
	return value{kind: kindNumber, text: strconv.Itoa(n)}, exists
}

// lookup returns the value at path p in v.
func (p path) lookup(v value) (found value, exists bool) {
	for _, s := range p {
		exists = false
		if s.index < 0 {
			v, exists = v.fields[s.name]
		} else if v.kind == kindList && s.index < len(v.list) {
			v, exists = v.list[s.index], true
		}
		if !exists {
			return value{}, false
		}
	}
	return v, true
}
