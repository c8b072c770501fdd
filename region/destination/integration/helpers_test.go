// Package integration tests Kafka and Kinesis destinations, triggers, the Lambda API and zero-ETL integrations on whole deployments.
package integration

import (
	"testing"

	"github.com/roundtabledb/roundtable/e2e/processtest"
)

// table is the source table in the Kafka, Kinesis and zero-ETL tests.
const table = "orders"

// awaitNoConsumer waits until no journal at a node has a consumer.
func awaitNoConsumer(t *testing.T, d *processtest.Deployment, at *processtest.Node) {
	t.Helper()
	d.Await("the consumers to be removed", func() bool {
		for _, n := range at.Clusters().Nodes() {
			for _, g := range n.Host().Groups() {
				if len(g.Machine().Journal().Consumers) > 0 {
					return false
				}
			}
		}
		return true
	})
}
