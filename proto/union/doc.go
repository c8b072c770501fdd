// Package union is generated from union.proto, the protocol between the nodes of a multi-region cluster of strong
// tables. Only package replication/strong imports it, under the name pb.
package union
