// Package model is a seeded, model-based test of real processes through the public
// API. It combines features with extreme values and operator actions.
//
// A seed draws a three-region deployment (nodes, partitions, encryption), a table
// (keys, indexes, stream, TTL) and a sequence of actions. The seed modulo 3 makes the
// table regional, global or strong. The test asserts that:
//
//   - a legal request succeeds, and an illegal one is rejected and changes nothing;
//   - no node exits, panics or exceeds the memory bound (measured on Linux only);
//   - no request gets a 500 unless a fault is being injected;
//   - tables return to ACTIVE and can be deleted;
//   - tables and indexes match the model in all regions, also after kill -9 of every node.
//
// The model shares no code with the server: it has its own limits, item sizes and
// index projections. A seed fixes the requests, but not the scheduling of the nodes.
// A failure prints the seed, its steps and the command that repeats them.
//
// TestSeeds runs the seeds. TestHazardsUnderLoad runs the most demanding actions in a
// fixed order while clients in every region write to the same table.
//
// # Environment
//
// Without MODEL_SEED and MODEL_DURATION, a few fixed seeds run without slow actions.
// With -short, most actions run on only one of their tables.
//
//	MODEL_SEED      run this seed, or start a long run with it
//	MODEL_DURATION  start successive seeds for this long, such as 30m
//	MODEL_ACTIONS   run only the actions that match this regular expression, however slow
//
// # Adding an action
//
// Write a func(*run) and add a row to actions in actions_test.go. Draw only from r.rand.
// Send requests with r.ok or r.rejected and record their effects with r.table.put and
// r.table.delete; r.write does all of that for one item, through a random operation.
// Inject faults inside r.withFault. Leave the deployment healthy and the table ACTIVE
// (r.awaitActive). A new limit is a row of boundaries in boundaries_test.go.
package model
