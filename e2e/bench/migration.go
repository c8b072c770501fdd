package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cmd/bench/wire"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/e2e/bench/peer"
	"github.com/roundtabledb/roundtable/e2e/bench/server"
)

// A table of a million items moves to another deployment at half load, with a write pause under 10 s.

const migratedItems = 1_000_000

func durationOfMigration(l *lab) time.Duration { return l.scaled(2*time.Minute) + 20*time.Second }

// tool is a running command of the measured binary.
type tool struct {
	*server.Process
	began time.Time
	peak  func() server.Memory
}

func (l *lab) startTool(ctx context.Context, args ...string) (*tool, error) {
	env := []string{
		"AWS_ACCESS_KEY_ID=" + server.AccessKey, "AWS_SECRET_ACCESS_KEY=" + server.SecretKey, "AWS_SESSION_TOKEN=", "AWS_PROFILE=",
		"AWS_CONFIG_FILE=" + os.DevNull, "AWS_EC2_METADATA_DISABLED=true", "TMPDIR=" + l.dir, l.binary,
	}
	p, err := server.Start("", "env", append(env, args...)...)
	if err != nil {
		return nil, err
	}
	t := &tool{p, time.Now(), watchMemory(ctx, []int{p.ID()})}
	l.keep(closer(func() error { t.peak(); return p.Kill() }))
	return t, nil
}

// toolResult has one value in each slice, as rows take them.
type toolResult struct{ seconds, megabytes []float64 }

func (t *tool) wait(ctx context.Context) (toolResult, error) {
	err := t.Wait(ctx)
	if err != nil {
		err = fmt.Errorf("%w\n%s", err, t.Tail(5))
	}
	return toolResult{[]float64{time.Since(t.began).Seconds()}, []float64{float64(t.peak().Anonymous) / megabyte}}, err
}

func (l *lab) runTool(ctx context.Context, args ...string) (toolResult, error) {
	t, err := l.startTool(ctx, args...)
	if err != nil {
		return toolResult{}, err
	}
	return t.wait(ctx)
}

// migrate runs a live copy, and calls write repeatedly until it is ready for the cutover.
func (l *lab) migrate(ctx context.Context, route []string, write func() error) (copied, cutover toolResult, _ error) {
	dir, err := l.newDir("copy")
	if err != nil {
		return copied, cutover, err
	}
	state := filepath.Join(dir, "state")
	copying, err := l.startTool(ctx, slices.Concat([]string{"copy", "--follow", "--merge", "--checkpoint", state}, route)...)
	if err != nil {
		return copied, cutover, err
	}
	ready, err := l.startTool(ctx, "cutover", state, "--ready", "--timeout", jobTimeout.String())
	for err == nil && ready.Ended() == nil {
		err = errors.Join(write(), ctx.Err())
	}
	if err == nil {
		_, err = ready.wait(ctx)
	}
	if err == nil {
		cutover, err = l.runTool(ctx, "cutover", state, "--timeout", "1m")
	}
	if err != nil {
		return copied, cutover, fmt.Errorf("%w\n%s", err, copying.Tail(5))
	}
	copied, err = copying.wait(ctx)
	return copied, cutover, err
}

// overwriter puts random items of the whole table, so that few records of a page share a key.
type overwriter struct {
	*wire.Client
	items    int
	next     time.Time
	interval time.Duration
}

// Do puts one item when it is due.
func (w *overwriter) Do(ctx context.Context) error {
	w.next = w.next.Add(w.interval)
	duty.Sleep(ctx, time.Until(w.next))
	key, value := peer.Key(uint64(rand.N(w.items))), fixedValue(rand.N(w.items), plainValue)
	_, err := w.Call(ctx, "PutItem", fmt.Appendf(nil, `{"TableName":%q,"Item":{"pk":{"S":%q},"v":{"S":%q}}}`, table, key, value))
	return err
}

// overwrite measures puts at a rate, or without a limit if that is 0.
func (l *lab) overwrite(ctx context.Context, e endpoints, items int, rate float64) (load.Sample, error) {
	const clients = 32
	return load.Run(ctx, load.Options{Clients: clients, WarmUp: l.warmUp, Duration: l.duration}, func(n int) (load.Client, error) {
		c, err := e.wire(n)
		w := &overwriter{Client: c, items: items, next: time.Now()}
		if rate > 0 {
			w.interval = time.Duration(clients / rate * float64(time.Second))
		}
		return w, err
	})
}

func measureMigration(ctx context.Context, l *lab) error {
	var sides [2]endpoints
	for i := range sides {
		r, err := l.region(ctx, 3, "--memory-mb", fmt.Sprint(budgetMB))
		if err != nil {
			return err
		}
		sides[i] = endpointsOf(r)
	}
	source, target, count := sides[0], sides[1], l.scaledCount(migratedItems)
	if err := source.createTable(ctx, table, hashed); err != nil {
		return err
	}
	if err := source.fill(ctx, l, count, plainItem); err != nil {
		return err
	}
	_, err := source.client(0).UpdateTable(ctx, &dynamodb.UpdateTableInput{
		TableName:           aws.String(table),
		StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewImage},
	})
	if err := errors.Join(err, source.awaitTable(ctx, table)); err != nil {
		return err
	}
	most, err := l.overwrite(ctx, source, count, 0)
	if err != nil {
		return err
	}
	rate := most.PerSecond / 2
	l.progress.say("copy %d items at %.0f puts/s", count, rate)
	route := []string{table, "--source", source.urls[0], "--source-region", source.region, "--endpoint-url", target.urls[0], "--region", target.region}
	var puts series
	copied, cutover, err := l.migrate(ctx, route, func() error {
		s, err := l.overwrite(ctx, source, count, rate)
		puts = append(puts, s)
		return err
	})
	if err != nil {
		return err
	}
	l.progress.say("compare the tables")
	compared, err := l.runTool(ctx, append([]string{"compare"}, route...)...)
	if err != nil {
		return err
	}
	l.tell(
		judge.Alone(l.goal, fmt.Sprintf("live copy of %d items at half load", count), "s", copied.seconds, judge.Target{}),
		judge.Alone(l.goal, "write pause", "s", cutover.seconds, judge.Below(10)),
		judge.Alone(l.goal, "copy: most anonymous memory", "MB", copied.megabytes, judge.Target{}),
		judge.Alone(l.goal, "compare, which finds no difference", "s", compared.seconds, judge.Target{}),
	)
	l.tellHalfLoad(puts, rate)
	return nil
}
