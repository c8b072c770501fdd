// Package local runs Roundtable on this machine as its users do: one process for each node, on loopback. It starts,
// kills, pauses and restarts them, and connects them through a network that can be cut and slowed.
//
// It knows commands, flags, ports and the operations endpoints. It makes no DynamoDB requests and checks no
// guarantees. The caller must Close whatever it starts.
package local
