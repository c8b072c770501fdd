// Package zeroetl implements zero-ETL integrations, which keep copies of tables in PostgreSQL or Redshift, and
// serves their operator routes.
//
// An integration reads its table's point-in-time archive: a job loads the copy, and a runner then applies the
// changes in rounds. See docs/design/zero-etl.md.
package zeroetl
