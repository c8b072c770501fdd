package catalog

import "cmp"

const assignmentPrefix = "assignment/"

// Assignment says which region serves the clients of another at the global endpoint. Every region stores one for each
// region, and the newest wins. It needs command.VersionClientEpochs. See docs/design/global-endpoint.md.
type Assignment struct {
	// Region is the one that the clients sign for.
	Region string `json:"region"`
	Server string `json:"server"`
	// Epoch grows by one in a step of a handover, which only Server takes. A takeover adds 1<<32, so
	// it outranks the steps that a lost region has not told anybody of.
	Epoch uint64 `json:"epoch,omitempty"`
	// To is set while Server hands the clients over, and their requests wait. Fenced says that this
	// has raised Epoch, so the partitions refuse the requests that were already running.
	To     string `json:"to,omitempty"`
	Fenced bool   `json:"fenced,omitempty"`
	// Lost is the region from which Server has taken the clients without a handover.
	Lost string `json:"lost,omitempty"`
	// Former lists the other regions that served the clients shortly before, and may know their transaction tokens.
	Former []string `json:"former,omitempty"`
	// SinceMillis is when the region that holds the record learned of it, by its own clock.
	SinceMillis int64 `json:"sinceMillis,omitempty"`
}

// Newer reports whether a replaces b, which may be nil. The server's name decides between concurrent takeovers.
func (a *Assignment) Newer(b *Assignment) bool {
	return b == nil || cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Server, b.Server)) > 0
}

// PutAssignment writes the record of a region's clients.
func (t *Txn) PutAssignment(a *Assignment) { t.writes[assignmentPrefix+a.Region] = a }

// DeleteAssignment removes it.
func (t *Txn) DeleteAssignment(region string) { t.writes[assignmentPrefix+region] = nil }
