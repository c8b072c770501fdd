package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cmd/bench"
	"github.com/roundtabledb/roundtable/cmd/operations"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
)

const (
	// catalogTables have groupsPerTable partitions each.
	catalogTables = 100
	// catalogWindow is a multiple of the nodes' polling intervals, so every window has the same idle work.
	catalogWindow = 6 * time.Second
	// catalogPause spaces the changes, so that the nodes cannot handle several at once.
	catalogPause = 10 * time.Millisecond
)

func durationOfCatalog(l *lab) time.Duration {
	return l.scaled(2*time.Minute) + time.Duration(l.rounds)*2*catalogWindow
}

// catalogRegion is a node with all peers, and a drained one that polls the catalog.
type catalogRegion struct {
	endpoints
	tableARN *string
	tags     int
	// cost is the CPU time of a change in each round, in milliseconds.
	cost []float64
}

// measureCatalog compares the CPU time of a catalog change in a large and a small region.
func measureCatalog(ctx context.Context, l *lab) error {
	tables := l.scaledCount(catalogTables)
	small, err := l.catalogRegion(ctx, 1)
	if err != nil {
		return err
	}
	large, err := l.catalogRegion(ctx, tables)
	if err != nil {
		return err
	}
	for n := range l.rounds {
		l.progress.say("round %d of %d: TagResource", n+1, l.rounds)
		// Each region's idle cost is taken while the other one changes.
		smallBusy, largeIdle, err := small.change(ctx, large)
		if err != nil {
			return err
		}
		largeBusy, smallIdle, err := large.change(ctx, small)
		if err != nil {
			return err
		}
		small.cost = append(small.cost, smallBusy.perChange(smallIdle))
		large.cost = append(large.cost, largeBusy.perChange(largeIdle))
	}
	name := fmt.Sprintf("CPU per catalog change, %d partitions", tables*groupsPerTable)
	l.tell(l.noteScale(judge.Beside(l.goal, name, "ms", large.cost, fmt.Sprint(groupsPerTable, " partitions"), small.cost, judge.AtMost(2))))
	return nil
}

// memoryForPeers returns the flag that lets a node hold that many peers besides those of the system.
func memoryForPeers(peers int) string { return fmt.Sprint("--memory-mb=", max(1024, peers/3+8)) }

func (l *lab) catalogRegion(ctx context.Context, tables int) (*catalogRegion, error) {
	r, err := l.region(ctx, 2, memoryForPeers(l.scaledCount(catalogTables)*groupsPerTable), "--partitions", fmt.Sprint(groupsPerTable), "--hibernate-after", "2s")
	if err != nil {
		return nil, err
	}
	if _, err := operations.Ask(ctx, http.MethodPost, "http://"+r.Nodes[0].Operations, "/nodes/node-2/drain?fewer-peers"); err != nil {
		return nil, fmt.Errorf("drain node-2: %w", err)
	}
	c := &catalogRegion{endpoints: endpointsOf(r)}
	name := ""
	for n := range tables {
		l.progress.say("create table %d of %d", n+1, tables)
		name = fmt.Sprintf("%s-%d", table, n)
		if err := c.createTable(ctx, name, hashed); err != nil {
			return nil, err
		}
	}
	l.progress.say("wait until %d groups hibernate", tables*groupsPerTable)
	if err := awaitHibernation(ctx, r, tables*groupsPerTable); err != nil {
		return nil, err
	}
	out, err := c.client(0).DescribeTable(ctx, &dynamodb.DescribeTableInput{TableName: &name})
	if err != nil {
		return nil, err
	}
	c.tableARN = out.Table.TableArn
	return c, nil
}

// cpuWindow is the CPU time that a region took in a period with so many changes.
type cpuWindow struct {
	cpu, elapsed time.Duration
	changes      int
}

// perChange is the milliseconds of CPU time that each change added to the idle cost.
func (w cpuWindow) perChange(idle cpuWindow) float64 {
	return 1000 * (w.cpu.Seconds() - idle.cpu.Seconds()*w.elapsed.Seconds()/idle.elapsed.Seconds()) / float64(w.changes)
}

// change tags a table of c for one window, and measures both regions.
func (c *catalogRegion) change(ctx context.Context, other *catalogRegion) (busy, idle cpuWindow, err error) {
	client := c.client(0)
	begin, own, others := time.Now(), bench.CPU(c.processes...), bench.CPU(other.processes...)
	for ; time.Since(begin) < catalogWindow; busy.changes++ {
		c.tags++
		tag := types.Tag{Key: aws.String("change"), Value: aws.String(fmt.Sprint(c.tags))}
		if _, err := client.TagResource(ctx, &dynamodb.TagResourceInput{ResourceArn: c.tableARN, Tags: []types.Tag{tag}}); err != nil {
			return busy, idle, err
		}
		if !duty.Sleep(ctx, catalogPause) {
			return busy, idle, ctx.Err()
		}
	}
	busy.cpu, busy.elapsed = bench.CPU(c.processes...)-own, time.Since(begin)
	return busy, cpuWindow{cpu: bench.CPU(other.processes...) - others, elapsed: busy.elapsed}, nil
}
