// Package catalog is the region's metadata: which nodes, tables, partitions
// and long-running jobs there are.
//
// The catalog is data. It is kept in an ordinary partition, the group with the
// id cluster.CatalogGroup, as one or more items per record, and changed by ordinary
// transactions that compare and raise one revision number. Every node follows
// it and holds it in memory as an immutable State, so that no request path
// ever asks the catalog group. A node acts on the revision it holds and never
// goes back to an older one.
//
// The package knows how records are stored, changed and followed. It does not
// know what is done about them: placement plans, node reconciles.
package catalog

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/hlc"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Status is DynamoDB's TableStatus.
type Status string

// The statuses of a table that Roundtable uses.
const (
	Creating Status = "CREATING"
	Active   Status = "ACTIVE"
	Updating Status = "UPDATING"
	Deleting Status = "DELETING"
)

// Region is the record of the region itself.
type Region struct {
	// ID tells the region from all others, for names are alike everywhere. Nobody
	// chose it, and it stays unless the region is founded anew from what is left of it.
	ID string `json:"id"`
	// FoundedMillis is when the region was founded, or founded anew; 0 for one that an
	// older version founded.
	FoundedMillis int64 `json:"foundedMillis,omitempty"`
	// Former is the ids that it had before it was founded anew, and LeftStores the disks
	// of the nodes that were not part of that.
	Former     []string `json:"former,omitempty"`
	LeftStores []string `json:"leftStores,omitempty"`
	// Level is the rules that the region's leaders write entries by. It never falls.
	Level command.ClusterVersion `json:"level"`
	// Migrating says that the stored level is below command.MinVersion, until the record is written again.
	Migrating bool `json:"-"`
	// Retired is set in an empty multi-region cluster that accepts no more tables.
	Retired bool `json:"retired,omitempty"`
	// Triggers changes with the event source mappings in the system table, so that nodes need not
	// poll it. It is 0 while there are none.
	Triggers uint64 `json:"triggers,omitempty"`
}

// Remote is the record of another region that this one has met.
type Remote struct {
	Region string `json:"region"`
	// ID is that of its Region record.
	ID string `json:"id"`
	// Former is the ids of regions of this name that it has taken the place of, and
	// AnewMillis when this region met it then.
	Former     []string `json:"former,omitempty"`
	AnewMillis int64    `json:"anewMillis,omitempty"`
	// Accepting is set while an operator's choice of ID takes effect, and keeps all nodes of that region out.
	Accepting bool `json:"accepting,omitempty"`
}

// Node is the record of a node.
type Node struct {
	ID     cluster.NodeID `json:"id"`
	Region string         `json:"region"`
	Zone   string         `json:"zone,omitempty"`
	// Store is the identity of the node's disk. A node that comes with another
	// store than its record's has lost its promises and is refused.
	Store string `json:"store"`
	// Boot is how often the node had started from its disk when it last came, 0 for one
	// that does not say, and Process is a random number of the process that came.
	Boot    uint64 `json:"boot,omitempty"`
	Process uint64 `json:"process,omitempty"`
	// Address is where the node's peer service listens.
	Address string `json:"address"`
	// Level is the highest that the node reads, 0 for one that does not say: that is version 1.
	Level command.ClusterVersion `json:"level,omitempty"`
	// Withheld is the highest version that the node's binary supports, while a hold keeps Level
	// below that. It is 0 otherwise. See Node.LimitedTo.
	Withheld command.ClusterVersion `json:"withheld,omitempty"`
	// MaxPeers is how many peers the memory of the node's process allows, or 0 for no limit. Older
	// releases omit it. OtherPeers is about how many of them the process has in other clusters.
	MaxPeers   int `json:"maxPeers,omitempty"`
	OtherPeers int `json:"otherPeers,omitempty"`
}

// WentBack reports whether a node that comes as later was put back to an earlier copy
// of its disk since: each start makes Boot one more.
func (n *Node) WentBack(later *Node) bool {
	return n.Process != later.Process && n.Boot >= later.Boot && n.Boot > 0
}

// Departure is the record of a disk that leaves its region, or has left it.
type Departure struct {
	Store string         `json:"store"`
	Node  cluster.NodeID `json:"node"`
	Why   Leaving        `json:"why"`
	// Fewer says that groups may go on with fewer peers where no other node can hold one.
	Fewer bool `json:"fewer,omitempty"`
	// By is the disk that comes in the place of one that was lost, and Upto the last group
	// whose peer has been given up for it.
	By   string          `json:"by,omitempty"`
	Upto cluster.GroupID `json:"upto,omitempty"`
	// Done is set once the catalog counts on the disk no more.
	Done bool `json:"done,omitempty"`
}

// Leaving is why a disk leaves.
type Leaving string

// The reasons for which disks leave.
const (
	// Drained is a node that stays, without peers, until somebody thinks better of it.
	Drained Leaving = "drained"
	// Removed is a node that is taken out of the region.
	Removed Leaving = "removed"
	// Replaced is a disk that its node has lost, and comes with another one.
	Replaced Leaving = "replaced"
)

// Partition is the record of one key range of a table, and of its group.
type Partition struct {
	Group   cluster.GroupID `json:"group"`
	TableID string          `json:"tableId"`
	Lo      []byte          `json:"lo,omitempty"`
	Hi      []byte          `json:"hi,omitempty"`
	// Birth is the peers that the group was created with. They start from a
	// state that all of them make up alike.
	Birth []cluster.PeerID `json:"birth"`
	// Peers is the peers that the group should have now.
	Peers []cluster.PeerID `json:"peers"`
	// NextReplica is the number that the next new peer gets.
	NextReplica uint64 `json:"nextReplica"`
	// Shard is the ShardNumber of the partition that this one was copied from, or 0.
	Shard cluster.GroupID `json:"shard,omitempty"`
	// ParentShard is the ShardNumber of that partition's parent. ClosedShards lists, oldest first, the
	// ancestors whose stream records were copied with it.
	ParentShard  cluster.GroupID `json:"parentShard,omitempty"`
	ClosedShards []ClosedShard   `json:"closedShards,omitempty"`
	// Parent is the group whose split created this one, or 0. Such a group starts from its parent's
	// data, so it must never be bootstrapped from Birth. Split is set once this partition's own split
	// has begun.
	Parent cluster.GroupID `json:"parent,omitempty"`
	Split  *Split          `json:"split,omitempty"`
	// SplitFailure says why the last split was canceled, until the next one begins.
	SplitFailure string `json:"splitFailure,omitempty"`
}

// Contains reports whether key lies in the partition's range.
func (p *Partition) Contains(key []byte) bool {
	return string(key) >= string(p.Lo) && (len(p.Hi) == 0 || string(key) < string(p.Hi))
}

// PeerOn returns the peer that lives on a node.
func (p *Partition) PeerOn(node cluster.NodeID) (cluster.PeerID, bool) {
	for _, peer := range p.Peers {
		if peer.Node == node {
			return peer, true
		}
	}
	return cluster.PeerID{}, false
}

// Nodes lists the nodes that its peers should be on.
func (p *Partition) Nodes() []cluster.NodeID {
	nodes := make([]cluster.NodeID, len(p.Peers))
	for i, peer := range p.Peers {
		nodes[i] = peer.Node
	}
	return nodes
}

// Home is the node that should lead the group as long as nothing speaks for
// another: that of its first peer.
func (p *Partition) Home() cluster.NodeID {
	if len(p.Peers) == 0 {
		return ""
	}
	return p.Peers[0].Node
}

// Table is the record of a table, with its partitions once it is part of a
// State.
type Table struct {
	schema.Table
	Status Status `json:"status"`
	// Global is the table's replica set; nil for a table of one region.
	Global *Global `json:"global,omitempty"`
	// Merge says how concurrent writes are resolved.
	Merge AttributeMerge `json:"merge,omitzero"`
	// Paused is the regions with which this one exchanges no changes of the table for now.
	Paused []string `json:"paused,omitempty"`
	// Parting says that this region is to keep its replica as a table of its own, once the others
	// have what was written here.
	Parting bool `json:"parting,omitempty"`
	// Partial says that the table was created as a replica, and has been CREATING ever since. An older
	// node may drop it, so its absence proves nothing.
	Partial bool `json:"partial,omitempty"`
	// Strong says that the table is one and the same in several regions, and where its items
	// are; nil for all others.
	Strong *Strong `json:"strong,omitempty"`
	// FormerStrongID is the Strong.ID of a table that had transactions before it moved into this region.
	FormerStrongID string `json:"formerStrongId,omitempty"`
	// ConversionError is why the latest conversion to STRONG was aborted. While Strong is still
	// set, the rollback is in progress.
	ConversionError string `json:"conversionError,omitempty"`
	// Committing is set while the last step of that conversion keeps the old partitions, so that a rollback
	// keeps their stream.
	Committing bool `json:"committing,omitempty"`
	// Loading is set while a restore or an import fills the table.
	Loading *Loading `json:"loading,omitempty"`
	// Epoch grows whenever the table's Settings change.
	Epoch uint64 `json:"epoch,omitempty"`
	// ConfiguredEpoch is the Epoch whose settings all partitions have, while a vector index is being
	// backfilled. It only affects responses.
	ConfiguredEpoch uint64 `json:"configuredEpoch,omitempty"`
	// PITR is set while this replica has point-in-time recovery. Holds names the backups in progress
	// or, in a multi-region cluster, the regions that archive the table.
	PITR  *PITR    `json:"pitr,omitempty"`
	Holds []string `json:"holds,omitempty"`
	// PendingPITRDays is the recovery period of a replica that has lost its PITR setting, until PITR is enabled
	// again or a client disables it. An older node ignores and may drop it.
	PendingPITRDays int `json:"pendingPitrDays,omitempty"`
	// Protection is the published policies, tags, deletion protection and PITR of a strong table's replica or, in
	// a multi-region cluster, of all replicas. It is replaced, never changed in place, and requires
	// command.VersionReplicaProtection.
	Protection map[string]Setting `json:"protection,omitempty"`
	// Throttling is the mode that the table was created with; see ThrottlingMode. Scaling and
	// Insights are replaced, never changed in place.
	Throttling ThrottlingMode  `json:"throttling,omitempty"`
	Scaling    []ScalingTarget `json:"scaling,omitempty"`
	Insights   []Insights      `json:"insights,omitempty"`
	// Kinesis lists this replica's Kinesis destinations, the newest last. It is replaced, never changed
	// in place.
	Kinesis []KinesisDestination `json:"kinesis,omitempty"`
	// Kafka lists this replica's Kafka destinations. It is replaced, never changed in place.
	Kafka []KafkaDestination `json:"kafka,omitempty"`
	// PolicyDeletions only affects responses.
	PolicyDeletions PolicyDeletions `json:"policyDeletions,omitzero"`
	// IndexOf is set in the hidden table of a partitioned index. IndexTables lists those of a base
	// table, and is filled in from their records.
	IndexOf     *IndexOf `json:"indexOf,omitempty"`
	IndexTables []*Table `json:"-"`

	// Partitions is the table's partitions in order of their ranges, which
	// together cover all keys. It is filled in from the partition records.
	Partitions []*Partition `json:"-"`
	// Retired is the partitions that have split and are not deleted yet, in order of group, so a
	// parent precedes its children. They own no keys, but keep stream, journal and conflict records.
	Retired []*Partition `json:"-"`
}

// Settings is what the table's partitions have to know of it; false if that is nothing.
func (t *Table) Settings() (command.Settings, bool) {
	s := command.Settings{Epoch: t.Epoch, TTLAttribute: t.Expires, MergeAttributes: t.Merge.Enabled, Counters: t.Merge.CounterNames()}
	s.RevisedMerge, s.ExpiredValues = t.Merge.Revised, t.Merge.ExpiredValues
	for i := range t.Indexes {
		s.Indexes = append(s.Indexes, t.IndexDefinition(&t.Indexes[i]))
	}
	for i := range t.VectorIndexes {
		s.Vectors = append(s.Vectors, t.VectorDefinition(&t.VectorIndexes[i]))
	}
	if x := t.OpenStream(); x != nil {
		s.Stream = command.StreamSettings{ID: x.ID, View: views[x.View]}
	}
	if keep := t.StreamRetentionMillis(); len(t.Streams) > 0 && keep != schema.StreamRetention {
		s.Stream.RetentionMillis = keep
	}
	if keep := t.ConflictRetentionMillis(); keep != schema.ConflictRetention {
		s.ConflictRetentionMillis = keep
	}
	if limit := t.ConflictLimit(); limit != schema.DefaultConflictLimit {
		s.ConflictLimit = limit
	}
	return s, s.Epoch > 0 || s.TTLAttribute != "" || s.Indexes != nil || s.Stream.ID != 0 || s.ConflictRetentionMillis != 0 || s.ConflictLimit != 0 ||
		s.MergeAttributes || s.Vectors != nil
}

// views are the API's names of what streams show.
var views = map[string]command.StreamView{
	"KEYS_ONLY": command.ViewKeys, "NEW_IMAGE": command.ViewNew, "OLD_IMAGE": command.ViewOld, "NEW_AND_OLD_IMAGES": command.ViewBoth,
}

// Find returns the partition that a key belongs to, nil while the table has
// none.
func (t *Table) Find(key []byte) *Partition {
	lo, hi := 0, len(t.Partitions)
	for lo < hi {
		mid := (lo + hi) / 2
		if string(t.Partitions[mid].Lo) <= string(key) {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	if lo == 0 {
		return nil
	}
	return t.Partitions[lo-1]
}

// Global is the replica set of a global table as this region knows it. It is
// convergent: regions exchange it and merge it member by member, the greater
// version of a member wins.
type Global struct {
	// ID is the same in every region: the id of the table that the first
	// replica was added to.
	ID      string            `json:"id"`
	Members map[string]Member `json:"members"`
	// Settings is what the regions have agreed on of the table's settings; the
	// greater version wins.
	Settings Settings `json:"settings,omitzero"`
	// Each is the settings that have a version each, by name. They have a record of their
	// own: a node that does not know them would drop them whenever it writes this one.
	Each map[string]Setting `json:"-"`
}

// Setting is what was last decided of one setting of a global table.
type Setting struct {
	Version hlc.Version `json:"version"`
	// Value is nil where the setting was taken away, which has to be remembered: a region
	// that has not heard of it still tells of the one before.
	Value json.RawMessage `json:"value,omitempty"`
}

// Settings is how a global table is billed, in all of its regions.
type Settings struct {
	Version     hlc.Version `json:"version"`
	BillingMode string      `json:"billingMode"`
	ReadUnits   int64       `json:"readUnits,omitempty"`
	WriteUnits  int64       `json:"writeUnits,omitempty"`
	// Billing is what the API shows of earlier changes. Regions of earlier
	// versions do not send it.
	Billing schema.BillingHistory `json:"billing,omitzero"`
}

// Member is one region of a replica set.
type Member struct {
	Version hlc.Version `json:"version"`
	// Present is false once the region has been removed.
	Present bool `json:"present"`
	// Status is DynamoDB's ReplicaStatus.
	Status string `json:"status,omitempty"`
	// Sources is the regions that have shipped everything to this one since it
	// became a member. It only grows, until a new Version.
	Sources []string `json:"sources,omitempty"`
	// Again says that the region had its table before it became this member.
	Again bool       `json:"again,omitempty"`
	Turn  GCProgress `json:"turn,omitzero"`
	// CanDrain says that the region takes part in drains. Members that older releases wrote lack both fields.
	CanDrain bool  `json:"canDrain,omitempty"`
	Drain    Drain `json:"drain,omitzero"`
}

// Clone is a deep copy.
func (g *Global) Clone() *Global {
	if g == nil {
		return nil
	}
	members := make(map[string]Member, len(g.Members))
	for region, m := range g.Members {
		members[region] = m
	}
	dup := *g
	dup.Members, dup.Each = members, maps.Clone(g.Each)
	return &dup
}

// Next is a version for the next decision about a replica set, made in a region at a
// time: greater than every one before.
func (g *Global) Next(region string, nowMillis int64) hlc.Version {
	t := hlc.FromMillis(nowMillis)
	for _, m := range g.Members {
		t = max(t, m.Version.Time.Next(), hlc.Timestamp(m.Turn.Began).Next())
	}
	for _, s := range g.Each {
		t = max(t, s.Version.Time.Next())
	}
	t = max(t, g.Settings.Version.Time.Next())
	return hlc.Version{Time: t, Region: region}
}

// Invite makes a region a new member of a replica set, which is CREATING until all others
// have shipped it everything.
func (g *Global) Invite(region, by string, nowMillis int64) {
	g.Members[region] = Member{Version: g.Next(by, nowMillis), Present: true, Status: ReplicaCreating}
}

// Others is the regions that have a replica, but for one, in order. g may be nil.
func (g *Global) Others(region string) (names []string) {
	if g == nil {
		return nil
	}
	for name, m := range g.Members {
		if m.Present && name != region {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Shared reports whether a replica set has members besides a region.
func (g *Global) Shared(region string) bool {
	for name, m := range g.Members {
		if name != region && m.Present {
			return true
		}
	}
	return false
}

// Settled reports whether a replica set, as a region knows it, waits for
// nothing: that region's replica is complete and no other is being added or
// removed. A table without a replica set waits for nothing.
func (g *Global) Settled(region string) bool { return g.Complete(region) && !g.Draining() }

// Complete is like Settled, but counts draining replicas as ordinary members.
func (g *Global) Complete(region string) bool {
	if g == nil {
		return true
	}
	for name, m := range g.Members {
		if m.Present && m.Status != ReplicaActive && (name == region || m.Status == ReplicaCreating) {
			return false
		}
		if !m.Present && (m.Status == ReplicaDeleting || name == region) {
			return false
		}
	}
	return true
}

// DynamoDB's ReplicaStatus, as far as Roundtable uses it.
const (
	ReplicaCreating = "CREATING"
	ReplicaActive   = "ACTIVE"
	ReplicaDeleting = "DELETING"
	// ReplicaDetached is Roundtable's own: the region was removed without being
	// asked, and keeps its table as one of its own.
	ReplicaDetached = "DETACHED"
)
