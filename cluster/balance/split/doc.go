// Package split decides when a partition splits and at which key, and divides it into two while it
// serves requests.
//
// The Controller decides: by size, by sustained load where more groups would get more CPU, and by
// sustained throttling at the partition limit. It runs on the leader of the catalog, which sees all
// nodes and so can enforce the limits. See docs/design/balancing.md.
//
// The Splitter carries out automatic and manual splits, on the leader of the partition. See
// docs/design/splits.md.
package split
