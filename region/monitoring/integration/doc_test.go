// Package integration tests the CloudWatch API, node metrics, the event log, traces and the slow-request log.
// Most tests run on whole deployments; those of the CloudWatch API mostly use a fake history.
package integration
