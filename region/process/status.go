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
	"github.com/roundtabledb/roundtable/cluster/membership/status"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/region/dynamodb/indexes"
	"github.com/roundtabledb/roundtable/region/multiregion/failover"
	"github.com/roundtabledb/roundtable/region/service"
	"github.com/roundtabledb/roundtable/region/service/problem"
	regionstatus "github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage/schema"
)

// report is what each node tells the others of itself and its part in replication.
type report struct {
	NotReady string          `json:"notReady,omitempty"`
	Links    map[string]bool `json:"links"`
	Outgoing []outgoing      `json:"outgoing"`
	// Repaired is by region, as in RemoteStatus.
	Repaired map[string]uint64 `json:"repaired,omitempty"`

	LinkDetails linkReport `json:"linkDetails,omitzero"`

	Clocks status.ClockReport `json:"clocks,omitzero"`

	Settings sharedSettings `json:"settings,omitzero"`

	// Problems is those of the features. Incomplete says that a section could not be encoded.
	Problems   []problem.Problem `json:"problems"`
	Incomplete bool              `json:"incomplete,omitempty"`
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
func (p *Process) Status(ctx context.Context) regionstatus.Status {
	clusters := p.Clusters()
	return p.assembleStatus(clusters, clusters.Status(ctx))
}

// assembleStatus merges the reports of each cluster's nodes. It sends no requests.
func (p *Process) assembleStatus(clusters hosted.List, statuses []status.Cluster) regionstatus.Status {
	statuses = slices.Clone(statuses)
	for i := range statuses {
		statuses[i].Nodes = slices.Clone(statuses[i].Nodes) // scrapes share them, and fields are cleared below
	}
	s := regionstatus.Status{
		Region:  p.node.Region(),
		Cluster: p.config.Cluster,
		Node:    p.node.ID(),
		Plain:   p.Plain(),
		Nodes:   statuses[0].Nodes,
		Tables:  []regionstatus.TableStatus{},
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
	addSplits(&s, clusters, statuses)
	addSections(&s, p.services.Status(reportsOf[service.Report](s.Nodes)), state)
	reports := reportsOf[report](s.Nodes)
	for i := range s.Nodes {
		s.Nodes[i].Extra = nil
	}
	s.Clocks = clockStatus(reports)
	s.Replication = p.remotes(reports)
	for i := range s.Replication {
		describeRemote(&s.Replication[i], state)
		s.Replication[i].Claimants = claimantsOf(s.Replication[i].Region, reports)
		addUncounted(&s.Replication[i], state, s.Tables)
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
func addSections(s *regionstatus.Status, sections map[string]any, state *catalog.State) {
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
	s.PartitionedIndexes, s.FanOutTables = indexes.Describe(state, indexLags, func(t *catalog.Table) []regionstatus.PartitionStatus {
		return tableStatus(t, "", t.Partitions, s.Nodes).Partitions
	})
	s.Watermarks, s.Evacuations, s.Clients = failoverStatus.Watermarks, failoverStatus.Evacuations, failoverStatus.Clients
	s.Features = sections
}

func take[T any](sections map[string]any, key string, field *T) {
	*field = sections[key].(T)
	delete(sections, key)
}

func tableStatus(t *catalog.Table, region string, partitions []*catalog.Partition, nodes []status.Node) regionstatus.TableStatus {
	status := regionstatus.TableStatus{Name: t.Name, Status: t.Status, ConversionError: t.ConversionError, Partitions: []regionstatus.PartitionStatus{}}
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

func partitionStatus(p *catalog.Partition, nodes []status.Node) regionstatus.PartitionStatus {
	status := regionstatus.PartitionStatus{Group: p.Group, Peers: p.Nodes()}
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

// describeRemote adds what the catalog knows of the region.
func describeRemote(r *regionstatus.RemoteStatus, s *catalog.State) {
	if l := s.Links[r.Region]; l != nil {
		r.Bandwidth = l.Bandwidth
	}
	if known := s.Remotes[r.Region]; known != nil && known.AnewMillis != 0 {
		r.Rebootstrapped = time.UnixMilli(known.AnewMillis).UTC()
	}
	for _, t := range s.Tables {
		if t.Global != nil && t.Global.Members[r.Region].Status == catalog.ReplicaCreating {
			r.Backfilling++
		}
		if slices.Contains(t.Paused, r.Region) {
			r.Paused = append(r.Paused, t.Name)
		}
	}
	slices.Sort(r.Paused)
}

func addUncounted(r *regionstatus.RemoteStatus, s *catalog.State, tables []regionstatus.TableStatus) {
	leaderless := func(p regionstatus.PartitionStatus) bool { return p.Leader == "" }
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
func (p *Process) remotes(reports map[cluster.NodeID]report) []regionstatus.RemoteStatus {
	all, partitions := map[string]*regionstatus.RemoteStatus{}, map[string]int{}
	for _, region := range p.replicator.LinkedRegions() {
		all[region] = &regionstatus.RemoteStatus{Region: region}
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
				s = &regionstatus.RemoteStatus{Region: o.Region}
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
	list := []regionstatus.RemoteStatus{}
	for _, s := range all {
		for _, id := range slices.Sorted(maps.Keys(reports)) {
			if !reports[id].Links[s.Region] {
				s.Unlinked = append(s.Unlinked, id)
			}
		}
		list = append(list, *s)
	}
	slices.SortFunc(list, func(a, b regionstatus.RemoteStatus) int { return strings.Compare(a.Region, b.Region) })
	return list
}

// deletedTables describes the deleted tables that still retain a stream.
func (p *Process) deletedTables(clusters hosted.List, members map[*node.Node][]status.Node) (tables []regionstatus.TableStatus) {
	for _, at := range clusters.Deleted() {
		status := tableStatus(at.Table, p.node.Region(), at.Table.AllPartitions(), members[at.Node])
		status.Replicas = nil
		status.Status = "DELETED"
		tables = append(tables, status)
	}
	slices.SortFunc(tables, func(a, b regionstatus.TableStatus) int { return cmp.Compare(a.Name, b.Name) })
	return tables
}
