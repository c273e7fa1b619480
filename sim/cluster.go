package sim

// Servers returns the server nodes.
func (w *World) Servers() []*Node { return w.nodes[w.config.Clients:] }

// SetLeader records that this server is now the leader of its cluster, and so the target of the
// next failover. Initially the first server is.
func (n *Node) SetLeader() { n.w.leader = n.index - n.w.config.Clients }

func (n *Node) isServer() bool { return n.index >= n.w.config.Clients }

// failOver removes the leader from its cluster and returns a function that brings it back. The
// leader is either crashed or partitioned from the other servers. In the latter case clients can
// still reach it, and it may believe for a while that it is the leader.
func (w *World) failOver() (restore func()) {
	n := w.Server(w.leader)
	if w.Choose("failover", 2) == 0 {
		n.crash()
		return n.restart
	}
	n.isolated++
	return func() { n.isolated-- }
}
