package node

// BootstrapHindrance says why a node with Gossip.ListenFirst does not bootstrap a region, or returns "".
func (n *Node) BootstrapHindrance() string { return n.joiner.Hindrance() }

// CheckSplitBrain returns an error if the node's region was bootstrapped more than once.
func (n *Node) CheckSplitBrain() error { return n.gate.CheckSplitBrain(n.catalog.State()) }
