// Package integration has the tests of small packages under cmd that link the whole server, so that they share one binary.
package integration
