// Package integration tests on-demand backups, point-in-time recovery, and the restore of tables and regions on whole deployments.
package integration
