package lost

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/cluster"
	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/member/memnet"
	"github.com/roundtabledb/roundtable/cluster/node"
	"github.com/roundtabledb/roundtable/cmd/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/e2e/sim/simnet"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/replication/union"
)

// world is three regions on virtual time. Hosts eu and ap are regions of one node, and the hosts
// in us form the third.
type world struct {
	t       *testing.T
	dir     string
	net     *simnet.Network
	gossip  *memnet.Network
	http    *http.Client
	us      []string
	faults  node.Faults
	running map[string]*process.Process
	// keepEmbedded makes lose spare the directories of embedded nodes.
	keepEmbedded bool
}

func inWorld(t *testing.T, us []string, test func(*world)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, dir: dir, net: simnet.New(1), us: us, running: map[string]*process.Process{}}
		w.gossip = memnet.New(w.net.Link)
		w.http = &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return w.net.Dial(ctx, "127.0.0.1", address)
		}}}
		defer func() {
			w.stop(slices.Collect(maps.Keys(w.running))...)
			time.Sleep(time.Minute) // memberlist's timers outlive it
		}()
		test(w)
	})
}

func (w *world) regionOf(host string) string {
	if slices.Contains(w.us, host) {
		return "us"
	}
	return host
}

func (w *world) listen(address string) net.Listener {
	l, err := w.net.Listen(address)
	must(w.t, err)
	return l
}

func (w *world) config(host string) process.Config {
	dial := w.net.Dialer(host)
	c := process.Config{
		API: w.listen(host + ":2"), Operations: w.listen(host + ":3"), Remotes: map[string][]string{},
		DialRemote: func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) },
		Logger:     slog.New(slog.NewTextHandler(w.t.Output(), &slog.HandlerOptions{Level: slog.LevelError})).With("at", host),
		Node: node.Config{
			ID: cluster.NodeID(host), Region: w.regionOf(host), Dir: filepath.Join(w.dir, host), MemoryBudget: 64 << 20, LogSegmentBytes: 1 << 20,
			Listener: w.listen(host + ":1"), Dial: dial, Partitions: 3, Faults: w.faults,
			Fatal: func(err error) { w.t.Errorf("node %s failed: %v", host, err) },
		},
	}
	for _, other := range append([]string{"eu", "ap"}, w.us...) {
		if region := w.regionOf(other); region != c.Node.Region {
			c.Remotes[region] = append(c.Remotes[region], other+":1")
		}
	}
	if at := slices.Index(w.us, host); at >= 0 {
		var seeds []string
		for i := range w.us {
			seeds = append(seeds, fmt.Sprintf("10.0.0.%d:7001", i+1))
		}
		packets, err := w.gossip.Attach(host, seeds[at])
		must(w.t, err)
		c.Node.Expect, c.Node.Gossip = len(w.us), &node.Gossip{Bind: seeds[at], Advertise: seeds[at], Seeds: seeds, Transport: packets}
	}
	return c
}

func (w *world) start(hosts ...string) {
	var starting sync.WaitGroup
	defer starting.Wait()
	for _, host := range hosts {
		p, err := process.New(w.config(host))
		must(w.t, err)
		w.running[host] = p
		starting.Go(func() {
			ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Minute)
			defer cancel()
			if err := p.Start(ctx); err != nil {
				w.t.Errorf("start %s: %v", host, err)
			}
		})
	}
}

func (w *world) stop(hosts ...string) {
	for _, host := range hosts {
		_ = w.running[host].Close()
		w.net.Crash(host)
		delete(w.running, host)
	}
}

func (w *world) lose(hosts ...string) {
	w.stop(hosts...)
	for _, host := range hosts {
		entries, err := os.ReadDir(filepath.Join(w.dir, host))
		must(w.t, err)
		for _, e := range entries {
			if !w.keepEmbedded || e.Name() != node.EmbeddedDir {
				must(w.t, os.RemoveAll(filepath.Join(w.dir, host, e.Name())))
			}
		}
	}
}

func (w *world) await(what string, ok func() bool) {
	w.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(250 * time.Millisecond) {
		if time.Now().After(end) {
			w.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func (w *world) client(host string) *dynamodb.Client {
	return dynamodb.New(dynamodb.Options{
		Region: w.regionOf(host), BaseEndpoint: aws.String("http://" + host + ":2"), HTTPClient: w.http, RetryMaxAttempts: 1,
		Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""),
	})
}

func (w *world) record(host string) *catalog.Table {
	return w.running[host].Node().Catalog().State().Tables[table]
}

func (w *world) embedded(host string) *node.Node { return w.running[host].Clusters()[1].Node() }

const strongItems = 30

// deploy starts all regions and fills a strong table, of which us is a replica or the witness.
func (w *world) deploy(witness bool) {
	w.start(append([]string{"eu", "ap"}, w.us...)...)
	time.Sleep(5 * time.Second)
	must(w.t, sdk.CreateTable(w.t.Context(), w.client("eu"), table))
	in := &dynamodb.UpdateTableInput{TableName: aws.String(table), MultiRegionConsistency: types.MultiRegionConsistencyStrong}
	for _, region := range []string{"ap", "us"} {
		if region == "us" && witness {
			in.GlobalTableWitnessUpdates = []types.GlobalTableWitnessGroupUpdate{{Create: &types.CreateGlobalTableWitnessGroupMemberAction{RegionName: &region}}}
		} else {
			in.ReplicaUpdates = append(in.ReplicaUpdates, types.ReplicationGroupUpdate{Create: &types.CreateReplicationGroupMemberAction{RegionName: &region}})
		}
	}
	_, err := w.client("eu").UpdateTable(w.t.Context(), in)
	must(w.t, err)
	w.await("the strong table", func() bool { t := w.record("eu"); return t.Strong != nil && t.Status == catalog.Active })
	time.Sleep(15 * time.Second) // for the peers to spread
	for i := range strongItems {
		must(w.t, w.put("eu", i))
	}
	time.Sleep(time.Second)
}

func (w *world) put(host string, key any) error {
	_, err := w.client(host).PutItem(w.t.Context(), &dynamodb.PutItemInput{
		TableName: aws.String(table), Item: map[string]types.AttributeValue{"pk": &types.AttributeValueMemberS{Value: fmt.Sprint(key)}},
	})
	return err
}

func (w *world) holds(host string, items int) {
	w.t.Helper()
	if held, err := sdk.Scan(w.t.Context(), w.client(host), table); err != nil || len(held) != items {
		w.t.Fatalf("node %s finds %d items, want %d: %v", host, len(held), items, err)
	}
}

// becomesRegional waits for the end of a recovery, and checks that every key range takes writes.
func (w *world) becomesRegional(host string, items int) {
	w.t.Helper()
	w.await("a regional table", func() bool { t := w.record(host); return t != nil && t.Strong == nil && t.Status == catalog.Active })
	w.holds(host, items)
	for i := range strongItems {
		must(w.t, w.put(host, i))
	}
}

// recoverStrong calls the route behind "recover --lost-regions eu,ap".
func (w *world) recoverStrong(host, what string) (*union.RecoveryReport, error) {
	req, err := http.NewRequest(http.MethodPost, "http://"+host+":3/recover/eu,ap/"+what, nil)
	must(w.t, err)
	req.Host = "localhost" // an operator on the node's machine
	reply, err := w.http.Do(req)
	must(w.t, err)
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	if must(w.t, err); reply.StatusCode != http.StatusOK {
		return nil, errors.New(string(body))
	}
	report := new(union.RecoveryReport)
	return report, json.Unmarshal(body, report)
}

func (w *world) recovers(host, what string) *union.RecoveryReport {
	w.t.Helper()
	report, err := w.recoverStrong(host, what)
	must(w.t, err)
	return report
}

func (w *world) refuses(host, reason string) {
	w.t.Helper()
	if _, err := w.recoverStrong(host, "confirm"); err == nil || !strings.Contains(err.Error(), reason) {
		w.t.Fatalf("recovery ends with %v, want %q", err, reason)
	}
}

// recoverRegion loses all other disks of us, and recovers the region from that of host.
func (w *world) recoverRegion(host string) (lost []string) {
	lost = slices.DeleteFunc(slices.Clone(w.us), func(other string) bool { return other == host })
	w.lose(lost...)
	w.stop(host)
	c := node.Config{Dir: filepath.Join(w.dir, host), Region: "us", Dial: w.net.Dialer(host), MemoryBudget: 32 << 20}
	_, err := node.Recover(w.t.Context(), c, func(r *node.Remains) error {
		stored, err := union.Inspect(c, r.Catalog)
		if len(stored) != 1 || stored[0].Err != nil || stored[0].Misplaced || len(stored[0].Tables) != 1 || stored[0].Tables[0].Name != table {
			w.t.Errorf("the disk's strong tables are reported as %+v", stored)
		}
		return err
	})
	must(w.t, err)
	w.start(host)
	return lost
}
