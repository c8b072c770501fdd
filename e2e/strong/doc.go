// Package strong tests transactions, TTL and conversions of strong tables, in whole deployments on virtual time.
package strong
