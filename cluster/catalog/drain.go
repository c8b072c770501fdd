package catalog

import "github.com/roundtabledb/roundtable/storage/hlc"

// Drain is the deletion of a replica that first hands its writes over to another one. The
// replica stays a present, ACTIVE member meanwhile, so that regions of every version accept what
// it sends. Within one version of the member, each field only grows.
type Drain struct {
	// Request is when and in which region the deletion was requested.
	Request hlc.Version `json:"request"`
	// Started says that the replica's own region has accepted the request.
	Started bool `json:"started,omitempty"`
	// Successors is the regions that have promised to outlast the replica.
	Successors []string `json:"successors,omitempty"`
	// Barrier is a tombstone GC round that begins after the request. A region too old to drain
	// has sent all earlier writes once it has finished that round.
	Barrier uint64      `json:"barrier,omitempty"`
	Report  DrainReport `json:"report,omitzero"`
}

// DrainReport is the progress of a drain, as last reported by the replica's own region.
type DrainReport struct {
	// Millis is when it was made. The later report wins.
	Millis int64 `json:"millis"`
	// Unsent estimates how many changes are left, and Total is the most that it has been.
	Unsent uint64 `json:"unsent,omitempty"`
	Total  uint64 `json:"total,omitempty"`
	// Detail says what the drain is doing or waiting for.
	Detail string `json:"detail,omitempty"`
}

// Percent is how much has been sent. It stays below 100, since a finished drain has no report.
func (r DrainReport) Percent() int {
	if r.Unsent >= r.Total {
		return 0
	}
	return min(int(100*float64(r.Total-r.Unsent)/float64(r.Total)), 99)
}

// Draining reports whether the member is to be deleted once it has handed over its writes.
func (m Member) Draining() bool { return m.Present && !m.Drain.Request.IsZero() }

// ReplicaStatus is the member's status as clients and operators see it.
func (m Member) ReplicaStatus() string {
	if m.Draining() {
		return ReplicaDeleting
	}
	return m.Status
}

// Draining reports whether any member is draining. g may be nil.
func (g *Global) Draining() bool {
	if g == nil {
		return false
	}
	for _, m := range g.Members {
		if m.Draining() {
			return true
		}
	}
	return false
}

// Closed reports whether a region must refuse clients of its replica, because that is about to be
// deleted and no fence may be there to stop writes that would never be replicated.
func (t *Table) Closed(region string) bool {
	if t.Global == nil || t.DeletionProtection {
		return false
	}
	self := t.Global.Members[region]
	if self.Present {
		return self.Draining() && !self.CanDrain
	}
	return self.Status == ReplicaDeleting && self.Version.Region == region
}
