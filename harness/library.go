package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/lockproof/lockproof/fault"
	"github.com/lockproof/lockproof/harness/backend"
	"github.com/lockproof/lockproof/harness/scenario"
	"github.com/lockproof/lockproof/live"
	"github.com/lockproof/lockproof/subjects"
)

// library is the connection to the server of a subject that uses its own client library, for
// one incarnation of a client. It is nil for other subjects.
type library struct {
	door      *live.Endpoint
	container string
	access    subjects.Credentials
}

func (s *slot) openLibrary(access subjects.Credentials) (*library, error) {
	door, err := s.proxy.NewEndpoint()
	if err != nil {
		return nil, fmt.Errorf("client c%d: %w", s.index, err)
	}
	return &library{door, s.run.container, access}, nil
}

// server returns Env.Server. life ends with the incarnation.
func (l *library) server(life context.Context) subjects.Server {
	if l == nil {
		return subjects.Server{}
	}
	return subjects.Server{Address: l.door.Addr(), Dial: l.door.Dial, Namespace: l.container, Lifetime: life, Credentials: l.access}
}

// cutOffFault closes the connections of the incarnation.
func (l *library) cutOff() {
	if l != nil {
		l.door.Close()
	}
}

// sent implements machine.
func (in *incarnation) sent() (n uint64, ok bool) {
	if in.library == nil {
		return 0, false
	}
	return in.slot.proxy.Counts().Sent, true
}

// bypassed reports whether the subject granted locks without the proxies that were to inject faults of the plan.
func (l *liveRun) bypassed(grants int) bool {
	needsProxy := func(f fault.Fault) bool {
		group := fault.Describe(f.Kind).Group
		return group == fault.Network || group == fault.StoreSide
	}
	if !l.subject.RealServer || grants == 0 || !slices.ContainsFunc(l.scenario.Plan, needsProxy) {
		return false
	}
	return l.opening.bypass.Load() || !slices.ContainsFunc(l.slots, func(s *slot) bool { return s.proxy.Counts().Sent > 0 })
}

// LibraryKinds returns the default kinds of faults of a store that can be injected into an
// unmodified client library.
func LibraryKinds(k backend.Kind) ([]fault.Kind, error) {
	kinds, err := fault.ParseKinds(cmp.Or(k.Faults, backend.LibraryFaults))
	if k.Protocol != "" {
		kinds = append(kinds, singleCalls...)
	}
	var reach []fault.Kind
	for _, kind := range fault.Kinds() {
		world, _ := fault.Injectable(kind, fault.LiveLibrary)
		protocol, _ := k.Protocol.Injectable(kind)
		if world && protocol && slices.Contains(kinds, kind) {
			reach = append(reach, kind)
		}
	}
	return reach, err
}

// singleCalls are the kinds of faults that affect a single request or reply.
var singleCalls = []fault.Kind{fault.LoseRequest, fault.LoseReply, fault.DuplicateRequest, fault.Throttle, fault.Refuse}

// spoken returns the protocol for injecting faults of single calls into a client library, or an
// error if that is not possible. For other subjects these faults are injected into the Store.
func spoken(subject subjects.Subject, s scenario.Scenario, k backend.Kind) (live.Protocol, error) {
	if !subject.RealServer {
		return "", nil
	}
	var refused []error
	single := false
	for _, kind := range fault.Kinds() {
		if !slices.Contains(s.Kinds, kind) && !slices.Contains(s.Plan.Kinds(), kind) {
			continue
		}
		single = single || slices.Contains(singleCalls, kind)
		if ok, reason := k.Protocol.Injectable(kind); !ok {
			refused = append(refused, fmt.Errorf("fault %s cannot be injected on backend %s: %s", kind, s.Backend, reason))
		}
	}
	if !single {
		return "", nil // then nothing need be read
	}
	return k.Protocol, errors.Join(refused...)
}

// misread returns an error if a connection did not follow the given protocol, because then the
// faults of single calls were not injected.
func (l *liveRun) misread() error {
	for _, s := range l.slots {
		if s.proxy != nil && s.proxy.ProtocolError() != nil {
			return fmt.Errorf("client c%d: %w", s.index, s.proxy.ProtocolError())
		}
	}
	return nil
}
