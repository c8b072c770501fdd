package strong

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cluster/node/hosted"
	"github.com/roundtabledb/roundtable/cluster/router"
	"github.com/roundtabledb/roundtable/storage"
	"github.com/roundtabledb/roundtable/storage/command"
	"github.com/roundtabledb/roundtable/storage/machine"
)

const conversionFencePrefix = machine.HandoverFencePrefix + "strong:"

// conversionFence names the write fence of one attempt to convert a table.
func conversionFence(t *catalog.Table) string {
	id, _, _ := strings.Cut(t.Strong.ID, ".")
	return conversionFencePrefix + id
}

// fences keeps the regional partitions of a table empty during its conversion.
type fences struct{ regional *node.Node }

// sealEmpty stops writes to the regional partitions of a table, including those in flight and
// those from nodes with a stale catalog, and checks that no write got in first.
func (f fences) sealEmpty(ctx context.Context, t *catalog.Table) error {
	name := conversionFence(t)
	fences, err := f.changeFence(ctx, t, t.Partitions, command.ConsumerChange{Op: command.Register, Name: name, State: []byte{1}})
	if err != nil {
		return err
	}
	for i := range fences {
		// Only a sealed fence has a state, so only then does clearing it change anything.
		cleared, err := f.changeFence(ctx, t, t.Partitions[i:i+1], command.ConsumerChange{Op: command.Advance, Name: name, Seq: fences[i].Result.Seq})
		if err != nil {
			return err
		}
		if !cleared[0].Result.Applied {
			return waitError{errors.New("a transaction on the table is still in progress")}
		}
	}
	return f.checkEmpty(ctx, t)
}

func (f fences) checkEmpty(ctx context.Context, t *catalog.Table) error {
	err := f.requireEmpty(ctx, t)
	if storage.KindOf(err) == storage.Validation {
		return abortError{err}
	}
	return err
}

// requireEmpty refuses a table that has items, or stream records that a trigger still needs.
func (f fences) requireEmpty(ctx context.Context, t *catalog.Table) error {
	page, err := f.firstItem(ctx, t, false)
	if err == nil && page.Scanned == 0 {
		// The conversion drops the partitions, so a peer that has lost its items must not respond.
		page, err = f.firstItem(ctx, t, true)
	}
	if err == nil && page.Scanned > 0 {
		err = storage.Validationf("Table %s has items, and only an empty one can be given MultiRegionConsistency STRONG.", t.Name)
	}
	if err != nil {
		return err
	}
	return f.requireHandled(ctx, t)
}

// firstItem returns the first page with an item, or the last page. Tombstones and deletions can fill a page.
func (f fences) firstItem(ctx context.Context, t *catalog.Table, verified bool) (machine.Page, error) {
	for req := (machine.PageRequest{Limit: 1, Verified: verified, MaxGarbage: machine.MaxPageGarbage}); ; {
		page, err := f.regional.Router().Page(ctx, t, req, true)
		if err != nil || page.Scanned > 0 || !page.More {
			return page, err
		}
		req.Lo = append(slices.Clone(page.Last), 0)
	}
}

// changeFence applies a change to regional partitions of a table.
func (f fences) changeFence(ctx context.Context, t *catalog.Table, partitions []*catalog.Partition, change command.ConsumerChange) ([]router.Outcome, error) {
	cmds := make([]router.TableCommand, len(partitions))
	for i, p := range partitions {
		cmds[i] = router.TableCommand{Table: t, Group: p.Group, Command: &command.Command{Kind: command.Consumer, Key: p.Lo, Consumer: change}}
	}
	outcomes := f.regional.Router().ExecuteAll(ctx, cmds)
	return outcomes, firstFailure(outcomes)
}

func firstFailure(outcomes []router.Outcome) error {
	for _, out := range outcomes {
		if out.Err != nil {
			return out.Err
		}
		if out.Result.Err != nil {
			return out.Result.Err
		}
	}
	return nil
}

// removeLateFences removes fences that a former coordinator set after the rollback of a table,
// from the partitions that this node leads.
func (f fences) removeLateFences(ctx context.Context, t *catalog.Table) error {
	regional := f.regional
	for i, p := range t.Partitions {
		g, ok := regional.Host().Group(p.Group)
		if !ok || !g.IsLeader() {
			continue
		}
		for name := range g.Machine().Consumers() {
			if !strings.HasPrefix(name, conversionFencePrefix) {
				continue
			}
			// The fence may belong to a new attempt.
			if err := regional.Catalog().Refresh(ctx); err != nil {
				return err
			}
			if now, ok := regional.Catalog().State().TableByID(t.ID); !ok || now.Strong != nil {
				return nil
			}
			if _, err := f.changeFence(ctx, t, t.Partitions[i:i+1], command.ConsumerChange{Op: command.Remove, Name: name}); err != nil {
				return err
			}
		}
	}
	return nil
}

// liftWorkers is how many partitions lose their fences at a time. Clients wait for that.
const liftWorkers = 32

// liftMoveFences removes the fences of a move's earlier attempts. Their copies were discarded when m began.
func liftMoveFences(ctx context.Context, m *catalog.Move, from hosted.Located) error {
	if m.Attempt < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	var tasks errgroup.Group // a partition that fails must not keep the others fenced
	tasks.SetLimit(liftWorkers)
	for _, p := range from.Table.Partitions {
		tasks.Go(func() error {
			group := from.Node.GroupClient(p.Group)
			found, err := group.Export(ctx, machine.ExportRequest{})
			if err != nil {
				return err
			}
			for _, name := range slices.Backward(found.Consumers) { // the read fence first
				if !earlierMoveFence(name, m) {
					continue
				}
				res, err := group.Execute(ctx, &command.Command{Kind: command.Consumer, Consumer: command.ConsumerChange{Op: command.Remove, Name: name}})
				if err := firstFailure([]router.Outcome{{Result: res, Err: err}}); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return tasks.Wait()
}

// earlierMoveFence reports whether package relocate has set a fence for an attempt that m has replaced.
func earlierMoveFence(name string, m *catalog.Move) bool {
	_, attempt, found := strings.Cut(name, ":move:"+m.Source+":")
	number, err := strconv.Atoi(attempt)
	return found && err == nil && number < m.Attempt && strings.HasPrefix(name, machine.FencePrefix)
}
