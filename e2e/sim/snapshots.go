package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic"
	"github.com/roundtabledb/roundtable/storage/item"
)

// SnapshotRestore is a story in which a region is restored from disk snapshots, and a client writes there at once.
// No deleted item may return, and no replicated write may vanish without a conflict record.
type SnapshotRestore struct {
	Regions, Partitions, Victim int
	// Merges turns on attribute-level merge. Isolated keeps the restored region from the others until it has taken writes.
	Merges, Isolated bool
	// Age is the time between the deletions and the restore. GC rounds take a second, so it ranges from
	// before the first round to after the tombstones are collected.
	Age time.Duration

	random *rand.Rand
	world  *World
	// want has the expected attributes of each item.
	want map[string][]string
}

// DrawSnapshotRestore returns the story of a seed. Successive seeds take the combinations of Merges and Isolated in turn.
func DrawSnapshotRestore(seed uint64) *SnapshotRestore {
	random := randomFor(seed, "snapshot restore")
	s := &SnapshotRestore{Regions: 2 + random.IntN(2), Partitions: 1 + random.IntN(2), Merges: seed&2 != 0, Isolated: seed&1 != 0, random: random}
	s.Victim, s.Age = random.IntN(s.Regions), upTo(random, 30*time.Second)
	return s
}

func (s *SnapshotRestore) String() string {
	return fmt.Sprintf("%s of %d regions, %d partitions, merge=%t, isolated=%t, age %v", regionNames[s.Victim], s.Regions, s.Partitions, s.Merges, s.Isolated, s.Age)
}

// Run is the Twist.Story, for a plan with Forget and without clients.
func (s *SnapshotRestore) Run(ctx context.Context, w *World) error {
	s.world, s.want = w, map[string][]string{}
	return inOrder(ctx, s.enableMerge, s.writeAndCopy, s.change, s.restore, s.check)
}

func (s *SnapshotRestore) anyRegion() *Region { return s.world.Regions[s.random.IntN(s.Regions)] }

func (s *SnapshotRestore) enableMerge(ctx context.Context) error {
	if !s.Merges {
		return nil
	}
	var out struct{ Table struct{ TableArn string } }
	r := s.world.Regions[0]
	if err := r.request(ctx, dynamoDB+"DescribeTable", fmt.Sprintf(`{"TableName": %q}`, Orders), &out); err != nil {
		return err
	}
	body := fmt.Sprintf(`{"ResourceArn": %q, "Tags": %s}`, out.Table.TableArn, traffic.MergeTags())
	return errors.Join(r.request(ctx, dynamoDB+"TagResource", body, nil), s.world.pause(ctx, 10*time.Second))
}

// set adds an attribute to an item, or deletes the item if the attribute is "". It retries until the region takes the write.
func (s *SnapshotRestore) set(ctx context.Context, r *Region, name, attribute string) (last error) {
	operation, update := "UpdateItem", fmt.Sprintf(`, "AttributeUpdates": {%q: {"Value": {"S": "yes"}}}`, attribute)
	if s.want[name] = append(s.want[name], attribute); attribute == "" {
		operation, update = "DeleteItem", ""
		delete(s.want, name)
	}
	body := fmt.Sprintf(`{"TableName": %q, "Key": {"id": {"S": %q}, "line": {"N": "1"}}%s}`, Orders, name, update)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := s.world.Await(ctx, 10*time.Millisecond, func() bool {
		last = r.request(ctx, dynamoDB+operation, body, nil)
		return last == nil
	})
	return errors.Join(err, last)
}

// setEach sets an attribute of one item per region, which that region writes if own is set.
func (s *SnapshotRestore) setEach(ctx context.Context, kind, attribute string, own bool) (err error) {
	for _, r := range s.world.Regions {
		name := kind + " " + r.Name
		if !own {
			r = s.anyRegion()
		}
		err = errors.Join(err, s.set(ctx, r, name, attribute))
	}
	return err
}

func (s *SnapshotRestore) writeAndCopy(ctx context.Context) error {
	victim := s.world.Regions[s.Victim]
	err := errors.Join(s.set(ctx, victim, "order", "old"), s.world.pause(ctx, time.Second))
	for _, kind := range []string{"kept", "deleted", "recreated"} {
		err = errors.Join(err, s.setEach(ctx, kind, "old", true))
	}
	// The copy may have writes that are not acknowledged by the other regions yet.
	return errors.Join(err, s.world.pause(ctx, upTo(s.random, 2*time.Second)), victim.Copy(), s.world.pause(ctx, time.Second))
}

func (s *SnapshotRestore) change(ctx context.Context) error {
	return errors.Join(s.setEach(ctx, "deleted", "", false), s.setEach(ctx, "recreated", "", false), s.world.pause(ctx, time.Second+s.Age),
		s.setEach(ctx, "recreated", "new", false), s.set(ctx, s.world.Regions[s.Victim], "order", "payment"), s.world.pause(ctx, 3*time.Second))
}

func (s *SnapshotRestore) restore(ctx context.Context) error {
	victim := s.world.Regions[s.Victim]
	if s.Isolated {
		if err := s.world.Apply(ctx, Event{Kind: Isolate, Region: s.Victim}); err != nil {
			return err
		}
	}
	if err := errors.Join(victim.RollBack(ctx), s.set(ctx, victim, "order", "note"), s.set(ctx, victim, "fresh", "new")); err != nil {
		return err
	}
	if s.losesPayment() {
		s.want["order"] = []string{"old", "note"}
	}
	return errors.Join(s.world.Apply(ctx, Event{Kind: HealRegions}), s.world.pause(ctx, 25*time.Second))
}

func (s *SnapshotRestore) losesPayment() bool { return s.Isolated && !s.Merges }

func (s *SnapshotRestore) check(ctx context.Context) error {
	for _, attributes := range s.want {
		slices.Sort(attributes)
	}
	logged := false
	for _, r := range s.world.Regions {
		var page struct {
			Items []map[string]struct{ S string }
		}
		if err := r.request(ctx, dynamoDB+"Scan", fmt.Sprintf(`{"TableName": %q, "ConsistentRead": true}`, Orders), &page); err != nil {
			return fmt.Errorf("%s: %w", r.Name, err)
		}
		got := map[string][]string{}
		for _, it := range page.Items {
			got[it["id"].S] = slices.DeleteFunc(slices.Sorted(maps.Keys(it)), func(name string) bool { return name == "id" || name == "line" })
		}
		if !maps.EqualFunc(got, s.want, slices.Equal) {
			return fmt.Errorf("%s has %v, want %v", r.Name, got, s.want)
		}
		has, err := r.hasLogged(ctx, "payment")
		if err != nil {
			return err
		}
		logged = logged || has
	}
	if logged != s.losesPayment() {
		return fmt.Errorf("the payment is in a conflict log: %t, want %t", logged, s.losesPayment())
	}
	return nil
}

// hasLogged reports whether the region's conflict log has an item with an attribute.
func (r *Region) hasLogged(ctx context.Context, attribute string) (bool, error) {
	lost, err := r.lostItems(ctx)
	return slices.ContainsFunc(lost, func(e item.Encoded) bool {
		_, ok, _ := e.Attribute(attribute)
		return ok
	}), err
}

// lostItems returns the items in the region's conflict log of the orders.
func (r *Region) lostItems(ctx context.Context) (lost []item.Encoded, _ error) {
	p, t := r.catalogLeader()
	if t == nil {
		return nil, fmt.Errorf("%s has no catalog leader that knows the orders", r.Name)
	}
	for from := ""; ; {
		log, err := p.Replicator.Conflicts(ctx, t, r.Name, from)
		for _, c := range log.Conflicts {
			lost = append(lost, c.Item)
		}
		if from = log.Next; err != nil || !log.More {
			return lost, err
		}
	}
}
