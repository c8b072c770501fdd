package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cluster/loop"
	"github.com/roundtabledb/roundtable/cluster/membership/clock"
	"github.com/roundtabledb/roundtable/cmd/cli/dynamo"
	"github.com/roundtabledb/roundtable/cmd/internal/faults"
	"github.com/roundtabledb/roundtable/cmd/internal/testkit"
	"github.com/roundtabledb/roundtable/cmd/tools/lab"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/layout"
)

// labRegions are regions of one node each in this process, for a scenario.
type labRegions struct {
	*testkit.Regions
	dir     string
	regions map[string]*labRegion
	faults  *faults.Injector
}

// labRegion is one of them. Its address stays when it is stopped.
type labRegion struct {
	api string
	// ahead is by how much its clocks are ahead of this machine's.
	ahead atomic.Int64
}

var _ lab.Control = (*labRegions)(nil)

// labClock has regions follow their clocks at once. A wait moves them one region at a time, also
// across a cut, which other regions would veto.
var labClock = clock.Tuning{Every: 10 * time.Millisecond, JumpDelay: time.Millisecond, IgnoreRegions: true}

// startLabRegions starts regions with these names. If a node fails, it calls failed.
func startLabRegions(ctx context.Context, names []string, failed context.CancelCauseFunc, logger *slog.Logger) (*labRegions, error) {
	dir, err := os.MkdirTemp("", "roundtable-lab-")
	if err != nil {
		return nil, err
	}
	l := &labRegions{dir: dir, regions: map[string]*labRegion{}, faults: faults.New(faults.Options{Logger: logger}, time.Now)}
	for _, name := range names {
		l.regions[name] = &labRegion{api: "127.0.0.1:0"}
	}
	l.Regions, err = testkit.StartRegions(ctx, names, dir, func(c *process.Config) (err error) {
		r := l.regions[c.Node.Region]
		c.Logger, c.Node.Fatal, c.Node.Version = logger, failed, version()
		c.Node.Now, c.Node.Clock = r.now, labClock
		l.faults.Configure(c)
		if c.API, err = net.Listen("tcp", r.api); err == nil {
			r.api = c.API.Addr().String()
		}
		return err
	})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return l, nil
}

// endpoints are where clients reach the regions.
func (l *labRegions) endpoints() map[string]dynamo.Endpoint {
	all := map[string]dynamo.Endpoint{}
	for name, r := range l.regions {
		all[name] = labEndpoint(name, "http://"+r.api, "lab", "lab")
	}
	return all
}

func labEndpoint(region, url, key, secret string) dynamo.Endpoint {
	return dynamo.Endpoint{
		URL: url, Region: region, Client: http.DefaultClient,
		Credentials: aws.Credentials{AccessKeyID: key, SecretAccessKey: secret},
	}
}

// Separate cuts the network around some regions, and heals it between the others.
func (l *labRegions) Separate(_ context.Context, apart []string) error {
	l.Partition(apart)
	return nil
}

func (r *labRegion) now() time.Time { return time.Now().Add(time.Duration(r.ahead.Load())) }

// SetClock sets the clock of a region's node, and waits until the region has adopted that time.
func (l *labRegions) SetClock(ctx context.Context, region string, ahead time.Duration) error {
	r := l.regions[region]
	r.ahead.Store(int64(ahead))
	for p := l.Process(region); p != nil && p.Node().Now().Sub(r.now()).Abs() > labClock.Every; {
		if !loop.Sleep(ctx, labClock.Every) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// InjectFault gives a fault to the next request for an operation.
func (l *labRegions) InjectFault(kind, operation, table string) error {
	return l.faults.Add(faults.Rule{Kind: faults.Kind(kind), Operation: operation, Table: table})
}

// Stored reads an item's state directly from its partition.
func (l *labRegions) Stored(ctx context.Context, region, table string, key item.Item) (layout.Record, error) {
	p := l.Process(region)
	t, err := p.Node().Router().Lookup(table)
	if err != nil {
		return layout.Record{}, err
	}
	at, err := p.Clusters().Locate(t)
	if err != nil {
		return layout.Record{}, err
	}
	k, err := t.EncodeKey(key)
	if err != nil {
		return layout.Record{}, err
	}
	return at.Node.Router().Stored(ctx, at.Table, k, true)
}

// close stops everything and removes the data.
func (l *labRegions) close() error { return errors.Join(l.Close(), os.RemoveAll(l.dir)) }
