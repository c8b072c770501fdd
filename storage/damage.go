package storage

import "errors"

// DamageError says that a file of a data directory is missing or does not hold what was written.
// Other errors of kind Corrupt may have a cause that a new copy of the data would not cure, such as
// an unknown format or a bad message.
type DamageError struct {
	// File is the path of the file, or of its directory if the file is not known.
	File string
	Err  error
}

func (e *DamageError) Error() string { return e.File + " is damaged: " + e.Err.Error() }

// Unwrap returns the cause.
func (e *DamageError) Unwrap() error { return e.Err }

// Damaged returns an Error of kind Corrupt that wraps a DamageError.
func Damaged(file string, cause error) error {
	return Errorf(Corrupt, "%w", &DamageError{File: file, Err: cause})
}

// AsDamage returns the first DamageError in err's chain, or nil.
func AsDamage(err error) *DamageError {
	damage, _ := errors.AsType[*DamageError](err)
	return damage
}
