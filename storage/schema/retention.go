package schema

import (
	"strconv"
	"strings"
	"time"
)

const (
	// StreamRetention is how long a stream keeps its records, in milliseconds, unless its table
	// has StreamRetentionTag.
	StreamRetention = 24 * 60 * 60 * 1000
	// ConflictRetention is the default retention of conflict records: the writes that lost to another region's.
	ConflictRetention = StreamRetention
	maxRetention      = 7 * StreamRetention
)

// These table tags extend the retention to between one and seven days, as in "7d" or "36h".
const (
	StreamRetentionTag   = "roundtable:stream-retention"
	ConflictRetentionTag = "roundtable:conflict-retention"
)

// CheckRetention reports whether a tag has a valid retention, or is not a retention tag.
func CheckRetention(key, value string) bool {
	_, ok := parseRetention(value)
	return ok || key != StreamRetentionTag && key != ConflictRetentionTag
}

func parseRetention(s string) (millis int64, ok bool) {
	number, unit := strings.TrimRight(s, "dh"), int64(time.Hour/time.Millisecond)
	switch strings.TrimPrefix(s, number) {
	case "d":
		unit *= 24
	case "h":
	default:
		return 0, false
	}
	n, err := strconv.ParseUint(number, 10, 16)
	millis = int64(n) * unit
	return millis, err == nil && millis >= StreamRetention && millis <= maxRetention
}

// StreamRetentionMillis is how long the streams of t keep their records, in milliseconds.
func (t *Table) StreamRetentionMillis() int64 {
	return t.retention(StreamRetentionTag, StreamRetention)
}

// ConflictRetentionMillis returns the retention of t's conflict records, in milliseconds.
func (t *Table) ConflictRetentionMillis() int64 {
	return t.retention(ConflictRetentionTag, ConflictRetention)
}

func (t *Table) retention(tag string, otherwise int64) int64 {
	if millis, ok := parseRetention(t.Tags[tag]); ok {
		return millis
	}
	return otherwise
}
