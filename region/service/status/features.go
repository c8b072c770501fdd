package status

import (
	"fmt"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/transport/certs"
)

// Destination is the progress of a delivery to an external system. It has no error text, because
// the status is public and an error may quote an item.
type Destination struct {
	// Kind is the name of a destination.Driver, such as "kafka".
	Kind    string        `json:"kind"`
	Name    string        `json:"name"`
	Table   string        `json:"table"`
	Lag     time.Duration `json:"lag"`
	Failing bool          `json:"failing,omitempty"`
	// Loading is set while an integration or a Kafka destination copies its whole table.
	Loading bool `json:"loading,omitempty"`
	// Progress is the share of the table that a loading Kafka destination has sent, from 0 to 1.
	Progress float64 `json:"progress,omitempty"`
	// RefreshInterval is that of an integration, and ExpectedLag the part of Lag that is due to it and
	// to the archive's upload interval.
	RefreshInterval time.Duration `json:"refreshInterval,omitempty"`
	ExpectedLag     time.Duration `json:"expectedLag,omitempty"`
}

// Watermark says how complete this region's replica of a table is with respect to one other region.
type Watermark struct {
	Table  string `json:"table"`
	Source string `json:"source"`
	State  string `json:"state"`
	// The replica has every write that Source acknowledged before CompleteThrough, by this region's
	// clock. Staleness is the age of that time.
	CompleteThrough time.Time     `json:"completeThrough,omitzero"`
	Staleness       time.Duration `json:"staleness,omitempty"`
	// Stored says that CompleteThrough was read from disk, and that Source has not reported since. The
	// clocks may have been set back meanwhile, so Staleness is only a lower bound.
	Stored bool `json:"stored,omitempty"`
	// Refilling names the replica, this region's or else Source's, that is being sent all items again.
	Refilling string `json:"refilling,omitempty"`
	// UnknownFor is how long this node has been in the state Unknown.
	UnknownFor time.Duration `json:"unknownFor,omitempty"`
	// Reason is what holds the watermark back, if that is known.
	Reason string `json:"reason,omitempty"`
	// Outages is the latest ones, oldest first. The region's status omits them.
	Outages []Outage `json:"outages,omitempty"`
}

// Outage is a period whose writes arrived late. To is zero while it lasts.
type Outage struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to,omitzero"`
}

// Open reports whether the outage still lasts.
func (o Outage) Open() bool { return !o.From.IsZero() && o.To.IsZero() }

// Evacuation says since when the region refuses writes to a table or, if Table is empty, to all.
type Evacuation struct {
	Table string    `json:"table,omitempty"`
	Since time.Time `json:"since"`
}

// Assignment says which region serves the clients of another at the global endpoint.
type Assignment struct {
	Region   string `json:"region"`
	ServedBy string `json:"servedBy"`
	// MovingTo is set while their requests wait for a handover.
	MovingTo string `json:"movingTo,omitempty"`
	// TakenFrom is the region that served them until a takeover.
	TakenFrom string    `json:"takenFrom,omitempty"`
	Since     time.Time `json:"since"`
}

// JobCount counts the unfinished jobs of one kind.
type JobCount struct {
	Active int64 `json:"active"`
	// Retrying is how many of them are retrying an error.
	Retrying int64 `json:"retrying,omitempty"`
}

// VectorIndexStatus is one vector index. Each node indexes its own peers, so a sum over nodes counts every copy.
type VectorIndexStatus struct {
	Table string `json:"table"`
	Index string `json:"index"`
	// Backfilling says that the index cannot be searched yet.
	Backfilling bool `json:"backfilling,omitempty"`
	// Peers counts the peers of the table, and Rebuilding those that are being backfilled or compared
	// with the index.
	Peers      int `json:"peers"`
	Rebuilding int `json:"rebuilding"`
	// Entries counts the vectors, and StoredBytes what they take on disk.
	Entries     int64 `json:"entries"`
	StoredBytes int64 `json:"storedBytes"`
	// Queued counts the changed items that are waiting to be indexed.
	Queued int `json:"queued"`
	// Lag is the age of the oldest change that a search may miss.
	Lag time.Duration `json:"lagNanos"`
	// Upgrading says that some entries slow down range filters until they have been rewritten.
	Upgrading bool `json:"upgrading,omitempty"`
	// Undercached says that searches on some node read much of the index from its store.
	Undercached bool `json:"undercached,omitempty"`
}

// Stale reports whether the lag is a problem.
func (s VectorIndexStatus) Stale() bool { return s.Lag > 10*time.Second }

// CertificateProblem is a problem that a node reports.
type CertificateProblem struct {
	Node cluster.NodeID `json:"node"`
	certs.Problem
}

func (p CertificateProblem) String() string { return fmt.Sprintf("node %s: %s", p.Node, p.Message) }

// PreventsRestart reports whether a node that stops now might be unable to rejoin.
func (p CertificateProblem) PreventsRestart(of cluster.NodeID) bool {
	return !p.SafeToRestart && (p.BlocksConnections || p.Kind == certs.NotLoaded && p.Node == of)
}

// SplitStatus is a split in progress.
type SplitStatus struct {
	Table    string              `json:"table"`
	Group    cluster.GroupID     `json:"group"`
	Children [2]cluster.GroupID  `json:"children"`
	Reason   catalog.SplitReason `json:"reason"`
	Began    time.Time           `json:"began"`
}
