package multiregion

import (
	"time"

	"github.com/roundtabledb/roundtable/storage/hlc"
)

// Write says where and when an item was written. The last digits of Version distinguish writes with the same time.
type Write struct {
	Region  string    `json:"region"`
	At      time.Time `json:"at"`
	Version string    `json:"version"`
}

// WriteOf describes the write that has a version.
func WriteOf(v hlc.Version) Write {
	return Write{Region: v.Region, At: time.UnixMilli(v.Time.Millis()).UTC(), Version: v.Time.String()}
}
