package roundtabletest_test

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"runtime/pprof"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/aws/aws-sdk-go-v2/service/dynamodbstreams"
	streamtypes "github.com/aws/aws-sdk-go-v2/service/dynamodbstreams/types"

	"github.com/roundtabledb/roundtable/cmd/roundtabletest"
	"github.com/roundtabledb/roundtable/e2e/must"
)

const us, eu, ap = "us-east-1", "eu-west-1", "ap-south-1"

var table = aws.String("orders")

func key(id string) map[string]types.AttributeValue {
	return map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: id}}
}

func put(t *testing.T, c *dynamodb.Client, id string, n int64) {
	t.Helper()
	item := key(id)
	item["n"] = &types.AttributeValueMemberN{Value: strconv.FormatInt(n, 10)}
	if _, err := c.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: table, Item: item}); err != nil {
		t.Fatal(err)
	}
}

// expect checks the number in an item. "" means that there is no item.
func expect(t *testing.T, c *dynamodb.Client, id, want string) {
	t.Helper()
	out, err := c.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: table, Key: key(id)})
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	if n, ok := out.Item["n"].(*types.AttributeValueMemberN); ok {
		got = n.Value
	}
	if got != want {
		t.Errorf("item %s in %s is %q, want %q", id, c.Options().Region, got, want)
	}
}

func TestCutHoldsWritesBackUntilHealed(t *testing.T) {
	t.Parallel()
	rt := roundtabletest.Start(t, us, eu, ap)
	rt.CreateGlobalTable(*table, "id")
	rt.Cut(ap)
	put(t, rt.Client(us), "both", 1)
	rt.AdvanceTime(time.Second)
	put(t, rt.Client(ap), "both", 2)
	put(t, rt.Client(eu), "one", 3)

	err := rt.TryConverge(200 * time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "table orders, from ap-south-1 to us-east-1: the link is cut") {
		t.Errorf("convergence across a cut: %v", err)
	}
	expect(t, rt.Client(us), "both", "1")
	expect(t, rt.Client(ap), "one", "")

	rt.Heal(ap)
	rt.Converge()
	for _, region := range rt.Regions() {
		expect(t, rt.Client(region), "both", "2")
		expect(t, rt.Client(region), "one", "3")
	}
}

func TestDelay(t *testing.T) {
	t.Parallel()
	const delay = 200 * time.Millisecond
	rt := roundtabletest.Start(t, us, eu)
	rt.CreateGlobalTable(*table, "id")
	rt.Delay(delay)
	begin := time.Now()
	put(t, rt.Client(eu), "a", 1)
	rt.Converge()
	if took := time.Since(begin); took < 2*delay {
		t.Errorf("the write and its acknowledgement took only %v", took)
	}
	expect(t, rt.Client(us), "a", "1")
}

func createTable(t *testing.T, c *dynamodb.Client) *types.TableDescription {
	return must.Get(c.CreateTable(t.Context(), &dynamodb.CreateTableInput{
		TableName: table, BillingMode: types.BillingModePayPerRequest,
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("id"), KeyType: types.KeyTypeHash}},
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("id"), AttributeType: types.ScalarAttributeTypeS}},
		StreamSpecification:  &types.StreamSpecification{StreamEnabled: aws.Bool(true), StreamViewType: types.StreamViewTypeNewAndOldImages},
	})).TableDescription
}

func enableTTL(t *testing.T, c *dynamodb.Client) {
	must.Get(c.UpdateTimeToLive(t.Context(), &dynamodb.UpdateTimeToLiveInput{
		TableName: table, TimeToLiveSpecification: &types.TimeToLiveSpecification{AttributeName: aws.String("n"), Enabled: aws.Bool(true)},
	}))
}

func TestAdvanceTime(t *testing.T) {
	t.Parallel()
	rt := roundtabletest.Start(t, us, eu)
	stream := createTable(t, rt.Client(us)).LatestStreamArn
	rt.Replicate(*table)
	enableTTL(t, rt.Client(us))
	hour, year := rt.Now().Add(time.Hour).Unix(), rt.Now().AddDate(1, 0, 0).Unix()
	put(t, rt.Client(us), "hour", hour)
	put(t, rt.Client(eu), "year", year)
	rt.Converge()

	rt.Cut(us, eu) // each region expires its own copy
	rt.AdvanceTime(25 * time.Hour)
	for _, region := range rt.Regions() {
		expect(t, rt.Client(region), "hour", "")
		expect(t, rt.Client(region), "year", strconv.FormatInt(year, 10))
	}

	streams := dynamodbstreams.NewFromConfig(rt.Config(us))
	shards := must.Get(streams.DescribeStream(t.Context(), &dynamodbstreams.DescribeStreamInput{StreamArn: stream})).StreamDescription.Shards
	iterator := must.Get(streams.GetShardIterator(t.Context(), &dynamodbstreams.GetShardIteratorInput{
		StreamArn: stream, ShardId: shards[0].ShardId, ShardIteratorType: streamtypes.ShardIteratorTypeTrimHorizon,
	})).ShardIterator
	records := must.Get(streams.GetRecords(t.Context(), &dynamodbstreams.GetRecordsInput{ShardIterator: iterator})).Records
	if len(records) != 1 || records[0].EventName != streamtypes.OperationTypeRemove {
		t.Fatalf("the stream should hold only the deletion, and has %d records", len(records))
	}
	if at := *records[0].Dynamodb.ApproximateCreationDateTime; time.Until(at) < 24*time.Hour {
		t.Errorf("the deletion is dated %v", at)
	}

	rt.Heal()
	rt.AdvanceTime(3 * 365 * 24 * time.Hour)
	put(t, rt.Client(eu), "later", 0)
	rt.Converge()
	expect(t, rt.Client(us), "year", "")
	expect(t, rt.Client(us), "later", "0")
}

func makeStrong(t *testing.T, c *dynamodb.Client) {
	must.Get(c.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName: table, MultiRegionConsistency: types.MultiRegionConsistencyStrong,
		ReplicaUpdates: []types.ReplicationGroupUpdate{
			{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String(eu)}},
			{Create: &types.CreateReplicationGroupMemberAction{RegionName: aws.String(ap)}},
		},
	}))
}

func TestStrongTable(t *testing.T) {
	t.Parallel()
	rt := roundtabletest.Start(t, us, eu, ap)
	createTable(t, rt.Client(us))
	makeStrong(t, rt.Client(us))
	rt.Converge()
	rt.AdvanceTime(25 * time.Hour)
	put(t, rt.Client(eu), "a", 1)
	rt.Converge()
	for _, region := range rt.Regions() {
		expect(t, rt.Client(region), "a", "1")
	}
}

func TestAdvanceTimeOnStrongTable(t *testing.T) {
	t.Parallel()
	rt := roundtabletest.Start(t, us, eu, ap)
	must.Get(rt.Client(us).TagResource(t.Context(), &dynamodb.TagResourceInput{
		ResourceArn: createTable(t, rt.Client(us)).TableArn,
		Tags:        []types.Tag{{Key: aws.String("roundtable:strong-extensions"), Value: aws.String("enabled")}},
	}))
	makeStrong(t, rt.Client(us))
	rt.Converge()
	enableTTL(t, rt.Client(us))
	year := rt.Now().AddDate(1, 0, 0).Unix()
	put(t, rt.Client(eu), "hour", rt.Now().Add(time.Hour).Unix())
	put(t, rt.Client(eu), "year", year)
	rt.AdvanceTime(25 * time.Hour)
	for _, region := range rt.Regions() {
		expect(t, rt.Client(region), "hour", "")
		expect(t, rt.Client(region), "year", strconv.FormatInt(year, 10))
	}

	rt.Cut(eu)
	rt.AdvanceTime(2 * 365 * 24 * time.Hour)
	expect(t, rt.Client(us), "year", "")
	expect(t, rt.Client(ap), "year", "")
}

func TestReset(t *testing.T) {
	t.Parallel()
	rt := roundtabletest.Start(t, us, eu)
	client := rt.Client(eu)
	rt.CreateGlobalTable(*table, "id")
	put(t, client, "old", 1)
	must.Get(client.CreateBackup(t.Context(), &dynamodb.CreateBackupInput{TableName: table, BackupName: aws.String("backup")}))
	rt.Cut(us)
	rt.AdvanceTime(48 * time.Hour)

	rt.Reset()
	if tables := must.Get(client.ListTables(t.Context(), nil)).TableNames; len(tables) > 0 {
		t.Errorf("tables are left: %v", tables)
	}
	if backups := must.Get(client.ListBackups(t.Context(), nil)).BackupSummaries; len(backups) > 0 {
		t.Errorf("%d backups are left", len(backups))
	}
	if ahead := time.Until(rt.Now()); ahead > time.Hour {
		t.Errorf("the time is still %v ahead", ahead)
	}
	rt.CreateGlobalTable(*table, "id")
	put(t, client, "new", 2)
	rt.Converge()
	expect(t, rt.Client(us), "old", "")
	expect(t, rt.Client(us), "new", "2")
}

// recorder is a test that records its failure.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestMisuseFailsTheTest(t *testing.T) {
	t.Parallel()
	rt := roundtabletest.Start(t, us, eu)
	for want, misuse := range map[string]func(testing.TB){
		"Start: region a is listed twice":   func(t testing.TB) { roundtabletest.Start(t, "a", "a") },
		`Start: invalid region "a/b"`:       func(t testing.TB) { roundtabletest.Start(t, "a/b") },
		`unknown region "mars"`:             func(t testing.TB) { rt.With(t).Config("mars") },
		`Cut: unknown region "mars"`:        func(t testing.TB) { rt.With(t).Cut(us, "mars") },
		"AdvanceTime: the time can advance": func(t testing.TB) { rt.With(t).AdvanceTime(-time.Hour) },
		"add a replica in eu-west-1":        func(t testing.TB) { rt.With(t).Replicate("missing") },
		"a table has at most one sort key":  func(t testing.TB) { rt.With(t).CreateGlobalTable("t", "a", "b", "c") },
		"Delay: the delay must be":          func(t testing.TB) { rt.With(t).Delay(time.Hour) },
	} {
		r, done := &recorder{TB: t}, make(chan struct{})
		go func() {
			defer close(done)
			misuse(r)
		}()
		if <-done; !strings.Contains(r.failure, want) {
			t.Errorf("the failure is %q, want %q", r.failure, want)
		}
	}
}

// goroutines returns the stacks of those that run code of the server or its libraries.
func goroutines() (stacks []string) {
	var all bytes.Buffer
	_ = pprof.Lookup("goroutine").WriteTo(&all, 2)
	for stack := range strings.SplitSeq(all.String(), "\n\n") {
		if !strings.Contains(stack, "testing.") && !strings.Contains(stack, "os/signal.") {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}

// The test is not parallel, so no other regions run beside it.
func TestCleanupLeavesNothing(t *testing.T) {
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	t.Chdir(tmp)
	t.Run("regions", func(t *testing.T) {
		rt := roundtabletest.Start(t, us, eu)
		rt.CreateGlobalTable(*table, "id")
		must.Get(rt.Client(us).CreateBackup(t.Context(), &dynamodb.CreateBackupInput{TableName: table, BackupName: aws.String("backup")}))
		rt.Cut(us)
		put(t, rt.Client(us), "unsent", 1)
	})
	for deadline := time.Now().Add(time.Minute); len(goroutines()) > 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("goroutines are left:\n%s", strings.Join(goroutines(), "\n\n"))
		}
	}
	if files := must.Get(os.ReadDir(tmp)); len(files) > 0 {
		t.Errorf("files are left: %v", files)
	}
}

func TestManualShowsTheExample(t *testing.T) {
	_, example, _ := strings.Cut(string(must.Get(os.ReadFile("example_test.go"))), "\nfunc ")
	if page := string(must.Get(os.ReadFile("../../docs/start/testing.md"))); !strings.Contains(page, "\nfunc "+example+"```") {
		t.Error("docs/start/testing.md does not show the test in example_test.go")
	}
}
