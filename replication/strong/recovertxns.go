package strong

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/catalog/leader"
	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/cluster/systable"
	"github.com/roundtabledb/roundtable/replication/strong/internal/embedded"
	"github.com/roundtabledb/roundtable/replication/strong/internal/generation"
	"github.com/roundtabledb/roundtable/replication/strong/internal/txncheck"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// A forced recovery fences all partitions. The region's coordinator checks their transactions, stores the
// findings in the system table, and only then removes the fences.

const (
	// findingsSpace has a findingsHead for each plan, under "CLUSTER/PLAN". chunksSpace has the encoded findings.
	findingsSpace, chunksSpace = "strong-recovery", "strong-recovery-chunks"
	findingsRetention          = 35 * 24 * time.Hour
)

var errUnchecked = waitError{errors.New("the transactions are being checked; if this lasts, see the log of the catalog's leader")}

// findingsHead names the chunks of one check. Each has its own, because a deposed coordinator may still be writing.
type findingsHead struct {
	Prefix string `json:"prefix"`
}

// txnRecovery checks the transactions of clusters after their forced recovery.
type txnRecovery struct {
	site
	nodes  *embedded.Supervisor
	system *systable.Table
}

func needsCheck(strongCluster *catalog.StrongCluster) bool {
	return strongCluster != nil && generation.Recovered(strongCluster) && strongCluster.Recovery.Fenced
}

func findingsKey(strongCluster *catalog.StrongCluster) string {
	return strongCluster.Name + "/" + strongCluster.Recovery.ID
}

// run works while this node is the coordinator, until ctx ends.
func (r txnRecovery) run(ctx context.Context, coordinator func() bool) {
	done := map[string]string{} // plan IDs by cluster
	leader.Loop{Leads: coordinator, Schedule: loop.Ticks(ctx, pollInterval)}.Run(ctx, func(ctx context.Context) {
		for name, strongCluster := range r.state().Unions {
			// A check is long, so this node may have been deposed since the round began.
			if !needsCheck(strongCluster) || done[name] == strongCluster.Recovery.ID || !coordinator() {
				continue
			}
			l := r.nodes.Running(name)
			if !l.Joined() || l.Catalog().State().Region.ID != strongCluster.Recovery.ID {
				continue
			}
			if err := r.finish(ctx, strongCluster, l); err == nil {
				done[name] = strongCluster.Recovery.ID
			} else if ctx.Err() == nil {
				r.logger.Warn("failed to check the transactions of recovered strong tables, will retry", "cluster", name, "error", err)
			}
		}
	})
}

func (r txnRecovery) finish(ctx context.Context, strongCluster *catalog.StrongCluster, l *embedded.Node) error {
	refreshing, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	if err := l.Catalog().Refresh(refreshing); err != nil {
		return err
	}
	err := r.checked(ctx, strongCluster)
	if errors.Is(err, errUnchecked) {
		err = r.check(ctx, strongCluster, l)
	}
	if err != nil {
		return err
	}
	return removeRecoveryFences(ctx, l)
}

// checked returns errUnchecked while the transactions of a cluster have yet to be checked. strongCluster may be nil.
func (r txnRecovery) checked(ctx context.Context, strongCluster *catalog.StrongCluster) error {
	if !needsCheck(strongCluster) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	_, err := r.system.Get(ctx, findingsSpace, findingsKey(strongCluster))
	if errors.Is(err, systable.ErrNotFound) {
		return errUnchecked
	}
	return err
}

func (r txnRecovery) check(ctx context.Context, strongCluster *catalog.StrongCluster, l *embedded.Node) error {
	tables := map[string]*catalog.Table{}
	for _, t := range l.Catalog().State().Tables {
		tables[t.ID] = t
	}
	for _, t := range r.state().Tables {
		if t.Local() { // it has moved here with all its transactions, whatever its old copy lacks
			delete(tables, t.TransactionID())
		}
	}
	result, err := txncheck.Run(ctx, tables, func(id cluster.GroupID) txncheck.Group { return l.GroupClient(id) })
	if err != nil {
		return err
	}
	found := describeFindings(result, tables)
	if err := r.store(ctx, strongCluster, found); err != nil {
		return err
	}
	if n := len(found.Partial) + found.Omitted; n > 0 {
		r.logger.Warn("the forced recovery has lost parts of transactions; roundtable recover --lost-regions lists them", "cluster", strongCluster.Name, "transactions", n)
	}
	return nil
}

func (r txnRecovery) store(ctx context.Context, strongCluster *catalog.StrongCluster, found TransactionFindings) error {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	now, err := r.regional.RegionClock().Now()
	if err != nil {
		return err
	}
	encoded, err := json.Marshal(found)
	if err != nil {
		return err
	}
	head, n := findingsHead{Prefix: uuid.NewString()}, 0
	for chunk := range slices.Chunk(encoded, systable.MaxValueBytes) {
		n++
		record := systable.Record{Key: fmt.Sprintf("%s/%06d", head.Prefix, n), Value: chunk, Expires: now.Add(findingsRetention)}
		if err := r.system.Put(ctx, chunksSpace, record); err != nil {
			return err
		}
	}
	if encoded, err = json.Marshal(head); err != nil {
		return err
	}
	// Like the cluster's tombstone, the head stays: the check cannot be repeated without the fences.
	_, err = r.system.CompareAndPut(ctx, findingsSpace, systable.Record{Key: findingsKey(strongCluster), Value: encoded})
	return err
}

// findings returns what the checks of a cluster have found, or nil if there are none or they have expired.
func (r txnRecovery) findings(ctx context.Context, name string) (all *TransactionFindings, err error) {
	heads, err := r.system.List(ctx, findingsSpace, systable.Range{Prefix: name + "/"})
	for _, record := range heads { // a recovery is repeated if it loses a disk
		found, err := r.load(ctx, record.Value)
		switch {
		case err != nil:
			return nil, err
		case all == nil:
			all = found
		case found != nil:
			all.add(found)
		}
	}
	return all, err
}

func (r txnRecovery) load(ctx context.Context, encodedHead []byte) (*TransactionFindings, error) {
	var head findingsHead
	if err := json.Unmarshal(encodedHead, &head); err != nil {
		return nil, err
	}
	var encoded []byte
	for chunk, err := range r.system.All(ctx, chunksSpace, systable.Range{Prefix: head.Prefix}) {
		if err != nil {
			return nil, err
		}
		encoded = append(encoded, chunk.Value...)
	}
	if encoded == nil {
		return nil, nil
	}
	found := new(TransactionFindings)
	return found, json.Unmarshal(encoded, found)
}

func removeRecoveryFences(ctx context.Context, l *embedded.Node) (err error) {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	var cmds []router.TableCommand
	for t := range l.Catalog().State().AllTables {
		for _, p := range t.Partitions {
			remove := command.ConsumerChange{Op: command.Remove, Name: machine.RecoveryFence}
			cmds = append(cmds, router.TableCommand{Table: t, Group: p.Group, Command: &command.Command{Kind: command.Consumer, Consumer: remove}})
		}
	}
	return firstFailure(l.Router().ExecuteAll(ctx, cmds))
}

// hasRecoveryFence reports whether an intact peer of an existing table still refuses writes.
func hasRecoveryFence(l *embedded.Node) bool {
	for _, g := range l.Host().Groups() {
		if l.Catalog().State().Groups[g.ID()] != nil && g.Damage() == nil && g.Machine().Recovering() {
			return true
		}
	}
	return false
}
