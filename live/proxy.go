package live

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Direction is one of the two directions through a Proxy.
type Direction int

// The directions.
const (
	Requests Direction = iota // from the client to the server
	Replies                   // from the server to the client
	directions
)

// String names the direction.
func (d Direction) String() string {
	if d == Requests {
		return "requests"
	}
	return "replies"
}

// ProxyConfig configures a Proxy. Choices is required; the rest may be zero.
type ProxyConfig struct {
	// Name ("c0") is part of the names of the random streams.
	Name string
	// Chooser is the source of jitter.
	Chooser *SyncChooser
	// Protocol, if set, is the protocol of the connections, and Calls are the faults of
	// single requests and replies. If a request or its reply is lost, the connection stays
	// open and the client gets no reply until it gives up.
	Protocol Protocol
	Faults   *StoreFaults
}

// Proxy forwards the TCP connections between one client and the server on the loopback
// interface, and injects network faults. It is safe for concurrent use. Its methods,
// except Close, do not wait until they have taken effect.
//
// # Latency and jitter
//
// They delay each chunk of bytes in one direction and keep the order. Chunks are delayed
// in parallel, so latency does not limit throughput until about 1,000 chunks are in
// transit. A new connection takes an additional round trip, for the handshake.
//
// # Cut and Heal, Hold and Release
//
// When packets are lost, TCP retransmits them. After a short partition, all bytes arrive
// in order some time after it heals. Hold simulates that: bytes of both directions are
// kept and later released in order, and connections stay open.
//
// A partition that lasts longer than a timeout of either end (user timeout, keepalive, a
// protocol's ping) or of a firewall's state table breaks the connection, and what was in
// transit is lost. Cut simulates that, whatever its duration: bytes that are sent or would
// arrive in a cut direction are lost, and a stream with a gap delivers nothing more.
// Neither end notices: there is no reset and no end of stream, and a crash of the peer
// stays unknown. Once everything is healed, connections that lost something are reset at
// both ends; the others stay open, as in TCP.
//
//	client ──a──► | cut | ──b──X            heal ──► reset to both ends
//	              a arrived, b is lost, replies still arrive
//
// In one respect, cutting one direction is less severe than losing its packets: TCP would
// miss acknowledgements, and the other direction would stall after some kilobytes.
//
// # Dials
//
// The kernel completes a handshake by itself, so a dial during a cut or hold succeeds, but
// then nothing arrives until the caller gives up. Such a connection is reset when the cut
// heals, and continues when the hold is released. RefuseDials stops listening but keeps
// the port. If the server refuses the proxy's connection, the client sees a
// connection that is reset at once.
type Proxy struct {
	config   ProxyConfig
	upstream string
	front    *Endpoint
	jitters  [directions]string // streams

	mu       sync.Mutex
	doors    []*Endpoint // the front first
	refusals int
	lanes    [directions]lane
	holds    int
	conns    map[*conn]struct{}
	changed  chan struct{} // closed when a hold ends
	cutter   *replyCutter
	closed   bool
	misreads error // the first thing that was not of the protocol

	counts proxyCounts
	wg     sync.WaitGroup // the accept loops and each conn's goroutines
}

// lane contains the active faults of one direction.
type lane struct {
	latency time.Duration
	jitter  time.Duration
	cuts    int
}

type proxyCounts struct {
	accepted, reset, sent, lost, held atomic.Uint64
}

// ProxyCounts counts what a proxy has done so far.
type ProxyCounts struct {
	Accepted uint64 // connections
	Reset    uint64 // connections that the proxy reset
	Sent     uint64 // bytes that the client sent
	Lost     uint64 // chunks dropped by a cut
	Held     uint64 // chunks kept by a hold
}

// NewProxy starts a proxy to the TCP address upstream ("127.0.0.1:4222") on a free port.
// Close stops it.
func NewProxy(upstream string, config ProxyConfig) (*Proxy, error) {
	if config.Chooser == nil {
		return nil, fmt.Errorf("live: ProxyConfig.Chooser is nil; the proxy %q draws jitter from it", config.Name)
	}
	if config.Protocol != "" && config.Faults == nil {
		return nil, fmt.Errorf("live: ProxyConfig.Faults is nil; the proxy %q needs it with Protocol %s", config.Name, config.Protocol)
	}
	p := &Proxy{
		config:   config,
		upstream: upstream,
		conns:    make(map[*conn]struct{}),
		changed:  make(chan struct{}),
	}
	for d := range directions {
		p.jitters[d] = "jitter/" + d.String() + "/" + config.Name
	}
	var err error
	if p.front, err = p.NewEndpoint(); err != nil {
		return nil, err
	}
	return p, nil
}

// Addr returns the address that the client dials, host:port. It never changes.
func (p *Proxy) Addr() string { return p.front.Addr() }

// Healthy reports whether no network fault is active.
func (p *Proxy) Healthy() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lanes == [directions]lane{} && p.holds == 0
}

func (p *Proxy) misread(err error) {
	if err == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.misreads == nil {
		p.misreads = err
	}
}

// ProtocolError returns an error if a connection did not follow ProxyConfig.Protocol. From that
// point on its bytes were forwarded unchanged.
func (p *Proxy) ProtocolError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.misreads
}

// Counts returns the counts so far.
func (p *Proxy) Counts() ProxyCounts {
	return ProxyCounts{
		Accepted: p.counts.accepted.Load(),
		Reset:    p.counts.reset.Load(),
		Sent:     p.counts.sent.Load(),
		Lost:     p.counts.lost.Load(),
		Held:     p.counts.held.Load(),
	}
}

// AddLatency adds d to the delay of one direction, for bytes received from now on. A
// negative d undoes an earlier call.
func (p *Proxy) AddLatency(dir Direction, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lanes[dir].latency += d
}

// AddJitter adds up to d, drawn for each chunk, to the delay of one direction. A negative
// d undoes an earlier call.
func (p *Proxy) AddJitter(dir Direction, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lanes[dir].jitter += d
}

// Partition cuts the given directions until Heal has been called as often as Cut: see Proxy.
func (p *Proxy) Partition(dirs ...Direction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range dirs {
		p.lanes[d].cuts++
	}
}

// Heal undoes one Cut of each given direction. Once nothing is cut or held any more,
// connections that lost something are reset.
func (p *Proxy) Heal(dirs ...Direction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range dirs {
		p.lanes[d].cuts = max(0, p.lanes[d].cuts-1)
	}
	p.settle()
}

// Hold keeps the bytes of both directions until Release has been called as often as Hold.
func (p *Proxy) Hold() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.holds++
}

// Release undoes one Hold; the last one delivers what was kept, in order.
func (p *Proxy) Release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.holds == 0 {
		return
	}
	if p.holds--; p.holds == 0 {
		close(p.changed)
		p.changed = make(chan struct{})
	}
	p.settle()
}

// settle resets the connections that lost something, once nothing is cut or held. It is
// called with p.mu held.
func (p *Proxy) settle() {
	if p.holds > 0 || p.lanes[Requests].cuts > 0 || p.lanes[Replies].cuts > 0 {
		return
	}
	for c := range p.conns {
		if c.broken != [directions]bool{} {
			c.reset()
		}
	}
}

// RefuseDials refuses new connections until AllowDials has been called as often. Existing
// connections are not affected.
func (p *Proxy) RefuseDials() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refusals++
	p.shut()
}

// shut ends the accept loop of every door. It is called with p.mu held.
func (p *Proxy) shut() {
	for _, d := range p.doors {
		if d.listener != nil {
			d.port.refuse(d.listener)
			d.listener = nil
		}
	}
}

// AllowDials undoes one RefuseDials. If it fails, as without a free file descriptor,
// it may be called again.
func (p *Proxy) AllowDials() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refusals > 1 || p.closed {
		p.refusals = max(0, p.refusals-1)
		return nil
	}
	for _, d := range p.doors {
		if d.listener != nil {
			continue
		}
		listener, err := d.port.listen()
		if err != nil {
			return fmt.Errorf("live: proxy %q cannot listen again: %w", p.config.Name, err)
		}
		d.serve(listener)
	}
	p.refusals = 0
	return nil
}

// ResetAll resets every connection, even if something is cut or held.
func (p *Proxy) ResetAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		c.reset()
	}
}

// TruncateReplyAfter forwards n more bytes of replies, counted over all connections, and then
// resets the connection of the next byte, so that a reply is truncated. done is closed
// when that has happened, or when a later call of TruncateReplyAfter replaces this one.
func (p *Proxy) TruncateReplyAfter(n int) (done <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.endCutter()
	p.cutter = &replyCutter{left: max(0, n), done: make(chan struct{})}
	return p.cutter.done
}

type replyCutter struct {
	left int
	done chan struct{}
}

// endCutter is called with p.mu held.
func (p *Proxy) endCutter() {
	if p.cutter != nil {
		close(p.cutter.done)
		p.cutter = nil
	}
}

// Close resets every connection, stops listening, and waits for the proxy's goroutines.
func (p *Proxy) Close() error {
	p.mu.Lock()
	p.closed = true
	p.shut()
	for _, d := range p.doors {
		d.port.close()
	}
	for c := range p.conns {
		c.reset()
	}
	p.endCutter()
	p.mu.Unlock()
	p.wg.Wait()
	return nil
}
