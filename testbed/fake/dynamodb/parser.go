package dynamodb

import (
	_ "embed"
	"regexp"
	"strconv"
	"strings"
)

// expression is a node of a condition or update expression.
type expression struct {
	op    string // an operator in lower case, the name of a function, opPath or opValue
	args  []expression
	path  path
	value value
}

// Pseudo-operators for leaf nodes.
const (
	opPath  = "path"
	opValue = "value"
)

// path is a document path to an attribute or a nested value.
type path []step

// step is an attribute name, a map key or a list index.
type step struct {
	name  string
	index int // -1 if it is a name
}

// Limits of an expression.
const (
	maxExpression = 4096
	maxIndex      = 1<<31 - 1
	maxPathDepth  = 32
)

// parser parses one expression. The first error discards the remaining tokens.
type parser struct {
	field      string // the request field being parsed
	parameters *parameters
	tokens     []string
	err        error
}

var tokens = regexp.MustCompile(`\s+|[#:][A-Za-z0-9_]+|[A-Za-z][A-Za-z0-9_]*|[0-9]+|<>|<=|>=|[=<>(),.\[\]+-]|.`)

func newParser(what, text string, parameters *parameters) *parser {
	p := &parser{field: what, parameters: parameters}
	switch {
	case strings.TrimSpace(text) == "":
		p.fail("The expression can not be empty")
	case len(text) > maxExpression:
		p.fail("Expression size has exceeded the maximum allowed size")
	default:
		for _, t := range tokens.FindAllString(text, -1) {
			if strings.TrimSpace(t) != "" {
				p.tokens = append(p.tokens, t)
			}
		}
	}
	return p
}

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = invalid("Invalid "+p.field+": "+format, args...)
	}
	p.tokens = nil
}

// peek returns the next token, or "" at the end.
func (p *parser) peek() string {
	if len(p.tokens) == 0 {
		return ""
	}
	return p.tokens[0]
}

func (p *parser) next() string {
	t := p.peek()
	if t != "" {
		p.tokens = p.tokens[1:]
	}
	return t
}

// accept consumes the next token if it equals t, ignoring case.
func (p *parser) accept(t string) bool {
	if !strings.EqualFold(p.peek(), t) {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(t string) {
	if !p.accept(t) {
		p.unexpected()
	}
}

func (p *parser) unexpected() {
	if t := p.peek(); t != "" {
		p.fail("Syntax error; token: %q", t)
	} else {
		p.fail("Syntax error; token: <EOF>")
	}
}

// end returns the first error, or a syntax error if tokens remain.
func (p *parser) end() error {
	if p.err == nil && len(p.tokens) > 0 {
		p.unexpected()
	}
	return p.err
}

func isWord(t string) bool {
	return t != "" && 'a' <= t[0]|0x20 && t[0]|0x20 <= 'z'
}

// atCall reports whether a function call comes next.
func (p *parser) atCall() bool { return len(p.tokens) > 1 && isWord(p.tokens[0]) && p.tokens[1] == "(" }

// operand parses a path or a value. Callers parse function calls, because the
// allowed functions vary.
func (p *parser) operand() expression {
	if !strings.HasPrefix(p.peek(), ":") {
		return expression{op: opPath, path: p.path()}
	}
	name := p.next()
	v, defined := p.parameters.values[name]
	if !defined {
		p.fail("An expression attribute value used in expression is not defined; attribute value: %s", name)
	}
	p.parameters.used[name] = true
	return expression{op: opValue, value: v}
}

// path parses a document path.
func (p *parser) path() path {
	found := path{{name: p.name(), index: -1}}
	for p.err == nil {
		switch {
		case p.accept("."):
			found = append(found, step{name: p.name(), index: -1})
		case p.accept("["):
			i, err := strconv.Atoi(p.next())
			if err != nil || i > maxIndex {
				p.fail("List index is not within the allowable range")
			}
			p.expect("]")
			found = append(found, step{index: i})
		default:
			if len(found) > maxPathDepth {
				p.fail("The document path has too many nesting levels")
			}
			return found
		}
	}
	return nil
}

//go:embed reserved.txt
var reservedWords string

// name parses an attribute name.
func (p *parser) name() string {
	t := p.peek()
	switch {
	case strings.HasPrefix(t, "#"):
		name, defined := p.parameters.names[t]
		if !defined {
			p.fail("An expression attribute name used in the document path is not defined; attribute name: %s", t)
		}
		p.parameters.used[t] = true
		p.next()
		return name
	case !isWord(t):
		p.unexpected()
	case strings.Contains("\n"+reservedWords, "\n"+strings.ToLower(t)+"\n"):
		p.fail("Attribute name is a reserved keyword; reserved keyword: %s", t)
	}
	return p.next()
}

// arguments parses a parenthesized argument list.
func (p *parser) arguments(one func() expression) []expression {
	p.expect("(")
	args := []expression{one()}
	for p.accept(",") {
		args = append(args, one())
	}
	p.expect(")")
	return args
}

// count fails unless a function has n arguments.
func (p *parser) count(e expression, n int) bool {
	if len(e.args) != n {
		p.fail("Incorrect number of operands for operator or function; operator or function: %s, number of operands: %d", e.op, len(e.args))
	}
	return len(e.args) == n
}

// needPath fails unless an argument is a path.
func (p *parser) needPath(op string, e expression) {
	if e.op != opPath {
		p.fail("Operator or function requires a document path; operator or function: %s", op)
	}
}
