package live

import (
	"fmt"
	"sync"
	"time"

	"github.com/lockproof/lockproof/internal/wire"
)

// Direction is one of the two directions through a Proxy.
type Direction int

// The directions.
const (
	Requests Direction = iota // from the client to the server
	Replies                   // from the server to the client
	directions
)

// String returns "requests" or "replies".
func (d Direction) String() string {
	if d == Requests {
		return "requests"
	}
	return "replies"
}

// ProxyConfig configures a Proxy. Only Chooser is required.
type ProxyConfig struct {
	// Name ("c0") is part of the names of the random streams.
	Name string
	// Chooser is the source of jitter and of faults by chance.
	Chooser *SyncChooser
	// Protocol, if set, is the wire protocol. Some faults need it; see [Proxy.ProtocolError].
	Protocol Protocol
	// Log, if set, receives the requests, as those of client Client to server Server. Faults at
	// requests need it.
	Log            *wire.Log
	Client, Server int
	// Race, if set, makes the proxy take part in that race. It needs Log.
	Race *Race
}

// Proxy forwards the TCP connections between one client and the server on the loopback
// interface, and injects network faults. It is safe for concurrent use. Its methods,
// except Close, do not wait until they have taken effect.
//
// # Latency and jitter
//
// They delay each chunk of bytes in one direction and keep the order. Chunks are delayed in
// parallel, so latency does not limit throughput until about 1,000 chunks are in flight. A new
// connection takes an additional round trip, for the handshake.
//
// # Partition and Heal, Hold and Release
//
// When packets are lost, TCP retransmits them. After a short partition, all bytes arrive in order
// some time after it heals. Hold simulates that: bytes of both directions are buffered and later
// released in order, and connections stay open.
//
// A partition that outlasts a timeout of either side (user timeout, keepalive, a protocol's ping)
// or of a firewall's state table breaks the connection and loses what was in flight. Partition
// simulates that, whatever its duration: bytes that are sent or would arrive in a partitioned
// direction are lost, and a stream with a gap delivers nothing more. Neither side notices; there is
// no reset or EOF, even if the peer crashes. Once everything is healed, connections that lost data
// are reset on both sides and the others stay open. In TCP, a client that only waits for a reply may
// get no such reset; [Proxy.HalfOpen] simulates that.
//
//	client ──a──► | cut | ──b──X            heal ──► reset to both ends
//	              a arrived, b is lost, replies still arrive
//
// In one respect, a one-way Partition is less severe than losing its packets: TCP would miss
// acknowledgements, and the other direction would stall after some kilobytes.
//
// # Dials
//
// The kernel completes the handshake, so a dial during a partition or hold succeeds but then
// receives nothing. Such a connection is reset when the partition heals, and continues when the
// hold is released. RefuseDials stops listening but keeps the port. If the server refuses the
// proxy's connection, the client sees an immediate reset.
type Proxy struct {
	config   ProxyConfig
	upstream string
	front    *Endpoint

	mu          sync.Mutex
	endpoints   []*Endpoint // front first
	refusals    int
	lanes       [directions]lane
	holds       int
	conns       map[*conn]struct{}
	changed     sync.Cond // signaled when a hold ends or a connection is reset
	truncation  *truncation
	closed      bool
	counts      ProxyCounts
	protocolErr error // the first protocol violation

	tap tap
	wg  sync.WaitGroup // the accept loops and each conn's goroutines
}

// lane contains the active faults of one direction.
type lane struct {
	latency    time.Duration
	jitter     time.Duration
	loss       int64 // per mille of chunks, which then arrive late by a retransmission timeout
	partitions int
}

// ProxyCounts counts what a proxy has done so far.
type ProxyCounts struct {
	Accepted uint64 // connections
	Reset    uint64 // connections that the proxy reset
	Sent     uint64 // bytes that the client sent
	Lost     uint64 // chunks dropped by a partition
	Held     uint64 // chunks delayed by a hold
}

// NewProxy starts a proxy to the TCP address upstream ("127.0.0.1:4222") on a free port.
// Close stops it.
func NewProxy(upstream string, config ProxyConfig) (*Proxy, error) {
	if config.Chooser == nil {
		return nil, fmt.Errorf("live: ProxyConfig.Chooser is nil; the proxy %q draws jitter from it", config.Name)
	}
	p := &Proxy{
		config:   config,
		upstream: upstream,
		tap:      tap{name: config.Name, chooser: config.Chooser, log: config.Log, client: config.Client, race: config.Race},
		conns:    make(map[*conn]struct{}),
	}
	p.changed.L = &p.mu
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

func (p *Proxy) recordProtocolError(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.protocolErr == nil {
		p.protocolErr = err
	}
}

// ProtocolError returns an error if a connection did not follow ProxyConfig.Protocol. From that
// point on its bytes were forwarded unchanged.
func (p *Proxy) ProtocolError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.protocolErr
}

// Counts returns the counts so far.
func (p *Proxy) Counts() ProxyCounts {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts
}

// AddLatency adds d to the delay of one direction, for bytes received from now on. A
// negative d undoes an earlier call.
func (p *Proxy) AddLatency(dir Direction, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lanes[dir].latency += d
}

// Partition drops traffic in the given directions, as described at Proxy. Calls nest: each needs a
// matching Heal.
func (p *Proxy) Partition(dirs ...Direction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range dirs {
		p.lanes[d].partitions++
	}
}

// Heal undoes one Partition of each given direction. Once no partition or hold remains, connections
// that lost data are reset.
func (p *Proxy) Heal(dirs ...Direction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, d := range dirs {
		p.lanes[d].partitions = max(0, p.lanes[d].partitions-1)
	}
	p.resetBroken()
}

// Hold buffers traffic in both directions. Calls nest: each needs a matching Release.
func (p *Proxy) Hold() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.holds++
}

// Release undoes one Hold; the last one delivers the buffered traffic, in order.
func (p *Proxy) Release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.holds = max(0, p.holds-1)
	p.changed.Broadcast()
	p.resetBroken()
}

// resetBroken resets the connections that lost data, once no partition or hold remains. p.mu must
// be held.
func (p *Proxy) resetBroken() {
	if p.holds > 0 || p.lanes[Requests].partitions > 0 || p.lanes[Replies].partitions > 0 {
		return
	}
	for c := range p.conns {
		if c.broken != [directions]bool{} && !c.halfOpen {
			c.reset()
		}
	}
}

// RefuseDials refuses new connections and leaves existing ones alone. Calls nest: each needs a
// matching AllowDials.
func (p *Proxy) RefuseDials() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refusals++
	p.stopListening()
}

// stopListening ends the accept loop of every endpoint. p.mu must be held.
func (p *Proxy) stopListening() {
	for _, d := range p.endpoints {
		if d.listener != nil {
			d.port.refuse(d.listener)
			d.listener = nil
		}
	}
}

// AllowDials undoes one RefuseDials. If it fails, for example for lack of file descriptors, it may
// be called again.
func (p *Proxy) AllowDials() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refusals > 1 || p.closed {
		p.refusals = max(0, p.refusals-1)
		return nil
	}
	for _, d := range p.endpoints {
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

// ResetAll resets every connection, even during a partition or hold.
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
	p.endTruncation()
	p.truncation = &truncation{left: max(0, n), done: make(chan struct{})}
	return p.truncation.done
}

type truncation struct {
	left int
	done chan struct{}
}

// endTruncation completes the pending truncation, if any. p.mu must be held.
func (p *Proxy) endTruncation() {
	if p.truncation != nil {
		close(p.truncation.done)
		p.truncation = nil
	}
}

// Close resets every connection, stops listening, and waits for the proxy's goroutines.
func (p *Proxy) Close() error {
	p.mu.Lock()
	p.closed = true
	p.stopListening()
	for _, d := range p.endpoints {
		d.port.close()
	}
	for c := range p.conns {
		c.reset()
	}
	p.endTruncation()
	p.mu.Unlock()
	p.wg.Wait()
	return nil
}
