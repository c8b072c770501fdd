package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"golang.org/x/sync/errgroup"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cmd/cli/operations"
	"github.com/roundtabledb/roundtable/e2e/bench/judge"
	"github.com/roundtabledb/roundtable/e2e/bench/load"
	"github.com/roundtabledb/roundtable/region/destination/trigger"
)

// trigger-latency: at half load, a trigger with the default settings invokes its function within 50 ms of a
// write's acknowledgement (p50).

// triggerProbeInterval does not depend on deliveries, so a stalled trigger shows in every probe
// that it delays.
const triggerProbeInterval = 10 * time.Millisecond

var probeKey = regexp.MustCompile(`probe:\d+:\d+`)

func durationOfTriggerLatency(l *lab) time.Duration { return 3*l.durationOf(1)/2 + 10*time.Second }

// probedFunction is an HTTP function that notes when it first receives each probe.
type probedFunction struct{ invoked sync.Map }

func (f *probedFunction) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var event bytes.Buffer
	if _, err := event.ReadFrom(r.Body); err != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	now := time.Now()
	for _, key := range probeKey.FindAll(event.Bytes(), -1) {
		f.invoked.LoadOrStore(string(key), now)
	}
}

func measureTriggerLatency(ctx context.Context, l *lab) error {
	function := &probedFunction{}
	listener := httptest.NewServer(function)
	l.keep(closer(func() error { listener.Close(); return nil }))
	e, err := l.start(ctx, setup{arguments: []string{"--function", "probed=" + listener.URL}})
	if err != nil {
		return err
	}
	rate, err := l.halfPutRate(ctx, e)
	if err != nil {
		return err
	}
	if err := createTrigger(ctx, e); err != nil {
		return err
	}
	var puts series
	err = l.lagInRounds("from acknowledgement to invocation at half load", judge.Below(50), judge.Target{}, func(round int) (load.Sample, error) {
		var acknowledged map[string]time.Time
		var probe errgroup.Group
		probe.Go(func() (err error) {
			loop.Sleep(ctx, l.warmUp)
			acknowledged, err = writeProbes(ctx, e, round, time.Now().Add(l.duration))
			return err
		})
		s, err := foreground(ctx, l, e, rate, l.duration)
		if err := errors.Join(err, probe.Wait()); err != nil {
			return s, err
		}
		puts = append(puts, s)
		return function.latencies(ctx, acknowledged)
	})
	if err == nil {
		l.tellHalfLoad(puts, rate)
	}
	return err
}

// createTrigger enables the table's stream, and maps it to the function.
func createTrigger(ctx context.Context, e endpoints) error {
	_, err := e.client(0).UpdateTable(ctx, &dynamodb.UpdateTableInput{
		TableName:           aws.String(table),
		StreamSpecification: &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewAndOldImages},
	})
	if err := errors.Join(err, e.awaitTable(ctx, table)); err != nil {
		return err
	}
	in := trigger.OperatorCreate{Table: table, StartingPosition: "LATEST", Parameters: trigger.Parameters{FunctionName: aws.String("probed")}}
	return retry(ctx, func() error {
		_, err := operations.Request[trigger.Description]{Method: http.MethodPost, Path: "/triggers", Body: in}.Send(ctx, e.nodes.Nodes[0].Operations)
		return err
	})
}

// writeProbes puts at least one item, and returns when each key was acknowledged.
func writeProbes(ctx context.Context, e endpoints, round int, end time.Time) (map[string]time.Time, error) {
	client, err := e.wire(round)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	acknowledged := map[string]time.Time{}
	for len(acknowledged) == 0 || time.Now().Before(end) {
		key := fmt.Sprintf("probe:%d:%d", round, len(acknowledged))
		if _, err := client.Call(ctx, "PutItem", fmt.Appendf(nil, `{"TableName":%q,"Item":{"pk":{"S":%q}}}`, table, key)); err != nil {
			return nil, err
		}
		acknowledged[key] = time.Now()
		loop.Sleep(ctx, triggerProbeInterval)
	}
	return acknowledged, nil
}

// latencies waits for all probes, and returns the percentiles of their latencies. An invocation
// that overtakes the acknowledgement counts as 0.
func (f *probedFunction) latencies(ctx context.Context, acknowledged map[string]time.Time) (load.Sample, error) {
	var all []float64
	for key, written := range acknowledged {
		invoked, ok := f.invoked.Load(key)
		if !ok {
			if err := poll(ctx, func() (bool, error) { invoked, ok = f.invoked.Load(key); return ok, nil }); err != nil {
				return load.Sample{}, fmt.Errorf("%s has not reached the function: %w", key, err)
			}
		}
		all = append(all, max(0, invoked.(time.Time).Sub(written).Seconds()*1e3))
	}
	return percentiles(all), nil
}
