// Package multiregion reports on global tables: the metrics of replication, which write each attribute of an
// item comes from, and the tags that a replica has inherited. It stores nothing.
//
// Its subpackages handle the failover of a region, the global endpoint, and the check after a region's restart.
// The changes themselves are replicated by package replication.
package multiregion
