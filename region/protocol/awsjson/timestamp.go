package awsjson

import (
	"math"
	"strconv"
	"time"
)

// maxTimestamp keeps a time's microseconds within an int64.
const maxTimestamp = 9e12

// timestamp reads seconds since the epoch. It keeps the milliseconds that responses have, so that
// a client can send back a time that it was given.
func (r *Reader) timestamp() time.Time {
	start := r.Mark()
	r.Int("Long")
	seconds, _ := strconv.ParseFloat(string(r.Since(start)), 64) // Int has checked the syntax
	return time.UnixMilli(int64(math.Round(max(-maxTimestamp, min(seconds, maxTimestamp)) * 1000)))
}
