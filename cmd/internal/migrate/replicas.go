package migrate

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cmd/internal/project"
)

// placement is a definition, fitted to the regions that are available.
type placement struct {
	origin *Client
	// table has the settings of the replica at origin, and only the other replicas that can be created.
	table *project.Table
}

func (t Target) client(region string) *Client {
	if i := slices.IndexFunc(t.Regions, func(c *Client) bool { return c.endpoint.Region == region }); i >= 0 {
		return t.Regions[i]
	}
	return nil
}

// place puts a global table into those of its regions that the target has, or else into the target's first.
func place(definition *project.Table, target Target, warnf func(string, ...any)) placement {
	t := *definition
	p := placement{target.Regions[0], &t}
	canBeOrigin := func(r project.Replica) bool { return !r.Witness && target.client(r.Region) != nil }
	originIndex := slices.IndexFunc(t.Replicas, canBeOrigin)
	if originIndex >= 0 {
		p.origin = target.client(t.Replicas[originIndex].Region)
	} else if len(t.Replicas) > 0 {
		originIndex = 0
	} else {
		return p
	}
	own := t.Replicas[originIndex]
	t.Create.Tags, t.Replicas = slices.Concat(t.Create.Tags, own.Tags), nil
	if own.Recovery != nil {
		t.Recovery = own.Recovery
	}
	if !reflect.DeepEqual(own.Policies, project.Policies{}) {
		t.Policies = own.Policies
	}
	if own.Protected != nil {
		t.Create.DeletionProtectionEnabled = own.Protected
	}
	if own.Class != "" {
		t.Create.TableClass = own.Class
	}
	var missing []string
	for i, r := range definition.Replicas {
		if c := target.client(r.Region); c == nil {
			missing = append(missing, r.Region)
		} else if i != originIndex && c != p.origin {
			t.Replicas = append(t.Replicas, r)
		}
	}
	if len(missing) > 0 {
		warnf("it has no replica in %s, which `roundtable dev --regions` would have to run", strings.Join(missing, ", "))
	}
	if t.Strong && len(t.Replicas) != 2 {
		warnf("strong consistency is not applied, because it needs three regions")
		t.Strong = false
	}
	if !t.Strong {
		t.Replicas = slices.DeleteFunc(t.Replicas, func(r project.Replica) bool { return r.Witness })
	}
	return p
}

// replicaDeviations compares the regions of an existing table with those of a definition, if that lists any.
// A load needs none of this, because the tables of several regions never outlast the process.
func (c *Client) replicaDeviations(ctx context.Context, name string, want *project.Table) (all deviationList, _ error) {
	if len(want.Replicas) == 0 {
		return nil, nil
	}
	var state struct {
		Table struct {
			Replicas, GlobalTableWitnesses []struct{ RegionName string }
			MultiRegionConsistency         types.MultiRegionConsistency
		}
	}
	if err := c.do(ctx, "DescribeTable", &dynamodb.DescribeTableInput{TableName: &name}, &state); err != nil {
		return nil, err
	}
	regions := []string{c.endpoint.Region}
	for _, h := range slices.Concat(state.Table.Replicas, state.Table.GlobalTableWitnesses) {
		regions = append(regions, h.RegionName)
		if h.RegionName != c.endpoint.Region && !slices.ContainsFunc(want.Replicas, func(r project.Replica) bool { return r.Region == h.RegionName }) {
			all = append(all, deviation{text: "the removal of the replica in " + h.RegionName})
		}
	}
	for _, r := range want.Replicas {
		if !slices.Contains(regions, r.Region) {
			all = append(all, deviation{text: "the replica in " + r.Region})
		}
	}
	all.compare("strong consistency", fmt.Sprint(state.Table.MultiRegionConsistency == types.MultiRegionConsistencyStrong), fmt.Sprint(want.Strong), nil)
	return all, nil
}

func (p placement) where(target Target) string {
	if len(target.Regions) == 1 {
		return ""
	}
	regions := []string{p.origin.endpoint.Region}
	for _, r := range p.table.Replicas {
		regions = append(regions, r.Region)
	}
	return " in " + strings.Join(regions, ", ")
}

func (p placement) create(ctx context.Context, target Target) error {
	t := p.table
	if err := p.origin.createDefined(ctx, t.Name, t); err != nil {
		return err
	}
	var requests []*dynamodb.UpdateTableInput
	for _, r := range t.Replicas {
		if len(requests) == 0 || !t.Strong { // a strong table gets all its regions at once
			requests = append(requests, &dynamodb.UpdateTableInput{TableName: &t.Name})
		}
		in := requests[len(requests)-1]
		if t.Strong {
			in.MultiRegionConsistency = types.MultiRegionConsistencyStrong
		}
		if r.Witness {
			in.GlobalTableWitnessUpdates = []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: &r.Region}}}
		} else {
			in.ReplicaUpdates = append(in.ReplicaUpdates, types.ReplicationGroupUpdate{
				Create: &types.CreateReplicationGroupMemberAction{RegionName: &r.Region, TableClassOverride: r.Class},
			})
		}
	}
	for _, in := range requests {
		if err := p.origin.update(ctx, in); err != nil {
			return err
		}
		if err := target.Converge(ctx); err != nil {
			return err
		}
	}
	for _, r := range t.Replicas {
		if err := target.client(r.Region).configureReplica(ctx, t.Name, r); err != nil {
			return err
		}
	}
	return nil
}

func (c *Client) configureReplica(ctx context.Context, name string, r project.Replica) error {
	if r.Witness {
		return nil
	}
	t, err := c.awaitActive(ctx, name)
	if err == nil && len(r.Tags) > 0 {
		err = c.do(ctx, "TagResource", &dynamodb.TagResourceInput{ResourceArn: &t.TableArn, Tags: r.Tags})
	}
	if err == nil && r.Protected != nil && *r.Protected {
		err = c.update(ctx, &dynamodb.UpdateTableInput{TableName: &name, DeletionProtectionEnabled: r.Protected})
	}
	if err != nil {
		return err
	}
	return c.enableRecovery(ctx, name, r.Recovery)
}
