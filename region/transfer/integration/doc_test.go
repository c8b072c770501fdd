// Package integration tests the export of tables to an object store, and their import from it, on whole deployments.
package integration
