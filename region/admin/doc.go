// Package admin implements the health checks and the operator routes of the operations port: decommissioning
// nodes, linking regions, pausing replication, verifying and purging tables, holding the cluster version for an
// upgrade, and limiting background work.
//
// It declares the routes and the types of their responses, and package process serves them. A route that belongs
// to one feature, such as Kafka or failover, is in that feature's package.
package admin
