package schema

import "strconv"

// ConflictLimitTag is the table tag that sets how many conflict records each partition keeps.
const ConflictLimitTag = "roundtable:conflict-limit"

// The default and the bounds of ConflictLimitTag.
const (
	DefaultConflictLimit = 10_000
	MinConflictLimit     = 100
	MaxConflictLimit     = 1_000_000
)

// ParseConflictLimit parses a value of ConflictLimitTag.
func ParseConflictLimit(s string) (limit uint64, ok bool) {
	limit, err := strconv.ParseUint(s, 10, 64)
	return limit, err == nil && limit >= MinConflictLimit && limit <= MaxConflictLimit
}

// ConflictLimit is how many conflict records each partition of t keeps. Earlier releases store any
// value of the tag, and an invalid one means the default.
func (t *Table) ConflictLimit() uint64 {
	if limit, ok := ParseConflictLimit(t.Tags[ConflictLimitTag]); ok {
		return limit
	}
	return DefaultConflictLimit
}
