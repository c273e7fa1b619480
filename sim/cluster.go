package sim

// Servers returns the nodes that programs serve on.
func (w *World) Servers() []*Node { return w.nodes[w.config.Clients:] }

// SetLeader tells the world that this server has become the leader of its cluster, so that a failover is one away from it.
// Until one says so, that is the first server.
func (n *Node) SetLeader() { n.w.leader = n.index - n.w.config.Clients }

func (n *Node) serves() bool { return n.index >= n.w.config.Clients }

// failOver takes the leader from its cluster, and returns the function that brings it back. It is killed, or else cut
// off from the other servers: then its clients still reach it, and it may believe for a while that it leads.
func (w *World) failOver() (restore func()) {
	n := w.Server(w.leader)
	if w.Choose("failover", 2) == 0 {
		n.crash()
		return n.restart
	}
	n.isolated++
	return func() { n.isolated-- }
}
