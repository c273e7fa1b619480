package racefile

// This file reads the steps that begin and end faults. To hold or drop a message is such a fault too.

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockproof/lockproof/fault"
)

// ofReply has, for each effect on a request, the same effect on its reply.
var ofReply = map[fault.Effect]fault.Effect{
	fault.DelayRequest: fault.DelayReply, fault.LoseRequest: fault.LoseReply, fault.ResetRequest: fault.ResetReply,
}

// inject reads the rest of "EFFECT [TARGET] [AMOUNT] [REQUEST] [as NAME]".
func (p *parser) inject(s *Step, effect fault.Effect, w *words) (err error) {
	s.Kind = Inject
	if w, err = p.name(w); err != nil {
		return err
	}
	info := effect.Info()
	switch {
	case info.Impact == fault.HitsTask || effect == fault.Terminate || effect == fault.KillMain:
		return fmt.Errorf("%s is a fault of unmodified programs, and a race is for a lock library", effect)
	case info.OnStore() && threadName.MatchString(w.peek()):
		return fmt.Errorf("%s is a fault of the store, and names no client", effect)
	case w.take("store") || info.OnStore():
	case threadName.MatchString(w.peek()) && len(w.peek()) == 1:
		s.Client = threadOf(w.next()).Client
	default:
		return errors.New("want the client that the fault hits, from A to Z")
	}
	s.Fault = fault.Fault{Effect: effect, Target: s.Client}
	switch info.Unit {
	case fault.NoUnit:
	case fault.Nanoseconds:
		if len(*w) > 0 || info.MinAmount != 0 {
			s.Length, err = w.length()
		}
	default:
		s.Fault.Amount, err = info.Unit.Parse(w.next())
	}
	if effect == fault.Hold && len(*w) > 0 {
		s.Fault.Effect = fault.DelayRequest
	}
	if err == nil {
		err = aim(s, w)
	}
	if err != nil {
		return err
	}
	if err := s.FaultIn(time.Second).Validate(); err != nil {
		return errors.Unwrap(err) // without the fault in the words of a plan
	}
	return w.endAfter(nil)
}

// name removes all words from w, and returns those before a final "as NAME". That names the next step.
func (p *parser) name(w *words) (*words, error) {
	rest := *w
	*w = nil
	i := slices.IndexFunc(rest, func(word string) bool { return strings.EqualFold(word, "as") })
	if i < 0 {
		return &rest, nil
	}
	name := strings.Join(rest[i+1:], " ")
	if !plainName.MatchString(name) || threadName.MatchString(name) || name == "store" {
		return nil, errors.New(`want a name of one word after "as", such as "as renewal"`)
	}
	if j, taken := p.named[name]; taken && !p.Steps[j].Ended {
		return nil, fmt.Errorf("line %d has the name %s already", p.Steps[j].Line, name)
	}
	p.named[name] = len(p.Steps)
	return new(rest[:i]), nil
}

var (
	moments = map[string]fault.Moment{"before": fault.Before, "at": fault.Sent, "after": fault.Answered}
	classes = map[string]fault.Class{"request": fault.AllRequests, "read": fault.Reads, "write": fault.Writes}
	ordinal = regexp.MustCompile(`^(\d{1,6})(?:st|nd|rd|th)$`)
)

// aim reads the request at which the fault of s fires, if it has one: "[before|at|after] [reply to] [every|any|2nd] [NAME]".
func aim(s *Step, w *words) error {
	f := &s.Fault
	info := f.Effect.Info()
	switch moment, ok := moments[strings.ToLower(w.peek())]; {
	case info.OnMessage():
		w.take("at")
	case len(*w) == 0:
		return nil
	case !info.ByMoment:
		return fmt.Errorf("%s begins at once, and not at a request", f.Effect)
	case !ok:
		return errors.New(`want "before", "at" or "after" and a request, as in "at write"; a fault lasts until a step heals it`)
	default:
		w.next()
		f.Moment = moment
	}
	if w.take("reply") {
		w.take("to")
		switch {
		case ofReply[f.Effect] != "":
			f.Effect = ofReply[f.Effect]
		case f.Moment == fault.Sent:
			f.Moment = fault.Applied
		case f.FiresAt() != fault.Applied:
			return errors.New("this fault cannot begin at a reply")
		}
	}
	f.Nth, s.Optional = 1, w.take("any")
	if s.Optional || w.take("every") {
		f.Nth, f.Every = 0, true
	} else if n := ordinal.FindStringSubmatch(w.peek()); n != nil {
		w.next()
		f.Nth, _ = strconv.Atoi(n[1]) // it has at most six digits
	}
	f.Op, *w = strings.Join(*w, " "), nil
	if class, ok := classes[strings.ToLower(f.Op)]; ok {
		f.Op, f.Class = "", class
	}
	if strings.Contains(f.Op, "->") {
		return errors.New("only a call has a result")
	}
	return nil
}

// drop reads the rest of "drop CLIENT REQUEST", or of "drop NAME" for a message that is held.
func (p *parser) drop(s *Step, w *words) error {
	if len(*w) != 1 || threadName.MatchString(w.peek()) {
		return p.inject(s, fault.LoseRequest, w)
	}
	if err := p.end(s, w); err != nil {
		return err
	}
	// Nobody can tell a message that is held and then dropped from one that is lost at once.
	switch held := &p.Steps[s.Ends[0]].Fault; held.Effect {
	case fault.DelayRequest:
		held.Effect = fault.LoseRequest
	case fault.DelayReply:
		held.Effect = fault.LoseReply
	default:
		return errors.New("that is no request or reply that is held; end a fault with heal")
	}
	return nil
}

// end reads the rest of "heal [NAME|CLIENT|store]", or of the same with "deliver".
func (p *parser) end(s *Step, w *words) error {
	s.Kind = End
	word := w.next()
	named, isName := p.named[word]
	ends := func(i int) bool {
		switch target := p.Steps[i].Client; {
		case isName:
			return i == named
		case target == fault.Store:
			return word == "" || word == "store"
		default:
			return word == "" || word == ClientName(target)
		}
	}
	for i := range p.Steps {
		if begun := &p.Steps[i]; begun.Kind == Inject && !begun.Ended && ends(i) {
			begun.Ended = true
			s.Ends = append(s.Ends, i)
		}
	}
	switch {
	case len(s.Ends) > 0:
		return nil
	case isName:
		return fmt.Errorf("an earlier line has ended %s already", word)
	case word == "" || word == "store" || threadName.MatchString(word):
		return errors.New("there is no fault or held message to end")
	case len(p.named) == 0:
		return fmt.Errorf(`no earlier line ends with "as %.40s"`, word)
	}
	return fmt.Errorf("%s; valid here: %s", unknown("name", word, p.names()), strings.Join(p.names(), ", "))
}
