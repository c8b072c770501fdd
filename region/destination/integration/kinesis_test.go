package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	sdk "github.com/aws/aws-sdk-go-v2/service/kinesis"

	"github.com/roundtabledb/roundtable/cluster/catalog"
	"github.com/roundtabledb/roundtable/cluster/feed"
	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/destination/kinesis"
	"github.com/roundtabledb/roundtable/region/destination/kinesis/kinesistest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/region/service/status"
)

// kinesisRig writes numbered changes to a table, and compares them with a stream.
type kinesisRig struct {
	t       *testing.T
	d       *processtest.Deployment
	n       *processtest.Node
	service *kinesistest.Service
	stream  string
	// want has the changes of each key, as "INSERT >1", "MODIFY 1>2" and "REMOVE 2>".
	want    map[string][]string
	current map[string]string
	count   int
}

func runKinesis(t *testing.T, o processtest.Options, test func(*kinesisRig)) {
	service, configure := &kinesistest.Service{}, o.Configure
	o.Configure = func(c *process.Config) {
		if c.Destinations.Kinesis = (kinesis.Config{Client: service}); configure != nil {
			configure(c)
		}
	}
	processtest.Run(t, o, func(t *testing.T, d *processtest.Deployment) {
		r := &kinesisRig{t: t, d: d, n: d.At("eu"), service: service, want: map[string][]string{}, current: map[string]string{}}
		r.n.CreateTable(table)
		test(r)
	})
}

func (r *kinesisRig) arn() *string { return aws.String(kinesistest.ARNPrefix + r.stream) }

func (r *kinesisRig) requestEnable(c *dynamodb.Client) (any, error) {
	return c.EnableKinesisStreamingDestination(r.t.Context(), &dynamodb.EnableKinesisStreamingDestinationInput{TableName: aws.String(table), StreamArn: r.arn()})
}

func (r *kinesisRig) enable(stream string) {
	r.t.Helper()
	r.stream, r.want = stream, map[string][]string{}
	must.Get(r.requestEnable(r.n.Client))
	r.await(types.DestinationStatusActive)
}

func (r *kinesisRig) disable() (description string) {
	r.t.Helper()
	must.Get(r.n.Client.DisableKinesisStreamingDestination(r.t.Context(), &dynamodb.DisableKinesisStreamingDestinationInput{TableName: aws.String(table), StreamArn: r.arn()}))
	return r.await(types.DestinationStatusDisabled)
}

func (r *kinesisRig) destinations(n *processtest.Node) []types.KinesisDataStreamDestination {
	r.t.Helper()
	out, err := n.Client.DescribeKinesisStreamingDestination(r.t.Context(), &dynamodb.DescribeKinesisStreamingDestinationInput{TableName: aws.String(table)})
	must.Succeed(r.t, err)
	return out.KinesisDataStreamDestinations
}

func (r *kinesisRig) await(status types.DestinationStatus) (description string) {
	r.t.Helper()
	r.d.Await(r.stream+" to be "+string(status), func() bool {
		return slices.ContainsFunc(r.destinations(r.n), func(d types.KinesisDataStreamDestination) bool {
			description = aws.ToString(d.DestinationStatusDescription)
			return *d.StreamArn == *r.arn() && d.DestinationStatus == status
		})
	})
	return description
}

func (r *kinesisRig) expectChange(key, next string) {
	name := "MODIFY"
	if next == "" {
		name = "REMOVE"
	} else if r.current[key] == "" {
		name = "INSERT"
	}
	r.want[key], r.current[key] = append(r.want[key], name+" "+r.current[key]+">"+next), next
}

// write changes eight items twice. A repeated request changes nothing, and so makes no record.
func (r *kinesisRig) write() {
	for i := range 16 {
		r.count++
		key, value := fmt.Sprint("k", i%8), fmt.Sprint(r.count)
		r.d.Await("a write", func() bool {
			_, err := r.n.Client.PutItem(r.t.Context(), &dynamodb.PutItemInput{
				TableName: aws.String(table), Item: processtest.Item{"pk": processtest.S(key), "v": processtest.S(value)},
			})
			return err == nil
		})
		r.expectChange(key, value)
	}
}

func (r *kinesisRig) deleteAll() {
	for key := range r.current {
		must.Get(r.n.Client.DeleteItem(r.t.Context(), &dynamodb.DeleteItemInput{TableName: aws.String(table), Key: processtest.Item{"pk": processtest.S(key)}}))
		r.expectChange(key, "")
	}
}

// received is like want, without the records whose eventID came before.
func (r *kinesisRig) received() map[string][]string {
	got, seen := map[string][]string{}, map[string]bool{}
	for _, entry := range r.service.Records(r.stream) {
		var record struct {
			EventID, EventName string
			UserIdentity       *struct{ Type string }
			Dynamodb           struct{ Keys, OldImage, NewImage map[string]struct{ S string } }
		}
		must.Succeed(r.t, json.Unmarshal(entry.Data, &record))
		if record.UserIdentity != nil {
			record.EventName += " by " + record.UserIdentity.Type
		}
		if c := record.Dynamodb; !seen[record.EventID] {
			got[c.Keys["pk"].S] = append(got[c.Keys["pk"].S], record.EventName+" "+c.OldImage["v"].S+">"+c.NewImage["v"].S)
		}
		seen[record.EventID] = true
	}
	return got
}

func (r *kinesisRig) delivered() bool { return maps.EqualFunc(r.received(), r.want, slices.Equal) }

func (r *kinesisRig) awaitDelivery(when string) {
	r.t.Helper()
	done := false
	defer func() {
		if !done {
			r.t.Logf("got  %v\nwant %v", r.received(), r.want)
		}
	}()
	r.d.Await("delivery "+when, r.delivered)
	done = true
}

func (r *kinesisRig) expectDescription(part string) {
	r.t.Helper()
	if got := r.await(types.DestinationStatusActive); !strings.Contains(got, part) || part == "" && got != "" {
		r.t.Errorf("the description is %q, want %q", got, part)
	}
}

func (r *kinesisRig) consumer() string {
	d, _ := r.n.Record(table).LiveKinesis()
	return "kinesis/" + d.ID
}

func TestKinesisDeliveryAcrossOutageSplitAndNodeStop(t *testing.T) {
	runKinesis(t, processtest.Options{Regions: map[string]int{"eu": 3}}, func(r *kinesisRig) {
		r.write()
		r.enable("changes")
		r.service.SetFault(kinesistest.Throttling)
		r.write()
		r.awaitDelivery("to a throttled stream")

		r.service.SetFault(kinesistest.Hanging)
		r.write()
		r.n.Split(table)
		r.write()
		backup, err := r.n.Client.CreateBackup(r.t.Context(), &dynamodb.CreateBackupInput{TableName: aws.String(table), BackupName: aws.String("meanwhile")})
		must.Succeed(r.t, err)
		r.d.Await("a backup during the outage", func() bool {
			out, err := r.n.Client.DescribeBackup(r.t.Context(), &dynamodb.DescribeBackupInput{BackupArn: backup.BackupDetails.BackupArn})
			return err == nil && out.BackupDescription.BackupDetails.BackupStatus == types.BackupStatusAvailable
		})
		var victim string
		r.d.Await("a node to report lag", func() bool {
			for _, victim = range r.d.NodesOf("eu") {
				if r.d.At(victim).Kinesis().Lag() > time.Second {
					return true
				}
			}
			return false
		})
		r.n = r.d.At(slices.DeleteFunc(slices.Clone(r.d.NodesOf("eu")), func(name string) bool { return name == victim })[0])
		r.d.Stop(victim)
		r.write()
		r.service.SetFault(kinesistest.Healthy)
		r.awaitDelivery("after the outage")

		r.write()
		r.deleteAll()
		if description := r.disable(); description != "" || !r.delivered() {
			r.t.Errorf("disabled before the backlog was delivered: %q", description)
		}
		awaitNoConsumer(r.t, r.d, r.n)
	})
}

func TestGapsTTLAndTableDeletion(t *testing.T) {
	runKinesis(t, processtest.Options{Partitions: 1}, func(r *kinesisRig) {
		ctx, journal := r.t.Context(), r.n.Env().Feed
		r.enable("ttl")
		must.Get(r.n.Client.UpdateTimeToLive(ctx, &dynamodb.UpdateTimeToLiveInput{
			TableName: aws.String(table), TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: aws.String("at"), Enabled: aws.Bool(true)},
		}))
		r.n.Put(table, processtest.Item{"pk": processtest.S("oversized"), "v": processtest.S(strings.Repeat("\x01", 200_000))})
		r.n.Put(table, processtest.Item{"pk": processtest.S("brief"), "at": &types.AttributeValueMemberN{Value: fmt.Sprint(time.Now().Unix() + 1)}})
		r.want["brief"] = []string{"INSERT >", "REMOVE by Service >"}
		r.awaitDelivery("of an expired item")
		r.expectDescription("too large")
		r.service.SetFault(kinesistest.Hanging)
		r.write()
		if description := r.disable(); !strings.Contains(description, "disabled before") {
			r.t.Errorf("the description is %q", description)
		}

		r.service.SetFault(kinesistest.Healthy)
		r.enable("overflow")
		must.Succeed(r.t, journal.Remove(ctx, r.n.Record(table), r.consumer()))
		must.Get(journal.Register(ctx, r.n.Record(table), feed.Registration{Name: r.consumer(), OldImages: true, MaxBacklogBytes: 10_000}))
		r.n.Put(table, processtest.Item{"pk": processtest.S("lost"), "v": processtest.S(strings.Repeat("x", 20_000))})
		r.d.Await("the gap to be counted", func() bool { return r.n.Kinesis().Gaps() == 3 })
		r.expectDescription("backlog limit exceeded")
		r.write()
		r.awaitDelivery("after a gap")

		// A failed handover leaves the new partitions without the consumer.
		must.Succeed(r.t, journal.Remove(ctx, r.n.Record(table), r.consumer()))
		must.Succeed(r.t, r.n.Node().Catalog().Update(ctx, func(txn *catalog.Txn) error {
			t, _ := txn.Table(table)
			t.Kinesis = slices.Clone(t.Kinesis)
			d := &t.Kinesis[len(t.Kinesis)-1]
			d.Placement, d.Gap = "strong/earlier", catalog.KinesisGap{}
			txn.PutTable(t)
			return nil
		}))
		r.d.Await("the consumer to be registered again", func() bool {
			d, _ := r.n.Record(table).LiveKinesis()
			return d.Placement == "local" && strings.Contains(d.Gap.Reason, "moved to other partitions")
		})
		r.write()
		r.awaitDelivery("after a failed handover")

		r.service.SetFault(kinesistest.Hanging)
		r.write()
		must.Get(r.n.Client.DeleteTable(ctx, &dynamodb.DeleteTableInput{TableName: aws.String(table)}))
		r.d.Await("the table to be deleted", func() bool { return r.n.Record(table) == nil })
		time.Sleep(14 * time.Minute)
		if all := r.n.Kinesis().Deliveries(); len(all) != 1 || !all[0].Failing {
			r.t.Errorf("before it gives up, the deleted table has the deliveries %+v", all)
		}
		awaitNoConsumer(r.t, r.d, r.n)
		r.n.CreateTable(table)
		if all := r.destinations(r.n); len(all) != 0 {
			r.t.Errorf("the new table has %d destinations", len(all))
		}
		r.d.Await("the lag to be zero", func() bool { return r.n.Kinesis().Lag() == 0 })

		r.stream = "unreachable"
		must.Get(r.requestEnable(r.n.Client))
		r.await(types.DestinationStatusEnableFailed)
		for i := range 12 {
			r.stream = fmt.Sprint("no/stream/", i)
			must.Get(r.requestEnable(r.n.Client))
			r.await(types.DestinationStatusEnableFailed)
		}
		if all := r.destinations(r.n); len(all) != 10 {
			r.t.Errorf("%d destinations are listed", len(all))
		}
	})
}

func TestKinesisDeletedTableSendsItsBacklog(t *testing.T) {
	runKinesis(t, processtest.Options{}, func(r *kinesisRig) {
		r.enable("changes")
		r.service.SetFault(kinesistest.Hanging)
		r.write()
		must.Get(r.n.Client.DeleteTable(r.t.Context(), &dynamodb.DeleteTableInput{TableName: aws.String(table)}))
		r.d.Await("the table to be deleted", func() bool { return r.n.Record(table) == nil })
		r.service.SetFault(kinesistest.Healthy)
		r.awaitDelivery("after the deletion")
		r.d.Await("the partitions to be released", func() bool { return len(r.n.Node().Catalog().State().Past) == 0 })
	})
}

func TestDisablingWaitsWhileTheBacklogShrinks(t *testing.T) {
	configure := func(c *process.Config) {
		c.Destinations.Kinesis.Client = distant{c.Destinations.Kinesis.Client.(*kinesistest.Service), 10 * time.Second}
	}
	runKinesis(t, processtest.Options{Partitions: 1, Configure: configure}, func(r *kinesisRig) {
		r.enable("changes")
		const items = 10
		for i := range items {
			r.n.Put(table, processtest.Item{"pk": processtest.S(fmt.Sprint(i)), "v": processtest.S(strings.Repeat("x", 380_000))})
		}
		began := time.Now()
		if description := r.disable(); description != "" || len(r.received()) != items || time.Since(began) < 40*time.Second {
			r.t.Errorf("after %v, %d items have arrived, and the description is %q", time.Since(began), len(r.received()), description)
		}
	})
}

func TestKinesisConversionToAndFromStrong(t *testing.T) {
	for name, fault := range map[string]kinesistest.Fault{"healthy": kinesistest.Healthy, "hanging": kinesistest.Hanging} {
		t.Run(name, func(t *testing.T) {
			runKinesis(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1, "ap": 1}, Partitions: 1}, func(r *kinesisRig) {
				r.enable("changes")
				// convert calls held if Kinesis hangs, and finish once it works again.
				convert := func(held, finish func()) {
					r.service.SetFault(fault)
					r.write()
					r.deleteAll()
					if fault == kinesistest.Hanging {
						held()
						r.service.SetFault(kinesistest.Healthy)
						r.awaitDelivery("of the backlog")
					}
					finish()
					r.write()
					r.awaitDelivery("after a conversion")
					r.d.Await("the new partitions to be confirmed", func() bool { return r.n.Record(table).Kinesis[0].NextPlacement == "" })
					r.expectDescription("")
				}
				convert(func() {
					_, err := r.n.Client.UpdateTable(r.t.Context(), &dynamodb.UpdateTableInput{
						TableName: aws.String(table), MultiRegionConsistency: types.MultiRegionConsistencyStrong, ReplicaUpdates: []types.ReplicationGroupUpdate{
							{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("us")}},
							{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String("ap")}},
						}})
					if err == nil || !strings.Contains(err.Error(), "let the Kinesis destination catch up") {
						r.t.Fatalf("a conversion with a backlog returned %v", err)
					}
				}, func() { r.n.MakeStrong(table, "us", "ap") })

				eu := r.n
				r.n = r.d.At("us")
				if all := r.destinations(r.n); len(all) != 0 {
					r.t.Errorf("another replica has %d destinations", len(all))
				}
				r.write()
				r.awaitDelivery("of another region's writes")
				r.n = eu

				deleteReplicas := sync.OnceFunc(func() {
					must.Get(r.n.Client.UpdateTable(r.t.Context(), &dynamodb.UpdateTableInput{TableName: aws.String(table), ReplicaUpdates: []types.ReplicationGroupUpdate{
						{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("us")}},
						{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("ap")}},
					}}))
				})
				convert(func() {
					deleteReplicas()
					r.d.Await("the move to wait", func() bool {
						m := r.n.Record(table).Moving()
						return m != nil && strings.Contains(m.Stalled, "disable it")
					})
				}, func() {
					deleteReplicas()
					r.d.Await("the table to be regional", func() bool { return r.n.Record(table).Strong == nil })
				})
			})
		})
	}
}

func TestKinesisDestinationOfOneReplica(t *testing.T) {
	runKinesis(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}, Partitions: 1}, func(r *kinesisRig) {
		r.enable("changes")
		r.n.AddReplicas(table, "us")
		us := r.d.At("us")
		us.Put(table, processtest.Item{"pk": processtest.S("remote"), "v": processtest.S("1")})
		r.expectChange("remote", "1")
		r.write()
		r.awaitDelivery("of both regions' writes")
		if all := r.destinations(us); len(all) != 0 {
			t.Errorf("the other replica has %d destinations", len(all))
		}
	})
}

// distant is a Kinesis service with a delay.
type distant struct {
	*kinesistest.Service
	delay time.Duration
}

func (d distant) PutRecords(ctx context.Context, in *sdk.PutRecordsInput, _ ...func(*sdk.Options)) (*sdk.PutRecordsOutput, error) {
	time.Sleep(d.delay)
	return d.Service.PutRecords(ctx, in)
}

func TestUnorderedDeliveryOfAHotItem(t *testing.T) {
	const changes = 250
	unordered := false
	configure := func(c *process.Config) {
		k := &c.Destinations.Kinesis
		k.Client, k.Unordered = distant{k.Client.(*kinesistest.Service), 50 * time.Millisecond}, unordered
	}
	runKinesis(t, processtest.Options{Partitions: 1, Durable: true, Configure: configure}, func(r *kinesisRig) {
		// The time is virtual.
		deliver := func() time.Duration {
			for i := range changes {
				r.n.Put(table, processtest.Item{"pk": processtest.S("hot"), "v": processtest.S(fmt.Sprintf("%4000d", i))})
			}
			written := time.Now()
			for len(r.service.Records(r.stream)) < changes && time.Since(written) < time.Minute {
				time.Sleep(10 * time.Millisecond)
			}
			return time.Since(written)
		}
		r.enable("ordered")
		unordered = true
		r.d.Stop(r.n.Name)
		r.d.Start(r.n.Name)
		if took := deliver(); took < 10*time.Second {
			r.t.Errorf("an existing destination took %v, so it no longer waits for each change", took)
		}
		r.disable()
		r.enable("unordered")
		time.Sleep(2 * time.Second) // the node finds the consumer
		if took := deliver(); took > time.Second {
			r.t.Errorf("%d changes took %v", changes, took)
		}
	})
}

func TestWhoMayEnableKinesis(t *testing.T) {
	const (
		enable = `{"Effect": "Allow", "Action": "dynamodb:EnableKinesisStreamingDestination", "Resource": "*"}`
		scan   = `{"Effect": "Allow", "Action": "dynamodb:Scan", "Resource": "*"}`
		send   = `{"Effect": "Allow", "Action": ["kinesis:PutRecords", "kinesis:DescribeStream"], "Resource": "arn:aws:kinesis:*:*:stream/team-*"},
			{"Effect": "Allow", "Action": "kinesis:ListStreams", "Resource": "*"}`
		ownItems = `{"Effect": "Allow", "Action": "dynamodb:Scan", "Resource": "*", "Condition": {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": ["a"]}}}`
		someData = `{"Effect": "Allow", "Action": "dynamodb:Scan", "Resource": "*", "Condition": {"ForAllValues:StringEquals": {"dynamodb:Attributes": ["pk"]}}}`
	)
	var users []string
	for name, statements := range map[string][]string{
		"key": {`{"Effect": "Allow", "Action": "*", "Resource": "*"}`}, "owner": {enable, scan, send}, "no-kinesis": {enable, scan},
		"no-read": {enable, send}, "own-items": {enable, send, ownItems}, "some-data": {enable, send, someData},
		"denied": {enable, scan, send, `{"Effect": "Deny", "Action": "dynamodb:GetItem", "Resource": "*"}`},
	} {
		users = append(users, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`,
			name, strings.Join(statements, ",")))
	}
	credentials := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(credentials, []byte(`{"Users": {`+strings.Join(users, ",")+`}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	// Only one of the nodes has Kinesis, whichever leads the catalog.
	configure := func(c *process.Config) {
		c.Credentials, c.Destinations.Kinesis.Streams = credentials, []string{"team-a*", "other"}
		if c.Node.ID != "eu-2" {
			c.Destinations.Kinesis = kinesis.Config{}
		}
	}
	runKinesis(t, processtest.Options{Regions: map[string]int{"eu": 3}, Configure: configure}, func(r *kinesisRig) {
		for _, c := range [][4]string{
			{"eu-1", "key", "team-a", "without --kinesis-endpoint"},
			{"eu-2", "key", "team-b", "--kinesis-streams"},
			{"eu-2", "owner", "other", "perform: kinesis:PutRecords"},
			{"eu-2", "no-kinesis", "team-a", "perform: kinesis:PutRecords"},
			{"eu-2", "no-read", "team-a", "perform: dynamodb:Scan"},
			{"eu-2", "own-items", "team-a", "perform: dynamodb:Scan"},
			{"eu-2", "some-data", "team-a", "perform: dynamodb:Scan"},
			{"eu-2", "denied", "team-a", "perform: dynamodb:GetItem"},
		} {
			r.stream = c[2]
			if _, err := r.requestEnable(r.d.At(c[0]).ClientAs(c[1], "secret")); err == nil || !strings.Contains(err.Error(), c[3]) {
				r.t.Errorf("%v: %v", c, err)
			}
		}
		if all := r.destinations(r.n); len(all) != 0 {
			r.t.Fatalf("refused requests left %d destinations", len(all))
		}
		must.Get(r.requestEnable(r.d.At("eu-2").ClientAs("owner", "secret")))
		r.await(types.DestinationStatusActive)
	})
}

func TestStatusShowsAFailingDestination(t *testing.T) {
	runKinesis(t, processtest.Options{Regions: map[string]int{"eu": 3}}, func(r *kinesisRig) {
		r.enable("changes")
		r.service.SetFault(kinesistest.Hanging)
		r.write()
		time.Sleep(3 * time.Minute)
		for _, name := range r.d.NodesOf("eu") {
			if all := r.d.At(name).Status(r.t.Context()).Destinations; len(all) != 1 || !all[0].Failing || all[0].Lag < 2*time.Minute {
				r.t.Errorf("%s reports %+v", name, all)
			}
		}
		r.service.SetFault(kinesistest.Healthy)
		healthy := []status.Destination{{Kind: "kinesis", Name: "changes", Table: table}}
		r.d.Await("the recovery", func() bool { return slices.Equal(r.n.Status(r.t.Context()).Destinations, healthy) })
		r.disable()
		r.d.Await("the end of the destination", func() bool { return len(r.n.Status(r.t.Context()).Destinations) == 0 })
	})
}

// stuck answers no PutRecords for the streams whose names start with "stuck".
type stuck struct{ *kinesistest.Service }

func (s stuck) PutRecords(ctx context.Context, in *sdk.PutRecordsInput, _ ...func(*sdk.Options)) (*sdk.PutRecordsOutput, error) {
	if strings.HasPrefix(*in.StreamName, "stuck") {
		<-ctx.Done()
	}
	return s.Service.PutRecords(ctx, in)
}

func TestKinesisLagIncludesTheWaitForMemory(t *testing.T) {
	configure := func(c *process.Config) {
		c.Destinations.Kinesis.Client = stuck{c.Destinations.Kinesis.Client.(*kinesistest.Service)}
	}
	runKinesis(t, processtest.Options{Partitions: 1, Configure: configure}, func(r *kinesisRig) {
		// The batches of these tables exceed the node's memory for them.
		var others []string
		for i := range 24 {
			name := fmt.Sprint("stuck", i)
			others = append(others, name)
			r.n.CreateTable(name)
			must.Get(r.n.Client.EnableKinesisStreamingDestination(r.t.Context(), &dynamodb.EnableKinesisStreamingDestinationInput{
				TableName: &name, StreamArn: aws.String(kinesistest.ARNPrefix + name),
			}))
		}
		r.enable("changes")
		time.Sleep(10 * time.Second)
		for _, name := range others {
			r.n.Put(name, processtest.Item{"pk": processtest.S("k"), "v": processtest.S(strings.Repeat("x", 400_000))})
		}
		time.Sleep(time.Second)
		r.write()
		time.Sleep(5 * time.Second)
		if len(r.received()) > 0 {
			r.t.Fatal("the changes did not wait")
		}
		for _, d := range r.n.Status(r.t.Context()).Destinations {
			if d.Lag < 4*time.Second {
				r.t.Errorf("the status is %+v", d)
			}
		}

		// These sinks end while they wait or send.
		for _, name := range others {
			must.Get(r.n.Client.DisableKinesisStreamingDestination(r.t.Context(), &dynamodb.DisableKinesisStreamingDestinationInput{
				TableName: &name, StreamArn: aws.String(kinesistest.ARNPrefix + name),
			}))
		}
		r.awaitDelivery("once there is memory")
		r.d.Await("the lag to be zero", func() bool { return r.n.Kinesis().Lag() == 0 })
	})
}

func TestKinesisEndedSinkReportsNoFailure(t *testing.T) {
	runKinesis(t, processtest.Options{Partitions: 1}, func(r *kinesisRig) {
		r.enable("changes")
		r.service.SetFault(kinesistest.Hanging)
		r.write()
		time.Sleep(3 * time.Minute)
		// This ends the sink, as the loss of leadership does.
		must.Succeed(r.t, r.n.Env().Feed.Remove(r.t.Context(), r.n.Record(table), r.consumer()))
		time.Sleep(12 * time.Second)
		if d := r.n.Status(r.t.Context()).Destinations[0]; d.Failing || d.Lag > 0 {
			r.t.Errorf("the status is %+v", d)
		}
	})
}
