package released

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/roundtabledb/roundtable/cmd/tools/chaos/traffic/sdk"
	"github.com/roundtabledb/roundtable/cmd/tools/local"
	"github.com/roundtabledb/roundtable/e2e/harness"
	"github.com/roundtabledb/roundtable/e2e/must"
)

// installedContents is what 33768b70-deployment holds. testdata/README.md describes the fields.
type installedContents struct {
	Items               map[string][]map[string]any
	Leases, Undelivered []map[string]any
	Answers             []recordedCall
	Commands            [][2]json.RawMessage
	IAM                 recordedIdentities
	Session             recordedKey `json:"test_session"`
	Access              [][5]json.RawMessage
	Transfers, Canceled []json.RawMessage
	Streams             map[string]struct {
		ARN     string
		Records []any
	}
	Shape struct {
		Partitions  map[string]int
		Partitioned []string
	}
	Backup  recordedBackup
	Earlier struct {
		Time  string
		Items []map[string]any
	}
	Archived struct {
		IAM   recordedIdentities
		Items map[string][]map[string]any
	}
	Made int64
}

// installed is the deployment of that archive, with its own users, keys and mTLS.
type installed struct {
	*local.Deployment
	want   installedContents
	t      *testing.T
	ctx    context.Context
	notify function
	// ahead is how far the nodes' clocks are ahead, and signatures with them.
	ahead time.Duration
}

var adminKey = []string{"RTTESTONLYADMIN00000", "testtesttesttesttesttesttesttesttesttest"}

// replacedSettings are the lines of node.yaml with addresses, which flags replace, and those for HTTPS.
var replacedSettings = regexp.MustCompile(`(?m)^(\w+-(listen|advertise)|seeds|remotes| +\S+|function|kafka-cluster|api-tls-\w+|ops-tls):.*\n`)

// loadInstalled prepares the nodes of the archive, or the first of each region with an empty disk.
func loadInstalled(t *testing.T, empty bool) *installed {
	d := &installed{t: t, ctx: deadline(t)}
	dir := load(t, "33768b70-deployment", &d.want)
	w := &d.want
	must.Succeed(t, compare("the sizes of the record", []int{4, 8, 17, 16, 2, 17, 10, 18, 8, 2, 3, 31},
		[]int{len(w.Items), len(w.Leases), len(w.Undelivered), len(w.Answers), len(w.Commands), len(w.IAM.Answers), len(w.IAM.Keys),
			len(w.Access), len(w.Transfers), len(w.Canceled), len(w.Streams), len(w.Backup.Items)}))
	server := httptest.NewServer(&d.notify)
	t.Cleanup(server.Close)
	o := local.Options{
		Regions: 2, NodesIn: map[string]int{"eu-west-1": 1}, FaultInjection: true, Credentials: filepath.Join(dir, "nodes/us-east-1/a/credentials"),
		Args: []string{"--function", "notify=" + server.URL, "--kafka-cluster", "events=kafka://" + harness.ClaimPorts(t).Address(t)},
	}
	if empty {
		o.Regions, o.Nodes = 1, 1
	} else {
		o.Dir = func(region, node string) string { return filepath.Join(dir, "nodes", region, node, "data") }
	}
	d.Deployment = harness.New(t, o)
	for _, r := range d.Regions {
		r.AccessKey, r.SecretKey = adminKey[0], adminKey[1]
		c := harness.Certify(t, dir, r.Name, 365*24*time.Hour)
		for _, n := range r.Nodes {
			config := filepath.Join(dir, "nodes", r.Name, n.ID, "node.yaml")
			text := replacedSettings.ReplaceAllString(string(must.Get(os.ReadFile(config))), "")
			must.Succeed(t, os.WriteFile(config, []byte(strings.ReplaceAll(text, "@DIR@", dir)), 0o600))
			n.Args = append(slices.DeleteFunc(n.Args, func(arg string) bool { return arg == "--insecure-peers" }),
				"--config", config, "--tls-ca", c.CA, "--tls-cert", c.Certificate, "--tls-key", c.Key)
		}
	}
	return d
}

// startAt starts all nodes with their clocks at a time.
func (d *installed) startAt(now time.Time) {
	d.ahead = time.Until(now)
	for _, n := range d.Nodes() {
		must.Succeed(d.t, n.Try(d.ahead, 0))
	}
	must.Succeed(d.t, local.Restart(d.ctx, d.Nodes()...))
}

// command runs the binary under test as the administrator until it succeeds, and returns its output.
func (d *installed) command(n *local.Node, args ...string) (out []byte) {
	d.t.Helper()
	eventually(d.ctx, d.t, fmt.Sprint(args), func() (err error) {
		cmd := exec.CommandContext(d.ctx, os.Getenv("ROUNDTABLE_BINARY"), append(args, "--endpoint", "http://"+n.Operations)...)
		cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID="+adminKey[0], "AWS_SECRET_ACCESS_KEY="+adminKey[1], "AWS_SESSION_TOKEN=")
		var problem strings.Builder
		cmd.Stderr = &problem
		if out, err = cmd.Output(); err != nil {
			return fmt.Errorf("%w: %s%s", err, out, &problem)
		}
		return nil
	})
	return out
}

func (d *installed) awaitItems(r *local.Region, tables map[string][]map[string]any) {
	d.t.Helper()
	for table, list := range tables {
		eventually(d.ctx, d.t, "the items of "+table+" in "+r.Name, func() error {
			got, err := d.caller(r.Nodes[0], adminKey).scan(table)
			if err != nil {
				return err
			}
			return compare(table, itemsOf(list), got)
		})
	}
}

// awaitIdentities waits until a node has the recorded users, roles and policies, and accepts exactly the valid keys.
func (d *installed) awaitIdentities(n *local.Node, want recordedIdentities) {
	d.t.Helper()
	for _, call := range want.Answers {
		eventually(d.ctx, d.t, "the identities at "+n.Name(), func() error {
			return d.caller(n, adminKey).check(recordedCall{json.RawMessage(`"iam"`), call[0], call[1], call[2]})
		})
	}
	for name, key := range want.Keys {
		eventually(d.ctx, d.t, "the key "+name+" at "+n.Name(), func() error { return d.caller(n, key.Key).checkIdentity(key.ARN) })
	}
}

// awaitAccess waits until a node allows and denies the recorded requests.
func (d *installed) awaitAccess(n *local.Node) {
	d.t.Helper()
	for _, request := range d.want.Access {
		eventually(d.ctx, d.t, fmt.Sprintf("the outcome of %s at %s", request, n.Name()), func() (err error) {
			key := d.want.IAM.Keys[text(request[0])].Key
			if text(request[0]) == "role" {
				if key, err = d.caller(n, d.want.IAM.Keys["reader"].Key).assume(d.want.IAM.Role); err != nil {
					return err
				}
			}
			_, err = d.caller(n, key).call(text(request[1]), text(request[2]), request[3])
			if want := text(request[4]); (err == nil) != (want == "ok") || err != nil && !strings.Contains(err.Error(), want) {
				return fmt.Errorf("got %v", err)
			}
			return nil
		})
	}
}

// A deployment from `roundtable init` that was killed opens with its items, identities, settings and backlogs.
func TestInstalledDeploymentOpens(t *testing.T) {
	t.Parallel()
	d := loadInstalled(t, false)
	want, us := &d.want, d.Regions[0]
	first := us.Nodes[0]

	// Tokens, stream records and the session expire.
	d.startAt(time.Unix(want.Made+5, 0))
	admin := d.caller(first, adminKey)
	d.awaitItems(us, want.Items)
	for _, transfer := range want.Transfers {
		eventually(d.ctx, t, "the retry of a transfer", func() error { return admin.transact(transfer) })
	}
	for _, canceled := range want.Canceled {
		eventually(d.ctx, t, "the retry of a canceled transfer", func() error {
			if err := admin.transact(canceled); !strings.Contains(fmt.Sprint(err), "ConditionalCheckFailed") {
				return fmt.Errorf("got %v", err)
			}
			return nil
		})
	}
	d.awaitItems(us, map[string][]map[string]any{"ledger": want.Items["ledger"]})
	eventually(d.ctx, t, "the session", func() error { return d.caller(first, want.Session.Key).checkIdentity(want.Session.ARN) })
	for table, stream := range want.Streams {
		eventually(d.ctx, t, "the stream of "+table, func() error { return admin.checkStream(stream.ARN, stream.Records) })
	}
	eventually(d.ctx, t, "the trigger's backlog", func() error { return d.notify.received(want.Undelivered...) })
	for _, n := range us.Nodes {
		d.awaitAccess(n)
	}

	must.Succeed(t, local.Kill(d.Nodes()...))
	d.startAt(time.Now())
	d.awaitSettings()
	for _, r := range d.Regions {
		d.awaitIdentities(r.Nodes[len(r.Nodes)-1], want.IAM)
	}
	restore(d.ctx, t, sdk.Client(us), want.Backup.ARN, "restored")
	awaitTable(d.ctx, t, sdk.Client(us), "restored", want.Backup.Items, nil)
	d.command(first, "replication", "resume", "leases", "eu-west-1")
	for _, r := range d.Regions {
		d.awaitItems(r, map[string][]map[string]any{"leases": want.Leases})
	}
	for table := range want.Items {
		writeTo(d.ctx, t, d.Regions[:1], table)
	}
	d.command(first, "verify")
}

// awaitSettings checks the descriptions, partitions and indexes in the first region.
func (d *installed) awaitSettings() {
	t, r := d.t, d.Regions[0]
	backup := must.Get(json.Marshal([]any{"dynamodb", "describe_backup", map[string]string{"BackupArn": d.want.Backup.ARN}, d.want.Backup.Description}))
	var describeBackup recordedCall
	must.Succeed(t, json.Unmarshal(backup, &describeBackup))
	for _, call := range append(d.want.Answers, describeBackup) {
		eventually(d.ctx, t, "the answer to "+text(call[1]), func() error { return d.caller(r.Nodes[0], adminKey).check(call) })
	}
	for _, command := range d.want.Commands {
		var args []string
		must.Succeed(t, json.Unmarshal(command[0], &args))
		must.Succeed(t, checkFields(command[1], json.RawMessage(d.command(r.Nodes[0], append(args, "--json")...))))
	}
	for table, partitions := range d.want.Shape.Partitions {
		var got struct{ Partitions []any }
		must.Succeed(t, json.Unmarshal(d.command(r.Nodes[0], "table", "partitions", table, "--json"), &got))
		must.Succeed(t, compare("the partitions of "+table, partitions, len(got.Partitions)))
		byGroup := index{IndexName: "byGroup", KeySchema: [2]struct{ AttributeName string }{{"g"}, {"rank"}}}
		byGroup.Projection.ProjectionType = "ALL"
		eventually(d.ctx, t, "the index of "+table, func() error {
			return checkIndexes(d.ctx, sdk.Client(r), table, itemsOf(d.want.Items[table]), []index{byGroup})
		})
	}
	var status []struct {
		PartitionedIndexes []struct{ Table, Index string }
	}
	must.Succeed(t, json.Unmarshal(d.command(r.Nodes[0], "status", "--json"), &status))
	var partitioned []string
	for _, x := range status[0].PartitionedIndexes {
		partitioned = append(partitioned, x.Table+"/"+x.Index)
	}
	must.Succeed(t, compare("the partitioned indexes", d.want.Shape.Partitioned, partitioned))
}

// An empty node restores the tables and identities from that deployment's object store, and a time within a merged segment.
func TestInstalledStoreRestores(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"latest", "earlier"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := loadInstalled(t, true)
			d.startAt(time.Now())
			r, args := d.Regions[0], []string{"backup", "restore", "--source-region", "us-east-1"}
			if name == "earlier" {
				d.command(r.Nodes[0], append(args, "--table", "orders", "--time", d.want.Earlier.Time)...)
				d.awaitItems(r, map[string][]map[string]any{"orders": d.want.Earlier.Items})
				return
			}
			d.command(r.Nodes[0], args...)
			d.awaitItems(r, d.want.Archived.Items)
			d.awaitIdentities(r.Nodes[0], d.want.Archived.IAM)
		})
	}
}

func TestDevDirectoryOpens(t *testing.T) {
	t.Parallel()
	var want struct {
		Account string
		Answers []recordedCall
		Items   []map[string]any
		Backup  recordedBackup
	}
	dir, port := load(t, "33768b70-dev", &want), fmt.Sprint(harness.ClaimPorts(t).Next(t))
	must.Succeed(t, compare("the sizes of the record", []int{4, 26, 31}, []int{len(want.Answers), len(want.Items), len(want.Backup.Items)}))
	harness.Run(t, "dev", "dev", "--port", port, "--data", filepath.Join(dir, "dev"), "--account-id", want.Account)
	ctx, n := deadline(t), &local.Node{Region: "us-east-1", API: "127.0.0.1:" + port}
	for _, call := range want.Answers {
		eventually(ctx, t, "the answer to "+text(call[1]), func() error { return caller{ctx: ctx, node: n, key: adminKey}.check(call) })
	}
	client := sdk.NodeClient(n)
	awaitTable(ctx, t, client, "orders", want.Items, nil)
	restore(ctx, t, client, want.Backup.ARN, "restored")
	awaitTable(ctx, t, client, "restored", want.Backup.Items, nil)
}
