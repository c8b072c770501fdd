package model

import (
	"fmt"
	"slices"

	"github.com/roundtabledb/roundtable/cmd/tools/local"
)

// checkItem compares one item with the model.
func (r *run) checkItem(key item) {
	t := r.table
	res := r.ok(t.request("GetItem", object{"Key": t.key(key), "ConsistentRead": true}))
	r.must(fmt.Sprintf("item %.60s", t.id(key)), t.get(key).compare(res.Item))
}

// pages returns the items of all pages of a Scan or Query.
func (r *run) pages(n *local.Node, req request) (items []rawItem) {
	for {
		res := r.okAt(n, req)
		items = append(items, res.Items...)
		if res.LastEvaluatedKey == nil {
			return items
		}
		req.body["ExclusiveStartKey"] = res.LastEvaluatedKey
	}
}

// compare checks that got has exactly the wanted items, each once. Background clients
// add their items to the model when they stop; until then those are ignored.
func (t *table) compare(want map[string]item, got []rawItem) error {
	seen := map[string]bool{}
	for _, raw := range got {
		id := t.rawID(raw)
		if t.loaded && raw[loadAttribute] != nil {
			continue
		}
		if seen[id] || want[id] == nil {
			return fmt.Errorf("item %.60s is unexpected or returned twice", id)
		}
		seen[id] = true
		if err := want[id].compare(raw); err != nil {
			return fmt.Errorf("item %.60s: %w", id, err)
		}
	}
	for id := range want {
		if !seen[id] {
			return fmt.Errorf("%d of %d items are missing, such as %.60s", len(want)-len(seen), len(want), id)
		}
	}
	return nil
}

// checkTable compares the table and its indexes with the model in every region.
// It waits only where reads are eventually consistent.
func (r *run) checkTable() {
	t := r.table
	for _, region := range t.regions {
		n := pick(r, region.Nodes...)
		r.await(fmt.Sprintf("%.12s to match the model at %s", t.name, n.Name()), func() error {
			err := t.compare(t.items, r.pages(n, t.request("Scan", object{"ConsistentRead": true})))
			if err != nil && t.kind != global {
				return permanent{err}
			}
			return err
		})
		for _, x := range t.indexes {
			r.await(fmt.Sprintf("%.12s to match the model at %s", x.name, n.Name()), func() error {
				return t.compare(t.indexed(x), r.pages(n, t.request("Scan", object{"IndexName": x.name})))
			})
		}
	}
}

// awaitReplication waits until every region has acknowledged every change. Equal
// contents do not show that: a put and its delete may both be in flight.
func (r *run) awaitReplication() {
	for _, region := range r.table.regions {
		r.await("replication from "+region.Name, func() error {
			s, err := region.Status(r.ctx)
			for _, remote := range s.Replication {
				if remote.Pending > 0 {
					return fmt.Errorf("%d changes are pending for %s, whose watermarks are %s", remote.Pending, remote.Region, r.watermarks(remote.Region))
				}
			}
			return err
		})
	}
}

// watermarks describes those of a region. They carry the reasons why senders wait.
func (r *run) watermarks(name string) string {
	region := r.Regions[slices.IndexFunc(r.Regions, func(region *local.Region) bool { return region.Name == name })]
	s, err := region.Status(r.ctx)
	if err != nil {
		return "unknown: " + err.Error()
	}
	return fmt.Sprintf("%+v", s.Watermarks)
}

func (r *run) describe() description { return r.ok(r.table.request("DescribeTable", object{})).Table }

// awaitActive waits until every node describes the table as the model does: ACTIVE
// with its indexes, replicas and TTL, or absent in a region without a replica.
func (r *run) awaitActive() {
	t := r.table
	for _, region := range r.Regions {
		for _, n := range region.Nodes {
			r.await(fmt.Sprintf("the status of %.12s at %s", t.name, n.Name()), func() error {
				res, err := r.send(n, t.request("DescribeTable", object{}))
				switch wanted := slices.Contains(t.regions, region); {
				case !wanted && hasCode(err, "ResourceNotFoundException"):
					return nil
				case err != nil:
					return err
				case !wanted:
					return fmt.Errorf("the table is %s, want it deleted", res.Table.TableStatus)
				}
				if err := t.compareDescription(region, res.Table); err != nil {
					return err
				}
				res, err = r.send(n, t.request("DescribeTimeToLive", object{}))
				if ttl := res.TimeToLiveDescription.TimeToLiveStatus; err == nil && ttl != ttlStatus[t.ttl] {
					return fmt.Errorf("TTL is %s", ttl)
				}
				return err
			})
		}
	}
}

var ttlStatus = map[bool]string{true: "ENABLED", false: "DISABLED"}

func (t *table) compareDescription(region *local.Region, d description) error {
	var want []string
	for _, x := range t.gsis() {
		want = append(want, "ACTIVE "+x.name)
	}
	for _, replica := range t.regions {
		want = append(want, "ACTIVE "+replica.Name)
	}
	got := []string{d.TableStatus + " " + region.Name}
	for _, x := range d.GlobalSecondaryIndexes {
		got = append(got, x.IndexStatus+" "+x.IndexName)
	}
	for _, replica := range d.Replicas {
		got = append(got, replica.ReplicaStatus+" "+replica.RegionName)
	}
	slices.Sort(want)
	slices.Sort(got)
	if !slices.Equal(got, want) {
		return fmt.Errorf("replicas and indexes are %.24q, want %.24q", got, want)
	}
	return nil
}
