// Package writeback spreads the disk writes of a large file over the time in which it is written.
// Otherwise its sync would send everything at once, and the WAL's syncs would queue behind that.
package writeback
