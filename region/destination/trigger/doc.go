// Package trigger invokes functions with the records of DynamoDB streams, and serves Lambda's event source
// mapping API and the same operations for operators. It batches and filters records, and retries, bisects or
// discards a batch that fails.
//
// Mappings are stored in the system table, and their cursors in the partitions. Every node delivers the
// partitions that it leads, at least once and in order for each item.
//
// There is no execution role. Whoever creates or updates a mapping must be allowed everything that
// the mapping does on their behalf. See docs/design/triggers.md.
package trigger
