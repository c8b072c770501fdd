// Package iofault fails each file operation of a node in turn, and checks that the node loses nothing,
// gives no wrong answer and recovers without an operator. See docs/design/fault-testing.md.
package iofault
