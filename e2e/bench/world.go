package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// worldRegions have one node each: nine nodes would not leave this goal's
// subject, the links, a core to run on.
var worldRegions = []string{"us-east-1", "eu-west-1", "ap-northeast-1"}

// world is regions and the network between them.
type world struct {
	wan     *server.WAN
	regions []*server.Region
	ends    []endpoints
	// rate is half load: how many writes a second each region takes while the
	// others take as many.
	rate float64
}

// startWorld starts single-node regions with a one-way delay between them and extra arguments of serve.
func (l *lab) startWorld(ctx context.Context, delay time.Duration, names []string, arguments ...string) (*world, error) {
	w, err := l.prepareWorld(delay, names, arguments...)
	if err != nil {
		return nil, err
	}
	return w, w.start(ctx)
}

// prepareWorld is startWorld without the start, so that regions can get arguments of their own.
func (l *lab) prepareWorld(delay time.Duration, names []string, arguments ...string) (*world, error) {
	return l.prepareWorldOf(l.binary, 1, delay, names, arguments...)
}

func (l *lab) prepareWorldOf(binary string, nodes int, delay time.Duration, names []string, arguments ...string) (*world, error) {
	l.progress.say("start %d regions", len(names))
	w := &world{wan: server.NewWAN(delay)}
	l.keep(w.wan)
	for _, name := range names {
		dir, err := l.newDir(name)
		if err != nil {
			return nil, err
		}
		r, err := server.NewRegion(server.RegionOptions{Binary: binary, Dir: dir, Name: name, Nodes: nodes, Arguments: arguments})
		if err != nil {
			return nil, err
		}
		w.regions = append(w.regions, r)
		l.keepRegion(r)
	}
	return w, w.wan.Connect(w.regions...)
}

func (w *world) start(ctx context.Context) error {
	for _, r := range w.regions {
		if err := r.Start(ctx); err != nil {
			return err
		}
		e := endpointsOf(r)
		e.name = r.Name
		w.ends = append(w.ends, e)
	}
	return nil
}

func (w *world) createGlobalTable(ctx context.Context, table string, tags ...types.Tag) error {
	if err := w.ends[0].createTable(ctx, table, tags...); err != nil {
		return err
	}
	for i := range w.ends[1:] {
		if err := w.ends[0].addReplica(ctx, table, w.ends[i+1].region); err != nil {
			return err
		}
		for j := range w.ends[:i+2] {
			if err := w.ends[j].awaitReplicas(ctx, table, i+1); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e *endpoints) addReplica(ctx context.Context, table, region string) error {
	_, err := e.client(0).UpdateTable(ctx, &dynamodb.UpdateTableInput{
		TableName: aws.String(table),
		ReplicaUpdates: []types.ReplicationGroupUpdate{
			{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String(region)}},
		},
	})
	if err != nil {
		return fmt.Errorf("add a replica: %w", err)
	}
	return nil
}

// awaitReplicas waits until a table and its other replicas are active.
func (e *endpoints) awaitReplicas(ctx context.Context, table string, replicas int) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	c := e.client(0)
	for {
		out, err := c.DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: aws.String(table)})
		if err == nil && out.Table.TableStatus == types.TableStatusActive && activeReplicas(out.Table) >= replicas {
			return nil
		}
		if !loop.Sleep(ctx, 50*time.Millisecond) {
			return errors.Join(fmt.Errorf("%s: the replicas do not become active", e.name), err)
		}
	}
}

func activeReplicas(t *types.TableDescription) int {
	n := 0
	for _, r := range t.Replicas {
		if r.ReplicaStatus == types.ReplicaStatusActive {
			n++
		}
	}
	return n
}

// createStrongTable returns the regions that have a replica.
func (w *world) createStrongTable(ctx context.Context, table string, witness bool, tags ...types.Tag) ([]endpoints, error) {
	if err := w.ends[0].createTable(ctx, table, tags...); err != nil {
		return nil, err
	}
	in := &dynamodb.UpdateTableInput{TableName: aws.String(table), MultiRegionConsistency: types.MultiRegionConsistencyStrong}
	replicas := w.ends
	if witness {
		replicas = w.ends[:2]
		in.GlobalTableWitnessUpdates = []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: &w.ends[2].region}}}
	}
	for _, e := range replicas[1:] {
		in.ReplicaUpdates = append(in.ReplicaUpdates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &e.region}})
	}
	client := w.ends[0].client(0)
	// The request is refused until the regions are linked.
	if err := retry(ctx, func() error { _, err := client.UpdateTable(ctx, in); return err }); err != nil {
		return nil, err
	}
	for _, e := range replicas {
		if err := e.awaitReplicas(ctx, table, len(replicas)-1); err != nil {
			return nil, err
		}
	}
	return replicas, nil
}
