package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/roundtabledb/roundtable/cluster/clock"
	"github.com/roundtabledb/roundtable/cluster/duty"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/dynamo"
	"github.com/roundtabledb/roundtable/cmd/lab"
	"github.com/roundtabledb/roundtable/cmd/wan"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/item"
	"github.com/roundtabledb/roundtable/storage/machine"
)

// labRegions are regions of one node each in this process, for a scenario.
type labRegions struct {
	dir     string
	logger  *slog.Logger
	wan     *wan.Network
	regions map[string]*labRegion
	failed  context.CancelCauseFunc
}

// labRegion is one of them. Its addresses stay when it is stopped.
type labRegion struct {
	name      string
	api, peer string
	// ahead is by how much its clocks are ahead of this machine's.
	ahead atomic.Int64
	// process is nil while the region is stopped.
	process *process.Process
}

var _ lab.Control = (*labRegions)(nil)

// labClock has regions follow their clocks at once. A wait moves them one region at a time, also
// across a cut, which other regions would veto.
var labClock = clock.Tuning{Every: 10 * time.Millisecond, Settle: time.Millisecond, IgnoreRegions: true}

// startLabRegions starts regions with these names. A node that fails ends their use by failed.
func startLabRegions(ctx context.Context, names []string, failed context.CancelCauseFunc, logger *slog.Logger) (*labRegions, error) {
	dir, err := os.MkdirTemp("", "roundtable-lab-")
	if err != nil {
		return nil, err
	}
	l := &labRegions{dir: dir, logger: logger, wan: wan.New(0), regions: map[string]*labRegion{}, failed: failed}
	if err := l.open(ctx, names); err != nil {
		return nil, errors.Join(err, l.close())
	}
	return l, nil
}

func (l *labRegions) open(ctx context.Context, names []string) error {
	listeners := map[string][2]net.Listener{}
	for _, name := range names {
		var pair [2]net.Listener
		for i := range pair {
			var err error
			if pair[i], err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
				return err
			}
		}
		listeners[name] = pair
		l.regions[name] = &labRegion{name: name, api: pair[0].Addr().String(), peer: pair[1].Addr().String()}
	}
	for name, pair := range listeners {
		if err := l.run(ctx, l.regions[name], pair[0], pair[1]); err != nil {
			return err
		}
	}
	return nil
}

// run runs a region's node and returns when it is ready.
func (l *labRegions) run(ctx context.Context, r *labRegion, api, peer net.Listener) error {
	remotes := map[string][]string{}
	for name, other := range l.regions {
		if other != r {
			remotes[name] = []string{other.peer}
		}
	}
	p, err := newProcess(process.Config{
		Remotes: remotes,
		DialRemote: func(_ context.Context, to, address string) (net.Conn, error) {
			return l.wan.Dial(r.name, to, address), nil
		},
		API: api, OperationsOnAPI: true, Prompt: true, Logger: l.logger,
		Node: node.Config{
			ID: "lab", Region: r.name, Dir: filepath.Join(l.dir, r.name), MemoryBudget: 48 << 20,
			LogSegmentBytes: devLogFile, LogCacheBytes: devLogFile,
			Listener: peer, Expect: 1, Partitions: 1,
			Now: r.now, Clock: labClock,
			Fatal: l.failed,
		},
	})
	if err != nil {
		return err
	}
	r.process = p
	return p.Start(ctx)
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
	for from := range l.regions {
		for to := range l.regions {
			if slices.Contains(apart, from) || slices.Contains(apart, to) {
				l.wan.CutWay(from, to)
			} else {
				l.wan.HealWay(from, to)
			}
		}
	}
	return nil
}

// Stop ends a region without a word to the others.
func (l *labRegions) Stop(region string) error {
	r := l.regions[region]
	p := r.process
	r.process = nil
	return p.Close()
}

// Start runs it again, from its disk.
func (l *labRegions) Start(ctx context.Context, region string) error {
	r := l.regions[region]
	api, err := net.Listen("tcp", r.api)
	if err != nil {
		return err
	}
	peer, err := net.Listen("tcp", r.peer)
	if err != nil {
		return errors.Join(err, api.Close())
	}
	return l.run(ctx, r, api, peer)
}

func (r *labRegion) now() time.Time { return time.Now().Add(time.Duration(r.ahead.Load())) }

// SetClock sets the clock of a region's node and waits until the region goes by it.
func (l *labRegions) SetClock(ctx context.Context, region string, ahead time.Duration) error {
	r := l.regions[region]
	r.ahead.Store(int64(ahead))
	for r.process != nil && r.process.Node().Now().Sub(r.now()).Abs() > labClock.Every {
		if !duty.Sleep(ctx, labClock.Every) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// Stored asks the partition.
func (l *labRegions) Stored(ctx context.Context, region, table string, key item.Item) (machine.Stored, error) {
	router := l.regions[region].process.Node().Router()
	t, err := router.Lookup(table)
	if err != nil {
		return machine.Stored{}, err
	}
	k, err := t.EncodeKey(key)
	if err != nil {
		return machine.Stored{}, err
	}
	return router.Stored(ctx, t, k, true)
}

// close stops everything and removes the data.
func (l *labRegions) close() error {
	var errs []error
	for _, r := range l.regions {
		if r.process != nil {
			errs = append(errs, r.process.Close())
		}
	}
	l.wan.Close()
	return errors.Join(append(errs, os.RemoveAll(l.dir))...)
}
