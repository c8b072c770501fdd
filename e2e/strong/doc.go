// Package strong tests transactions and TTL on strong tables, in whole deployments on virtual time.
package strong
