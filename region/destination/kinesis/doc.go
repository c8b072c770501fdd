// Package kinesis sends the changes of tables to Kinesis data streams, at least once, and serves DynamoDB's four
// operations on Kinesis streaming destinations.
//
// A destination is a setting in the region's record of a table. The catalog's leader carries out its
// state changes, and a journal consumer with old images delivers the records. See docs/develop/kinesis.md.
package kinesis
