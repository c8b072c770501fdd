package node

import "github.com/roundtabledb/roundtable/cluster/readiness"

// ProbeLeaders starts a probe of all leaders, and returns the result of the earlier ones without
// waiting. It expects a single caller, once a second.
func (n *Node) ProbeLeaders() readiness.LeaderReach { return n.leaderProbe.Probe() }

// BootstrapHindrance says why a node with Gossip.ListenFirst does not bootstrap a region, or returns "".
func (n *Node) BootstrapHindrance() string { return n.joiner.Hindrance() }

// CheckSplitBrain returns an error if the node's region was bootstrapped more than once.
func (n *Node) CheckSplitBrain() error { return n.gate.CheckSplitBrain(n.catalog.State()) }
