package datadir

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/membership/finding"
	"github.com/roundtabledb/roundtable/storage/layout"
)

const peerRepairsFile = "repairs.json"

// PeerRepair is a damaged file of the store, and the repair of the peers that it affects.
type PeerRepair struct {
	finding.Finding
	// Cause is what is wrong with the file, and Tables names what it affects.
	Cause  string   `json:"cause"`
	Tables []string `json:"tables,omitempty"`
	// Pending is set while the store has the damaged file.
	Pending bool `json:"pending,omitempty"`
	// Peers has the keyspaces of the affected peers that have not been rebuilt or removed.
	Peers map[cluster.GroupID]layout.Keyspace `json:"peers,omitempty"`
	// Outcomes says what has become of the file and the other peers.
	Outcomes []string `json:"outcomes,omitempty"`
}

// PeerRepairList is the content of PeerRepairs, oldest first.
type PeerRepairList struct {
	Repairs []PeerRepair `json:"repairs"`
}

// PeerRepairs is the file that reports the repairs of single peers. Safety does not depend on it: the
// marks of the peers are in the WAL.
type PeerRepairs struct{ file[PeerRepairList] }

// LoadPeerRepairs reads the file. After an error, the result is empty and usable.
func LoadPeerRepairs(c *Options) (*PeerRepairs, error) {
	var stored PeerRepairList
	var err error
	if !c.InMemory {
		stored, err = readFile[PeerRepairList](filepath.Join(c.Dir, peerRepairsFile))
	}
	r := &PeerRepairs{}
	r.init(c, peerRepairsFile, stored)
	if errors.Is(err, os.ErrNotExist) {
		return r, nil
	}
	return r, err
}
