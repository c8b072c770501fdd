// Package miniature shrinks the store for e2e/iofault, so that kilobytes of data take the paths that
// otherwise need hundreds of megabytes. It must affect nothing but sizes.
package miniature

// enabled is set with the linker's -X flag. A build tag would recompile every package above this one.
var enabled string

// Enabled reports whether this binary uses small sizes.
func Enabled() bool { return enabled != "" }

// Size returns the size that this binary uses.
func Size[T any](normal, small T) T {
	if Enabled() {
		return small
	}
	return normal
}
