// Package integration tests the identity store, the IAM API, principals in policies and the account ID on whole deployments.
package integration
