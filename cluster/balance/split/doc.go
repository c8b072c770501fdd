// Package split divides a partition into two while it serves requests. See docs/design/splits.md.
package split
