package process

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/gsi"
	"github.com/roundtabledb/roundtable/cluster/hosted"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/status"
	"github.com/roundtabledb/roundtable/region/internal/feature/failover"
	"github.com/roundtabledb/roundtable/region/internal/feature/jobs"
	"github.com/roundtabledb/roundtable/region/internal/service"
	"github.com/roundtabledb/roundtable/region/pipeline/backup"
	"github.com/roundtabledb/roundtable/region/pipeline/objstore"
	"github.com/roundtabledb/roundtable/replication/link"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// Status is what a region looks like from one of its nodes.
type Status struct {
	Region  string `json:"region"`
	Cluster string `json:"cluster"`
	// ClusterVersion is the feature level in effect. It rises once all nodes support a higher one.
	ClusterVersion command.Level `json:"clusterVersion,omitempty"`
	// VersionHeld says that it does not rise until the upgrade is finalized.
	VersionHeld bool `json:"versionHeld,omitempty"`
	// Node is the node that says so.
	Node cluster.NodeID `json:"node"`
	// Restricted says that the caller is not an operator, and sees only the tables that it may describe.
	Restricted bool `json:"restricted,omitempty"`
	// Problems is all that is wrong, the most severe first. It is never nil.
	Problems []Problem `json:"problems"`
	// Plain is where others reach that node without TLS: api, peers, gossip.
	Plain []string `json:"plain,omitempty"`
	// CertificateProblems is what the nodes find wrong with their certificates, in order of node.
	CertificateProblems []CertificateProblem `json:"certificateProblems,omitempty"`
	// Waiting is what the node waits for while it joins its region. It knows nothing of
	// the rest then.
	Waiting string        `json:"waiting,omitempty"`
	Nodes   []status.Node `json:"nodes"`
	// NotReady is why nodes that answer should not be counted on.
	NotReady map[cluster.NodeID]string `json:"notReady,omitempty"`
	// Exhausted names what overloaded nodes are short of: cpu, storage, memory, connections, wal or partition.
	Exhausted map[cluster.NodeID][]string `json:"exhausted,omitempty"`
	// Redundancy says how well the region's own partitions are replicated.
	Redundancy status.Redundancy `json:"redundancy,omitzero"`
	// StrongClusters is the multi-region clusters that store strong tables.
	StrongClusters []hosted.Status `json:"strongClusters,omitempty"`
	// Tables is the region's tables in order of name.
	Tables []TableStatus `json:"tables"`
	// System is the partitions of the system table, once it exists.
	System []PartitionStatus `json:"system,omitempty"`
	// PartitionedIndexes is the GSIs that have partitions of their own. FanOutTables names the tables
	// whose GSI queries would be cheaper with them.
	PartitionedIndexes []IndexStatus `json:"partitionedIndexes,omitempty"`
	FanOutTables       []string      `json:"fanOutTables,omitempty"`
	// BlockedIndexTables names the tables whose GSIs cannot be partitioned within the nodes' peer limits.
	BlockedIndexTables []string `json:"blockedIndexTables,omitempty"`
	// DeletedTables is the deleted tables whose streams are still retained.
	DeletedTables []TableStatus `json:"deletedTables,omitempty"`
	// Splits is those in progress. HotKeys and Oversized are findings of automatic splits.
	Splits    []SplitStatus      `json:"splits,omitempty"`
	HotKeys   []status.HotKey    `json:"hotKeys,omitempty"`
	Oversized []status.Oversized `json:"oversized,omitempty"`
	// ObjectStore is the health of the object store at each node that has one.
	ObjectStore map[cluster.NodeID]objstore.Health `json:"objectStore,omitempty"`
	// PITR is the archive of each table with point-in-time recovery, in order of name.
	PITR []backup.TableStats `json:"pitr,omitempty"`
	// Archive is the verification and cleanup of backups. It is nil unless the catalog leader reports it.
	Archive *backup.Health `json:"archive,omitempty"`
	// Destinations is the zero-ETL integrations, Kafka and Kinesis destinations and enabled triggers.
	Destinations []DestinationStatus `json:"destinations,omitempty"`
	// Clocks compares the region's time with that of other regions.
	Clocks node.ClockReport `json:"clocks,omitzero"`
	// Jobs counts the unfinished jobs by kind. Their details need the ListJobs permission.
	Jobs map[string]JobCount `json:"jobs,omitempty"`
	// Replication is how far each other region is, in order of its name.
	Replication []RemoteStatus `json:"replication"`
	// Watermarks says how complete this region's replicas are, in order of table and source region.
	Watermarks []Watermark `json:"watermarks,omitempty"`
	// Evacuations is those in effect, finished or not.
	Evacuations []Evacuation `json:"evacuations,omitempty"`
	// VectorIndexes is in order of table and index.
	VectorIndexes []VectorIndexStatus `json:"vectorIndexes,omitempty"`
	// Features has the sections of the features that have no field above.
	Features map[string]any `json:"features,omitempty"`
}

// DestinationStatus is the progress of a delivery to an external system.
type DestinationStatus = service.Destination

// Watermark says how complete this region's replica of a table is with respect to one other region.
type Watermark = failover.Watermark

// Evacuation says since when the region refuses writes.
type Evacuation = failover.Evacuation

// EvacuatedTable is the result of an evacuation for one table.
type EvacuatedTable = failover.EvacuatedTable

// JobCount counts the unfinished jobs of one kind.
type JobCount = jobs.Count

// TableStatus is one table.
type TableStatus struct {
	Name   string         `json:"name"`
	Status catalog.Status `json:"status"`
	// ConversionError is why the latest conversion to STRONG was rolled back.
	ConversionError string `json:"conversionError,omitempty"`
	// Move is set while a formerly strong table is still stored in a multi-region cluster.
	Move *catalog.Move `json:"move,omitempty"`
	// Replicas is the status of each other region's replica.
	Replicas map[string]string `json:"replicas,omitempty"`
	// Divergence says why the table has stopped replicating without this region's consent.
	Divergence string `json:"divergence,omitempty"`
	// Waits says what each region's replica, including this region's, is waiting for.
	Waits      map[string][]string `json:"waits,omitempty"`
	Partitions []PartitionStatus   `json:"partitions"`
	// Retired is the partitions that have split, and still hold stream and conflict records.
	Retired []PartitionStatus `json:"retired,omitempty"`
}

// PartitionStatus is one partition of a table.
type PartitionStatus struct {
	Group cluster.GroupID `json:"group"`
	// Leader is empty while nobody leads.
	Leader cluster.NodeID   `json:"leader,omitempty"`
	Peers  []cluster.NodeID `json:"peers"`
	Items  int64            `json:"items"`
	Bytes  int64            `json:"bytes"`
	// Requests counts the writes and consistent reads that the leader has served in its Raft Term.
	Requests uint64 `json:"requests,omitempty"`
	Term     uint64 `json:"term,omitempty"`
	// Behind is how many of the items are still to be put into new indexes.
	Behind int64 `json:"behind,omitempty"`
	// Retained is the stream and conflict records that the partition keeps.
	Retained status.Retained `json:"retained,omitzero"`
}

// RemoteStatus is what the region's nodes know of another region.
type RemoteStatus struct {
	Region string `json:"region"`
	// Linked is how many nodes of this region have a working link to it.
	Linked int `json:"linked"`
	// Unlinked lists the nodes that have answered and have none.
	Unlinked []cluster.NodeID `json:"unlinked,omitempty"`
	// LinkProblem is why the reporting node has none.
	LinkProblem string `json:"linkProblem,omitempty"`
	// Claimants is the processes that connect in its name, and are refused.
	Claimants []link.Claimant `json:"claimants,omitempty"`
	// Pending is how many changes it has not acknowledged, Lag the age of the
	// oldest of them.
	Pending uint64        `json:"pending"`
	Lag     time.Duration `json:"lagNanos"`
	// Uncounted lists the tables with a partition that has no leader, and so is missing in Pending and Lag.
	Uncounted []string `json:"uncounted,omitempty"`
	// FoundedAnew is when this region met it after it had lost its disks, and Filling
	// how many of its replicas are not complete.
	FoundedAnew time.Time `json:"foundedAnew,omitzero"`
	Filling     int       `json:"filling,omitempty"`
	// Copied is how much of each of these it has been shipped from here, from 0 to 1.
	Copied map[string]float64 `json:"copied,omitempty"`
	// Paused is the tables whose changes are not exchanged with it for now.
	Paused []string `json:"paused,omitempty"`
	// Bandwidth is the cap on what this region sends to it, or 0 for none.
	Bandwidth int64 `json:"bandwidthBytesPerSecond,omitempty"`
	// Repaired is how many items this region has got back from it, which it had lost.
	Repaired uint64 `json:"repaired,omitempty"`
}

// report is what each node tells the others of itself and its part in replication.
type report struct {
	NotReady string          `json:"notReady,omitempty"`
	Links    map[string]bool `json:"links"`
	Outgoing []outgoing      `json:"outgoing"`
	// Repaired is by region, as in RemoteStatus.
	Repaired map[string]uint64 `json:"repaired,omitempty"`

	LinkDetails linkReport `json:"linkDetails,omitzero"`

	Clocks node.ClockReport `json:"clocks,omitzero"`

	Settings sharedSettings `json:"settings,omitzero"`

	// Problems is those of the features. Incomplete says that a section could not be encoded.
	Problems   []Problem `json:"problems"`
	Incomplete bool      `json:"incomplete,omitempty"`
}

type outgoing struct {
	Region  string        `json:"region"`
	Pending uint64        `json:"pending"`
	Lag     time.Duration `json:"lag"`
	// Filling is how far the node's partitions are of replicas that are not complete, by table.
	Filling map[string]share `json:"filling,omitempty"`
}

// share is how much of some partitions has been copied.
type share struct {
	Partitions int     `json:"partitions"`
	Copied     float64 `json:"copied"`
}

// report describes this node.
func (p *Process) report() any {
	m := p.replicator.Metrics()
	sums := map[string]outgoing{} // there may be thousands of tables
	tables := p.node.Catalog().State().Tables
	for _, o := range m.Outgoing {
		sum := sums[o.Region]
		sum.Region, sum.Pending, sum.Lag = o.Region, sum.Pending+o.Pending, max(sum.Lag, o.Lag)
		if t := tables[o.Table]; o.Senders > 0 && t != nil && t.Global != nil && t.Global.Members[o.Region].Status == catalog.ReplicaCreating {
			if sum.Filling == nil {
				sum.Filling = map[string]share{}
			}
			sum.Filling[o.Table] = share{o.Senders, o.Copied}
		}
		sums[o.Region] = sum
	}
	r := report{Links: m.Links, Outgoing: slices.Collect(maps.Values(sums))}
	r.Repaired = map[string]uint64{}
	for _, in := range m.Incoming {
		if in.Repaired > 0 {
			r.Repaired[in.Region] += in.Repaired
		}
	}
	r.LinkDetails = p.linkReport()
	r.Clocks, r.Settings = p.node.ClockReport(), p.sharedSettings()
	if err := p.ready(); err != nil {
		r.NotReady = err.Error()
	}
	r.Problems = p.services.Problems()
	all, err := p.services.Report(r)
	if err != nil {
		p.env.Logger.Error("failed to report a part of the status", "error", err)
		all["incomplete"] = json.RawMessage("true")
	}
	return all
}

// Status asks every node of the region.
func (p *Process) Status(ctx context.Context) Status {
	clusters := p.Clusters()
	return p.assembleStatus(clusters, clusters.Status(ctx))
}

// assembleStatus merges the reports of each cluster's nodes. It sends no requests.
func (p *Process) assembleStatus(clusters hosted.List, statuses []hosted.Status) Status {
	statuses = slices.Clone(statuses)
	for i := range statuses {
		statuses[i].Nodes = slices.Clone(statuses[i].Nodes) // scrapes share them, and fields are cleared below
	}
	s := Status{
		Region:  p.node.Region(),
		Cluster: p.config.Cluster,
		Node:    p.node.ID(),
		Plain:   p.Plain(),
		Nodes:   statuses[0].Nodes,
		Tables:  []TableStatus{},
	}
	if missing := p.missing.Load(); missing != nil {
		s.Waiting = *missing
	}
	state := p.node.Catalog().State()
	s.ClusterVersion, s.StrongClusters = statuses[0].ClusterVersion, statuses[1:]
	s.VersionHeld = state.VersionHeld
	s.Redundancy = statuses[0].Redundancy
	members := map[*node.Node][]status.Node{}
	for i, c := range clusters {
		members[c.Node()] = statuses[i].Nodes
	}
	for _, name := range state.TableNames() {
		var partitions []*catalog.Partition
		at, err := clusters.Locate(state.Tables[name])
		if err == nil {
			partitions = at.Table.AllPartitions()
		}
		table := tableStatus(state.Tables[name], s.Region, partitions, members[at.Node])
		table.Divergence = p.replicator.Tables().Divergence(state.Tables[name])
		table.Waits = p.replicator.Tables().Waits(state.Tables[name])
		s.Tables = append(s.Tables, table)
	}
	if t := state.System; t != nil {
		s.System = tableStatus(t, s.Region, t.Partitions, members[p.node]).Partitions
	}
	s.DeletedTables = p.deletedTables(clusters, members)
	s.BlockedIndexTables = gsi.Blocked(p.node, state)
	s.addSplits(clusters, statuses)
	s.addSections(p.services.Status(reportsOf[service.Report](s.Nodes)), state)
	reports := reportsOf[report](s.Nodes)
	for i := range s.Nodes {
		s.Nodes[i].Extra = nil
	}
	s.Clocks = clockStatus(reports)
	s.Replication = p.remotes(reports)
	for i := range s.Replication {
		s.Replication[i].describe(state)
		s.Replication[i].Claimants = claimantsOf(s.Replication[i].Region, reports)
		s.Replication[i].addUncounted(state, s.Tables)
		s.Replication[i].LinkProblem = p.replicator.Tables().LinkProblem(s.Replication[i].Region)
	}
	for id, r := range reports {
		if r.NotReady != "" {
			if s.NotReady == nil {
				s.NotReady = map[cluster.NodeID]string{}
			}
			s.NotReady[id] = r.NotReady
		}
	}
	s.Problems = findProblems(&s, reports, p.now())
	return s
}

// addSections puts the released sections into their fields, and the others into Features.
func (s *Status) addSections(sections map[string]any, state *catalog.State) {
	var indexLags map[string]time.Duration
	var failoverStatus failover.Status
	take(sections, "indexLags", &indexLags)
	take(sections, "failover", &failoverStatus)
	take(sections, "objectStore", &s.ObjectStore)
	take(sections, "vectorIndexes", &s.VectorIndexes)
	take(sections, "pitr", &s.PITR)
	take(sections, "archive", &s.Archive)
	take(sections, "exhausted", &s.Exhausted)
	take(sections, "certificateProblems", &s.CertificateProblems)
	take(sections, "jobs", &s.Jobs)
	take(sections, "destinations", &s.Destinations)
	s.PartitionedIndexes, s.FanOutTables = indexStatus(state, s.Nodes, indexLags)
	s.Watermarks, s.Evacuations = failoverStatus.Watermarks, failoverStatus.Evacuations
	s.Features = sections
}

func take[T any](sections map[string]any, key string, field *T) {
	*field = sections[key].(T)
	delete(sections, key)
}

func tableStatus(t *catalog.Table, region string, partitions []*catalog.Partition, nodes []status.Node) TableStatus {
	status := TableStatus{Name: t.Name, Status: t.Status, ConversionError: t.ConversionError, Partitions: []PartitionStatus{}}
	if t.Global != nil {
		if t.Global.Members[region].Drain.Started {
			status.Status = catalog.Deleting
		}
		for name, m := range t.Global.Members {
			if m.Present && name != region {
				if status.Replicas == nil {
					status.Replicas = map[string]string{}
				}
				status.Replicas[name] = m.ReplicaStatus()
			}
		}
	}
	if t.Strong != nil {
		if status.Move = t.Moving(); status.Move == nil && len(t.Strong.Regions) == 1 {
			status.Move = &catalog.Move{Region: region}
		}
		status.Replicas = map[string]string{}
		for _, name := range t.Strong.Regions {
			if name != region {
				status.Replicas[name] = t.Strong.Status(name)
			}
		}
	}
	for _, p := range partitions {
		if p.Retired() {
			status.Retired = append(status.Retired, partitionStatus(p, nodes))
		} else {
			status.Partitions = append(status.Partitions, partitionStatus(p, nodes))
		}
	}
	// Partitions also visit their items after other changes of settings, such as a new stream.
	if !slices.ContainsFunc(t.Indexes, func(x schema.Index) bool { return x.Building }) {
		for i := range status.Partitions {
			status.Partitions[i].Behind = 0
		}
	}
	return status
}

func partitionStatus(p *catalog.Partition, nodes []status.Node) PartitionStatus {
	status := PartitionStatus{Group: p.Group, Peers: p.Nodes()}
	var children []cluster.GroupID
	for i := range nodes {
		peers := nodes[i].Peers // in order of group
		at := sort.Search(len(peers), func(j int) bool { return peers[j].Group >= p.Group })
		if at == len(peers) {
			continue
		}
		if peer := &peers[at]; peer.Group == p.Group && peer.Leads && peer.Term >= status.Term {
			status.Term, status.Requests = peer.Term, peer.Requests
			status.Leader, status.Items, status.Bytes, status.Behind = nodes[i].ID, peer.Items, peer.Bytes, peer.Behind
			status.Retained, children = peer.Retained, peer.Children
		}
	}
	// Until a split is published, the parent stands for its children.
	for i := 0; i < len(children) && !p.Retired(); i++ {
		child := partitionStatus(&catalog.Partition{Group: children[i]}, nodes)
		status.Items, status.Bytes = status.Items+child.Items, status.Bytes+child.Bytes
	}
	return status
}

// describe adds what the catalog knows of the region.
func (r *RemoteStatus) describe(s *catalog.State) {
	if l := s.Links[r.Region]; l != nil {
		r.Bandwidth = l.Bandwidth
	}
	if known := s.Remotes[r.Region]; known != nil && known.AnewMillis != 0 {
		r.FoundedAnew = time.UnixMilli(known.AnewMillis).UTC()
	}
	for _, t := range s.Tables {
		if t.Global != nil && t.Global.Members[r.Region].Status == catalog.ReplicaCreating {
			r.Filling++
		}
		if slices.Contains(t.Paused, r.Region) {
			r.Paused = append(r.Paused, t.Name)
		}
	}
	slices.Sort(r.Paused)
}

func (r *RemoteStatus) addUncounted(s *catalog.State, tables []TableStatus) {
	leaderless := func(p PartitionStatus) bool { return p.Leader == "" }
	for _, t := range tables {
		if g := s.Tables[t.Name].Global; g != nil && g.Members[r.Region].Present && slices.ContainsFunc(t.Partitions, leaderless) {
			r.Uncounted = append(r.Uncounted, t.Name)
		}
	}
}

// reportsOf decodes the reports of the nodes that have answered.
func reportsOf[R any](nodes []status.Node) map[cluster.NodeID]R {
	all := map[cluster.NodeID]R{}
	for i := range nodes {
		var r R
		if json.Unmarshal(nodes[i].Extra, &r) == nil {
			all[nodes[i].ID] = r
		}
	}
	return all
}

// remotes adds up what the nodes report of each other region.
func (p *Process) remotes(reports map[cluster.NodeID]report) []RemoteStatus {
	all, partitions := map[string]*RemoteStatus{}, map[string]int{}
	for _, region := range p.replicator.LinkedRegions() {
		all[region] = &RemoteStatus{Region: region}
	}
	for _, r := range reports {
		for region, up := range r.Links {
			if s := all[region]; s != nil && up {
				s.Linked++
			}
		}
		for region, n := range r.Repaired {
			if s := all[region]; s != nil {
				s.Repaired += n
			}
		}
		for _, o := range r.Outgoing {
			s := all[o.Region]
			if s == nil { // a member region that is missing in the configuration
				s = &RemoteStatus{Region: o.Region}
				all[o.Region] = s
			}
			s.Pending += o.Pending
			s.Lag = max(s.Lag, o.Lag)
			for table, f := range o.Filling {
				if s.Copied == nil {
					s.Copied = map[string]float64{}
				}
				known := partitions[o.Region+"/"+table]
				s.Copied[table] = (s.Copied[table]*float64(known) + f.Copied*float64(f.Partitions)) / float64(known+f.Partitions)
				partitions[o.Region+"/"+table] += f.Partitions
			}
		}
	}
	list := []RemoteStatus{}
	for _, s := range all {
		for _, id := range slices.Sorted(maps.Keys(reports)) {
			if !reports[id].Links[s.Region] {
				s.Unlinked = append(s.Unlinked, id)
			}
		}
		list = append(list, *s)
	}
	slices.SortFunc(list, func(a, b RemoteStatus) int { return strings.Compare(a.Region, b.Region) })
	return list
}

// deletedTables describes the deleted tables that still retain a stream.
func (p *Process) deletedTables(clusters hosted.List, members map[*node.Node][]status.Node) (tables []TableStatus) {
	for _, at := range clusters.Deleted() {
		status := tableStatus(at.Table, p.node.Region(), at.Table.AllPartitions(), members[at.Node])
		status.Replicas = nil
		status.Status = "DELETED"
		tables = append(tables, status)
	}
	slices.SortFunc(tables, func(a, b TableStatus) int { return cmp.Compare(a.Name, b.Name) })
	return tables
}
