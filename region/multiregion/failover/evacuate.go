package failover

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/region/service/status"
	"github.com/roundtabledb/roundtable/storage"
)

// EvacuatedTable is the verified result of an evacuation for one table.
type EvacuatedTable struct {
	Name string `json:"name"`
	// Replicas are the other regions that have every write that this region has, wherever it was made.
	// If there are none, the table's data is only here.
	Replicas []string `json:"replicas"`
	// Strong says that the table is strongly consistent, and that other regions lead its partitions.
	Strong bool `json:"strong,omitempty"`
	// ReadOnly says that all those replicas are read-only.
	ReadOnly bool `json:"readOnly,omitempty"`
	// Evacuated says that all those that are not read-only are evacuated too.
	Evacuated bool `json:"evacuated,omitempty"`
	// Unserved says that the region that serves this one's clients of the global endpoint has no replica.
	Unserved bool `json:"unserved,omitempty"`
	// Relayed lists the third regions whose writes this region had to compare and pass on.
	Relayed []Relayed `json:"relayed,omitempty"`
	// Unchecked lists the regions that may have writes which this one has lost in an undetected rollback.
	Unchecked []uncheckedSource `json:"unchecked,omitempty"`
}

// evacuated is the response to an evacuation.
type evacuated struct {
	Tables []EvacuatedTable `json:"tables"`
	// Clients says who serves those of the global endpoint. ClientsRemain is why some have no other region.
	Clients       []status.Assignment `json:"clients,omitempty"`
	ClientsRemain string              `json:"clientsRemain,omitempty"`
}

// resumed is the response to a resume.
type resumed struct {
	// Evacuations are those that remain. Unchanged says that there was none to end.
	Evacuations []status.Evacuation `json:"evacuations"`
	Unchanged   bool                `json:"unchanged,omitempty"`
	// ClientsFrom is the region that has handed back the clients of the global endpoint, if one has.
	// Otherwise ClientsRemain may say why they are elsewhere.
	ClientsFrom   string `json:"clientsFrom,omitempty"`
	ClientsRemain string `json:"clientsRemain,omitempty"`
}

// Evacuations returns those in effect, in order of table.
func (s *Service) Evacuations() []status.Evacuation {
	all, state := []status.Evacuation{}, s.state()
	for _, e := range state.Evacuations {
		shown := status.Evacuation{Since: time.UnixMilli(e.SinceMillis).UTC()}
		if t, ok := state.TableByID(e.TableID); ok {
			shown.Table = t.Name
		} else if e.TableID != "" {
			continue
		}
		all = append(all, shown)
	}
	slices.SortFunc(all, func(a, b status.Evacuation) int { return cmp.Compare(a.Table, b.Table) })
	return all
}

// scope is what an operator's request applies to.
type scope struct {
	// tableID is empty for all tables.
	tableID string
	// to names the regions that must have the writes. Empty means all.
	to       []string
	deadline time.Time
	// force allows an evacuation after which no region accepts writes or serves a table, and a return to a read-only replica.
	force bool
}

func (sc scope) tables(state *catalog.State) (tables []*catalog.Table) {
	for _, name := range state.TableNames() {
		if t := state.Tables[name]; t.Status != catalog.Deleting && (sc.tableID == "" || sc.tableID == t.ID) {
			tables = append(tables, t)
		}
	}
	return tables
}

// successors returns the regions that take a table over. A replica that is being deleted cannot.
func (s *Service) successors(t *catalog.Table, to []string) []string {
	others := slices.DeleteFunc(slices.Clone(s.replicas(t)), func(region string) bool {
		return region == s.env.Region || t.Strong == nil && t.Global.Members[region].Draining()
	})
	if named := selected(others, to); len(named) > 0 {
		return named
	}
	return others // a table that has none of the named regions must not be skipped
}

// checkScope refuses an evacuation that could not be completed.
func (s *Service) checkScope(sc scope) error {
	tables := sc.tables(s.state())
	for _, region := range sc.to {
		if !slices.ContainsFunc(tables, func(t *catalog.Table) bool { return slices.Contains(s.successors(t, nil), region) }) {
			return storage.Validationf("region %q has no other replica of the evacuated tables, or it is being deleted", region)
		}
	}
	return nil
}

func (s *Service) evacuate(ctx context.Context, sc scope) (*evacuated, error) {
	if err := s.checkScope(sc); err != nil {
		return nil, err
	}
	if !sc.force {
		if err := s.checkWritable(ctx, sc); err != nil {
			return nil, err
		}
	}
	planned := s.clients.prepareEvacuation(ctx, sc)
	if !sc.force && !s.clients.evacuated(s.state()) {
		if err := s.clients.checkMoves(ctx, planned); err != nil {
			return nil, err
		}
	}
	e := &catalog.Evacuation{ID: rand.Text(), Region: s.env.Region, TableID: sc.tableID, SinceMillis: s.node.Now().UnixMilli()}
	if err := s.clients.begin(ctx, planned, func(txn *catalog.Txn) {
		stored := txn.State().Evacuations[catalog.EvacuationKey(e.Region, e.TableID)]
		next := *cmp.Or(stored, e)
		if len(txn.State().Assignments) > 0 {
			next.To = sc.to
		}
		if stored == nil || !slices.Equal(next.To, stored.To) {
			txn.PutEvacuation(&next)
		}
	}); err != nil {
		return nil, err
	}
	// More writes may have arrived since an earlier command's relays finished.
	s.relays.drop(func(id relayID, r *relay) bool { return r.done && (sc.tableID == "" || sc.tableID == id.tableID) })
	s.env.Logger.Info("failover: evacuating", "table_id", sc.tableID)
	return s.verifyEvacuation(ctx, sc)
}

// verifyEvacuation waits for the fences, then for the delivery of what preceded them, and for the
// leaders of strong tables to move.
func (s *Service) verifyEvacuation(ctx context.Context, sc scope) (result *evacuated, _ error) {
	err := await(ctx, sc.deadline, func() (_ []string, err error) {
		if result, err = s.verifyOnce(ctx, sc); errors.Is(err, errScopeChanged) {
			return []string{err.Error()}, nil
		}
		return nil, err
	})
	return result, err
}

func (s *Service) verifyOnce(ctx context.Context, sc scope) (*evacuated, error) {
	if err := s.checkScope(sc); err != nil {
		return nil, err
	}
	var fenced *catalog.State
	if err := await(ctx, sc.deadline, func() ([]string, error) {
		if fenced = s.state(); fenced.Evacuation(s.env.Region, sc.tableID) == nil {
			return nil, storage.Validationf("region %s is not evacuated, or has been resumed", s.env.Region)
		}
		return s.checkFences(ctx, fenced, sc.tables(fenced)), nil
	}); err != nil {
		return nil, err
	}
	remain, err := s.clients.awaitClients(ctx, sc)
	if err != nil {
		return nil, err
	}
	tables := sc.tables(fenced)
	report, transfers := make([]EvacuatedTable, len(tables)), []transfer{}
	for i, t := range tables {
		to := s.successors(t, sc.to)
		report[i] = EvacuatedTable{
			Name: t.Name, Replicas: to, Strong: !t.Local() && len(to) > 0, ReadOnly: len(to) > 0 && len(selected(to, t.WriteRegions())) == 0,
		}
		if len(to) == 0 {
			to = s.remotes(t) // their deletion may yet be canceled
		}
		if t.Strong == nil && len(to) > 0 {
			transfers = append(transfers, transfer{t, []string{s.env.Region}, to, &report[i].Unchecked})
		}
	}
	if err := s.awaitTransfers(ctx, transfers, time.Now(), sc.deadline); err != nil {
		return nil, err
	}
	if err := await(ctx, sc.deadline, func() ([]string, error) { return s.checkLeaders(ctx, sc.tables(s.state())), nil }); err != nil {
		return nil, err
	}
	third := s.thirdWritesOf(fenced, report)
	if err := s.awaitThirdWrites(ctx, third, sc.deadline); err != nil {
		return nil, err
	}
	s.noteEvacuated(ctx, tables, sc.to, report)
	if err := s.node.Catalog().Refresh(ctx); err != nil {
		return nil, err
	}
	if e := s.state().Evacuation(s.env.Region, sc.tableID); e == nil || e.ID != fenced.Evacuation(s.env.Region, sc.tableID).ID {
		return nil, storage.Validationf("region %s has been resumed meanwhile", s.env.Region)
	}
	s.releaseRelays(third)
	if a := s.clients.Assignment(s.env.Region); a != nil && a.Server != a.Region {
		for i, t := range tables {
			report[i].Unserved = len(report[i].Replicas) > 0 && !Moves(t, a.Region, a.Server)
		}
	}
	return &evacuated{report, s.clients.MovedClients(), remain}, nil
}

// checkLeaders lists the strong tables with a partition that is not known to be led from another region.
func (s *Service) checkLeaders(ctx context.Context, tables []*catalog.Table) (pending []string) {
	away := map[*node.Node]map[cluster.GroupID]bool{}
	for _, t := range tables {
		if t.Local() || len(t.Strong.Regions) == 1 {
			continue
		}
		at, err := s.env.Clusters().Locate(t)
		if err != nil {
			pending = append(pending, fmt.Sprintf("%s: %v", t.Name, err))
			continue
		}
		if away[at.Node] == nil {
			away[at.Node] = s.ledElsewhere(ctx, at.Node)
		}
		if at.Node.Catalog().State().Evacuation(s.env.Region, at.Table.ID) == nil {
			pending = append(pending, t.Name+": its other regions have not learned of the evacuation")
		} else if slices.ContainsFunc(at.Table.Partitions, func(p *catalog.Partition) bool { return !away[at.Node][p.Group] }) {
			pending = append(pending, t.Name+": its leaders have not all moved to a replica that is up and not evacuated")
		}
	}
	return pending
}

// ledElsewhere reports which groups of a multi-region cluster have their newest leader in another region.
func (s *Service) ledElsewhere(ctx context.Context, n *node.Node) map[cluster.GroupID]bool {
	away, terms := map[cluster.GroupID]bool{}, map[cluster.GroupID]uint64{}
	for _, member := range n.StatusCollector.RegionWithUsage(ctx) {
		for _, peer := range member.Peers {
			if peer.Leads && peer.Term >= terms[peer.Group] {
				away[peer.Group], terms[peer.Group] = member.Zone != s.env.Region, peer.Term
			}
		}
	}
	return away
}

// resume ends an evacuation, waits until its fences are gone, and returns those that remain.
func (s *Service) resume(ctx context.Context, sc scope) (*resumed, error) {
	unchanged := true
	if err := s.node.Catalog().Update(ctx, func(txn *catalog.Txn) error {
		if sc.tableID != "" && txn.State().Evacuation(s.env.Region, "") != nil {
			return storage.Validationf("all of region %s is evacuated: resume it without naming a table", s.env.Region)
		}
		if e := txn.State().Evacuation(s.env.Region, sc.tableID); e != nil {
			unchanged = false
			txn.DeleteEvacuation(e)
		}
		return nil
	}); err != nil {
		return nil, err
	}
	s.env.Logger.Info("failover: resuming", "table_id", sc.tableID)
	err := await(ctx, sc.deadline, func() ([]string, error) {
		state := s.state()
		if state.Evacuation(s.env.Region, sc.tableID) != nil {
			return nil, storage.Validationf("region %s has been evacuated again", s.env.Region)
		}
		return s.checkFences(ctx, state, sc.tables(state)), nil
	})
	result := &resumed{Evacuations: s.Evacuations(), Unchanged: unchanged}
	if err != nil || sc.tableID != "" || len(s.state().Assignments) == 0 {
		return result, err
	}
	s.clients.exchangeAll(ctx) // the region may not know yet that it was taken over
	a := s.clients.Assignment(s.env.Region)
	if result.ClientsRemain, err = s.clients.reclaim(ctx, sc); result.ClientsRemain == "" && a != nil && a.Server != a.Region {
		result.ClientsFrom = a.Server
	}
	return result, err
}

// updateRecords deletes the evacuations of deleted tables, and copies the others to the
// multi-region clusters, whose leaders then avoid this region.
func (s *Service) updateRecords(ctx context.Context) error {
	if !s.node.LeadsCatalog() {
		return nil
	}
	return errors.Join(loop.Map(s.env.Clusters().Nodes(), func(n *node.Node) error {
		return n.Catalog().Update(ctx, func(txn *catalog.Txn) error {
			stored := txn.State()
			wanted := s.recordsFor(stored, n == s.node)
			for key, e := range stored.Evacuations {
				if e.Region == s.env.Region && wanted[key] == nil {
					txn.DeleteEvacuation(e)
				}
			}
			for key, e := range wanted {
				if stored.Evacuations[key] == nil {
					txn.PutEvacuation(e)
				}
			}
			return nil
		})
	})...)
}

// recordsFor returns this region's evacuations as a catalog should have them.
func (s *Service) recordsFor(target *catalog.State, regional bool) map[string]*catalog.Evacuation {
	wanted, home := map[string]*catalog.Evacuation{}, target
	if !regional {
		home = s.state()
	}
	for _, original := range home.Evacuations {
		e := *original
		if t, ok := home.TableByID(e.TableID); ok && t.Strong != nil && !regional {
			e.TableID = t.Strong.ID
		}
		if _, ok := target.TableByID(e.TableID); ok || original.TableID == "" {
			wanted[catalog.EvacuationKey(e.Region, e.TableID)] = &e
		}
	}
	return wanted
}
