// Package local launches local deployments of real processes, one for each node, on loopback. (Package inprocess runs
// nodes in the calling process.) It starts, kills, pauses and restarts them, and connects them through a network that
// can be cut and slowed.
//
// It knows commands, flags, ports and the operations endpoints. It makes no DynamoDB requests and checks no guarantees.
// The caller must Close whatever it starts.
//
// Injector is the part that runs inside a node: it applies the clock skew, disk latency and proxy routes that the
// launcher writes to a file.
package local
