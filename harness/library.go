package harness

import (
	"context"
	"fmt"
	"net"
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
	endpoints []*live.Endpoint // one for each server
	directory string           // set if there is no server
	namespace string
	access    subjects.Credentials
}

func (s *slot) openLibrary(access subjects.Credentials) (*library, error) {
	termination, access, err := live.Terminate(access)
	if err != nil {
		return nil, fmt.Errorf("client c%d: %w", s.index, err)
	}
	l := &library{directory: backend.Directory(s.run.instance), namespace: s.run.namespace, access: access}
	for _, p := range s.proxies {
		endpoint, err := p.NewTLSEndpoint(termination)
		if err != nil {
			l.close()
			return nil, fmt.Errorf("client c%d: %w", s.index, err)
		}
		l.endpoints = append(l.endpoints, endpoint)
	}
	return l, nil
}

// server returns Env.Server. life ends with the incarnation.
func (l *library) server(life context.Context) subjects.Server {
	if l == nil {
		return subjects.Server{}
	}
	s := subjects.Server{Directory: l.directory, Namespace: l.namespace, Lifetime: life, Credentials: l.access}
	if len(l.endpoints) == 0 {
		return s
	}
	for _, e := range l.endpoints {
		s.Addresses = append(s.Addresses, e.Addr())
	}
	s.Address = s.Addresses[0]
	s.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		i := slices.IndexFunc(l.endpoints, func(e *live.Endpoint) bool { return e.Addr() == address })
		return l.endpoints[max(0, i)].Dial(ctx, network, address)
	}
	return s
}

// close closes the connections of the incarnation.
func (l *library) close() {
	if l == nil {
		return
	}
	for _, e := range l.endpoints {
		e.Close()
	}
}

// bypassed reports whether the subject granted locks without the proxies that were to inject faults of the plan.
func (l *liveRun) bypassed(grants int) bool {
	needsProxy := func(f fault.Fault) bool {
		group := fault.Describe(f.Effect).Group
		return group == fault.Network || group == fault.StoreSide || group == fault.Message
	}
	if !l.subject.RealServer || len(l.slots[0].proxies) == 0 || grants == 0 || !slices.ContainsFunc(l.scenario.Plan, needsProxy) {
		return false
	}
	return l.opening.bypass.Load() || !slices.ContainsFunc(l.slots, func(s *slot) bool { return s.bytesSent() > 0 })
}

// proxyProtocol returns the protocol that the connections of a client library must follow, if a fault relies on it.
func proxyProtocol(subject subjects.Subject, s scenario.Scenario, k backend.Kind) live.Protocol {
	if subject.RealServer && slices.ContainsFunc(s.Plan, fault.Fault.Repeats) {
		return k.Protocol
	}
	return ""
}

// protocolError returns an error if a connection did not follow the backend's protocol, because
// per-request faults were then not injected.
func (l *liveRun) protocolError() error {
	for _, s := range l.slots {
		for _, p := range s.proxies {
			if err := p.ProtocolError(); err != nil {
				return fmt.Errorf("client c%d: %w", s.index, err)
			}
		}
	}
	return nil
}
