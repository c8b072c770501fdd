// Package kafka sends the changes of tables to Kafka topics, at least once and in order for each item, and
// serves the operator routes that manage these destinations.
//
// A sink produces one batch of a partition's journal at a time. The Kafka client retries single requests, and
// package feed retries a failed batch with backoff. See docs/develop/kafka.md and docs/design/kafka.md.
package kafka
