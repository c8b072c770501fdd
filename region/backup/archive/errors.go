package archive

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Errors that callers match with errors.Is.
var (
	ErrNotFound   = errors.New("not found in the archive")
	ErrSuperseded = errors.New("another writer has stored a newer manifest")
	ErrPinned     = errors.New("a running job is reading the archive")
	ErrInvalid    = errors.New("invalid archive data")
)

// ErrUnencrypted refuses an unencrypted object that no encrypted one vouches for. Like a KeyError, it proves no loss.
var ErrUnencrypted = errors.New("the backup is not encrypted, so it could be forged; " +
	"if it is older than your encryption key, set --accept-unencrypted-backups while you need it")

// The causes of an ObjectError.
var (
	ErrMissing = errors.New("missing")
	ErrDamaged = errors.New("damaged")
	ErrVersion = errors.New("in a newer format")
)

// ObjectError reports an object that is unusable although the store is available.
type ObjectError struct {
	// Key is relative to the root of the archive.
	Key string
	Err error
}

func (e *ObjectError) Error() string { return fmt.Sprintf("archive object %s is %v", e.Key, e.Err) }
func (e *ObjectError) Unwrap() error { return e.Err }

func damaged(key string, cause any) error {
	return &ObjectError{key, fmt.Errorf("%w: %v", ErrDamaged, cause)}
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// KeyError reports that none of the configured keys decrypts an object.
type KeyError struct {
	// Need are the IDs of the operator keys that would.
	Need []string
}

func (e *KeyError) Error() string {
	return fmt.Sprintf("the archive is encrypted with key %s, which is not configured: add it to --encryption-key-file", strings.Join(e.Need, " or "))
}

// TimeError reports a time that a manifest cannot serve.
type TimeError struct {
	Time Time
	// Gap is set if changes are missing.
	Gap *Gap
	// Pending is set if a later manifest may serve the time.
	Pending bool
	// Damaged says that Gap is due to a lost object.
	Damaged bool
}

func (e *TimeError) Error() string {
	at := time.UnixMilli(e.Time).UTC().Format(time.RFC3339Nano)
	switch {
	case e.Gap != nil && e.Damaged:
		return fmt.Sprintf("the state at %s cannot be read: %s", at, e.Gap.Reason)
	case e.Gap != nil:
		return fmt.Sprintf("changes needed for %s were not archived: %s", at, e.Gap.Reason)
	case e.Pending:
		return at + " has not been archived yet"
	}
	return at + " is before the start of the archive"
}

// Permanent reports whether err is about the archive's contents, so that retrying the same call
// is pointless. Other errors are failures of the store or the scratch directory.
func Permanent(err error) bool {
	return errors.As(err, new(*ObjectError)) || errors.As(err, new(*KeyError)) || errors.As(err, new(*TimeError)) ||
		errors.Is(err, ErrNotFound) || errors.Is(err, ErrInvalid) || errors.Is(err, ErrUnencrypted)
}
