// Package insights implements Contributor Insights: the most accessed and most throttled keys of
// tables and global secondary indexes.
//
// Each node counts the requests that it receives, in memory. A report asks all nodes of the region
// and merges their summaries. Keys are counted for the rules that the catalog enables, which keep a
// history, and for samples, which last a few seconds and need no setting.
//
// Keys are item data. Whatever returns them calls access.CheckKeys first, and they are never logged.
package insights
