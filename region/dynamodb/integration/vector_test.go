package integration

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/roundtabledb/roundtable/e2e/must"
	"github.com/roundtabledb/roundtable/e2e/processtest"
	"github.com/roundtabledb/roundtable/region/process"
	"github.com/roundtabledb/roundtable/storage/seal"
)

func vectorIndex(name string) types.VectorIndex {
	return types.VectorIndex{
		IndexName: &name, VectorAttribute: &types.VectorAttributeDefinition{AttributeName: aws.String("v")}, Dimensions: aws.Int64(2),
		DistanceFunction: types.VectorDistanceFunctionEuclidean, Projection: &types.Projection{ProjectionType: types.ProjectionTypeAll},
	}
}

func withVectorIndex(in *dynamodb.CreateTableInput) {
	in.VectorIndexes = []types.VectorIndex{vectorIndex("near")}
}

func createVectorIndex(t *testing.T, n *processtest.Node, name string) error {
	_, err := n.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName: aws.String("docs"), VectorIndexUpdates: []types.VectorIndexUpdate{{Create: new(types.CreateVectorIndexAction(vectorIndex(name)))}},
	})
	return err
}

func deleteVectorIndex(t *testing.T, n *processtest.Node, name string) error {
	_, err := n.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{
		TableName: aws.String("docs"), VectorIndexUpdates: []types.VectorIndexUpdate{{Delete: &types.DeleteVectorIndexAction{IndexName: &name}}},
	})
	return err
}

func vector(x int) []types.AttributeValue {
	return []types.AttributeValue{&types.AttributeValueMemberN{Value: fmt.Sprint(x)}, &types.AttributeValueMemberN{Value: "0"}}
}

// points returns items whose key is their distance from the origin.
func points(distances ...int) (items []processtest.Item) {
	for _, x := range distances {
		items = append(items, processtest.Item{"pk": processtest.S(fmt.Sprint(x)), "v": &types.AttributeValueMemberL{Value: vector(x)}})
	}
	return items
}

// search returns the scores of the three items that are nearest to the origin.
func search(t *testing.T, c *dynamodb.Client, table, index string) (scores []float64, err error) {
	out, err := c.SearchVectors(t.Context(), &dynamodb.SearchVectorsInput{TableName: &table, IndexName: &index, SearchVector: vector(0), TopK: aws.Int32(3)})
	if err != nil {
		return nil, err
	}
	for _, result := range out.SearchResults {
		scores = append(scores, result.Score)
	}
	return scores, nil
}

func awaitScores(t *testing.T, d *processtest.Deployment, region, table, index string, want ...float64) {
	t.Helper()
	last := ""
	d.Await(fmt.Sprintf("the scores %v of %s in %s", want, index, region), func() bool {
		got, err := search(t, d.At(region).Client, table, index)
		if now := fmt.Sprint(got, err); now != last {
			t.Log(region, index, now)
			last = now
		}
		return err == nil && slices.Equal(got, want)
	})
}

func TestVectorIndexOfAGlobalTable(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		eu.CreateTable("docs", withVectorIndex)
		eu.Put("docs", points(4, 2, 9)...)
		eu.AddReplicas("docs", "us")
		awaitScores(t, d, "us", "docs", "near", 2, 4, 9)
		if label := eu.Record("docs").OpenStream().Label(); label == us.Record("docs").OpenStream().Label() {
			t.Errorf("the streams of both replicas have the label %s", label)
		}
		us.Put("docs", points(1)...)
		awaitScores(t, d, "eu", "docs", "near", 1, 2, 4)

		must.Succeed(t, createVectorIndex(t, us, "second"))
		awaitScores(t, d, "eu", "docs", "second", 1, 2, 4)
		eu.AwaitActive("docs")
		must.Succeed(t, deleteVectorIndex(t, eu, "near"))
		d.Await("the deletion in us", func() bool { return us.Record("docs").VectorIndex("near") == nil })
		awaitScores(t, d, "us", "docs", "second", 1, 2, 4)
	})
}

func TestVectorIndexOfAStrongTable(t *testing.T) {
	processtest.Run(t, processtest.Options{Regions: map[string]int{"ap": 1, "eu": 1, "us": 1}}, func(t *testing.T, d *processtest.Deployment) {
		eu, us := d.At("eu"), d.At("us")
		eu.CreateTable("docs", withVectorIndex)
		eu.MakeStrong("docs", "ap", "us")
		us.Put("docs", points(4, 2, 9, 7)...)
		awaitScores(t, d, "ap", "docs", "near", 2, 4, 7)
		must.Succeed(t, createVectorIndex(t, us, "second"))
		awaitScores(t, d, "eu", "docs", "second", 2, 4, 7)
		d.Await("the item count", func() bool {
			out, err := eu.Client.DescribeTable(t.Context(), &dynamodb.DescribeTableInput{TableName: aws.String("docs")})
			return err == nil && out.Table.TableStatus == types.TableStatusActive && *out.Table.VectorIndexes[1].ItemCount == 4
		})

		_, err := eu.Client.UpdateTable(t.Context(), &dynamodb.UpdateTableInput{TableName: aws.String("docs"), ReplicaUpdates: []types.ReplicationGroupUpdate{
			{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("ap")}},
			{Delete: &types.DeleteReplicationGroupMemberAction{RegionName: aws.String("us")}},
		}})
		must.Succeed(t, err)
		d.Await("the table to be regional", func() bool { return eu.Record("docs").Strong == nil })
		if got := must.Get(search(t, eu.Client, "docs", "near")); len(got) != 3 {
			t.Errorf("the first search after the move found %v", got)
		}
		eu.Put("docs", points(1)...)
		awaitScores(t, d, "eu", "docs", "near", 1, 2, 4)
		awaitScores(t, d, "eu", "docs", "second", 1, 2, 4)
	})
}

func TestRestoreHasTheIndexesOfItsTime(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		eu.CreateTable("docs")
		_, err := eu.Client.UpdateContinuousBackups(t.Context(), &dynamodb.UpdateContinuousBackupsInput{
			TableName: aws.String("docs"), PointInTimeRecoverySpecification: &types.PointInTimeRecoverySpecification{PointInTimeRecoveryEnabled: aws.Bool(true)},
		})
		must.Succeed(t, err)
		time.Sleep(30 * time.Second)
		eu.Put("docs", points(3, 5)...)
		must.Succeed(t, createVectorIndex(t, eu, "near"))
		awaitScores(t, d, "eu", "docs", "near", 3, 5)
		time.Sleep(30 * time.Second)
		_, err = eu.Client.RestoreTableToPointInTime(t.Context(), &dynamodb.RestoreTableToPointInTimeInput{
			SourceTableName: aws.String("docs"), TargetTableName: aws.String("copy"), UseLatestRestorableTime: aws.Bool(true),
		})
		must.Succeed(t, err)
		awaitScores(t, d, "eu", "copy", "near", 3, 5)
	})
}

func TestEncryptedIndexSurvivesARestart(t *testing.T) {
	const secret = "a-key-that-must-not-be-readable"
	encrypt := func(c *process.Config) { c.Node.Keys = []seal.Key{{1}} }
	processtest.Run(t, processtest.Options{Durable: true, Configure: encrypt}, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		eu.CreateTable("docs", withVectorIndex)
		items := points(1, 2)
		items[0]["pk"] = processtest.S(secret)
		eu.Put("docs", items...)
		d.Await("the entries", func() bool {
			indexes := eu.Status(t.Context()).VectorIndexes
			return len(indexes) == 1 && indexes[0].Index == "near" && indexes[0].Entries == 2
		})
		d.Stop("eu")
		must.Succeed(t, filepath.WalkDir(eu.Dir(), func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return err
			}
			content, err := os.ReadFile(path)
			if bytes.Contains(content, []byte(secret)) {
				t.Errorf("%s has a key in plain text", path)
			}
			return err
		}))
		d.Start("eu")
		awaitScores(t, d, "eu", "docs", "near", 1, 2)
	})
}

func TestEmbeddingIsChargedFourBytesPerDimension(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		eu.CreateTable("docs", func(in *dynamodb.CreateTableInput) {
			in.VectorIndexes = []types.VectorIndex{vectorIndex("near")}
			in.VectorIndexes[0].Dimensions = aws.Int64(1536)
		})
		embedding := slices.Repeat([]types.AttributeValue{&types.AttributeValueMemberN{Value: "0.12345678901234567"}}, 1536)
		key := processtest.Item{"pk": processtest.S("a")}
		it := processtest.Item{"pk": key["pk"], "v": &types.AttributeValueMemberL{Value: embedding}}
		put, err := eu.Client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: aws.String("docs"), Item: it, ReturnConsumedCapacity: "TOTAL"})
		must.Succeed(t, err)
		get, err := eu.Client.GetItem(t.Context(), &dynamodb.GetItemInput{TableName: aws.String("docs"), Key: key, ConsistentRead: aws.Bool(true), ReturnConsumedCapacity: "TOTAL"})
		must.Succeed(t, err)
		deleted, err := eu.Client.TransactWriteItems(t.Context(), &dynamodb.TransactWriteItemsInput{
			TransactItems: []types.TransactWriteItem{{Delete: &types.Delete{TableName: aws.String("docs"), Key: key}}}, ReturnConsumedCapacity: "TOTAL",
		})
		must.Succeed(t, err)
		// A read is charged for the digits.
		got := []float64{*put.ConsumedCapacity.CapacityUnits, *get.ConsumedCapacity.CapacityUnits, *deleted.ConsumedCapacity[0].CapacityUnits}
		if want := []float64{7, 5, 14}; !slices.Equal(got, want) {
			t.Errorf("a put, a get and a transactional delete cost %v, want %v", got, want)
		}
	})
}

func TestEmbeddingCostsAGlobalIndexAsMuchAsTheTable(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		eu.CreateTable("docs", func(in *dynamodb.CreateTableInput) {
			in.VectorIndexes = []types.VectorIndex{vectorIndex("near")}
			in.VectorIndexes[0].Dimensions = aws.Int64(1536)
			for _, shown := range []types.ProjectionType{types.ProjectionTypeAll, types.ProjectionTypeKeysOnly} {
				in.GlobalSecondaryIndexes = append(in.GlobalSecondaryIndexes, types.GlobalSecondaryIndex{
					IndexName: aws.String(string(shown)), KeySchema: in.KeySchema, Projection: &types.Projection{ProjectionType: shown},
				})
			}
		})
		embedding := slices.Repeat([]types.AttributeValue{&types.AttributeValueMemberN{Value: "0.12345678901234567"}}, 1536)
		it := processtest.Item{"pk": processtest.S("a"), "v": &types.AttributeValueMemberL{Value: embedding}}
		put, err := eu.Client.PutItem(t.Context(), &dynamodb.PutItemInput{TableName: aws.String("docs"), Item: it, ReturnConsumedCapacity: "INDEXES"})
		must.Succeed(t, err)
		c := put.ConsumedCapacity
		got := []float64{*c.Table.CapacityUnits, *c.GlobalSecondaryIndexes["ALL"].CapacityUnits, *c.GlobalSecondaryIndexes["KEYS_ONLY"].CapacityUnits}
		if want := []float64{7, 7, 1}; !slices.Equal(got, want) {
			t.Errorf("the table and its indexes cost %v, want %v", got, want)
		}
	})
}

func TestVectorMetrics(t *testing.T) {
	processtest.Run(t, processtest.Options{}, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		eu.CreateTable("docs", withVectorIndex)
		eu.Put("docs", points(1, 2, 3)...)
		time.Sleep(15 * time.Second)
		_, err := search(t, eu.Client, "docs", "near")
		must.Succeed(t, err)
		response, err := d.HTTP.Get(eu.OperationsURL + "/metrics")
		must.Succeed(t, err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		must.Succeed(t, err)
		for name, value := range map[string]string{"search_bytes_total": "1024", "write_bytes_total": "3072", "entries": "3", "lag_seconds": "0", "undercached": "0"} {
			if !slices.ContainsFunc(strings.Split(string(text), "\n"), func(line string) bool {
				return strings.HasPrefix(line, "roundtable_vector_index_"+name+`{index="near"`) && strings.HasSuffix(line, " "+value)
			}) {
				t.Errorf("roundtable_vector_index_%s is not %s", name, value)
			}
		}
	})
}

func TestVectorAuthorization(t *testing.T) {
	const table = "arn:aws:dynamodb:eu:000000000000:table/docs"
	const everything = `{"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"`
	users := []struct {
		name, statements string
		allowed          bool
	}{
		{"key", everything + `}`, true},
		{"index", `{"Effect": "Allow", "Action": "dynamodb:SearchVectors", "Resource": "` + table + `/index/near"}`, true},
		{"granted", `{"Effect": "Allow", "Action": "dynamodb:ListTables", "Resource": "*"}`, true},
		{"table", `{"Effect": "Allow", "Action": "dynamodb:SearchVectors", "Resource": "` + table + `"}`, false},
		{"reader", `{"Effect": "Allow", "Action": ["dynamodb:Query", "dynamodb:Scan"], "Resource": "*"}`, false},
		{"tenant", everything + `, "Condition": {"ForAllValues:StringEquals": {"dynamodb:LeadingKeys": ["1"]}}}`, false},
		{"columns", everything + `, "Condition": {"ForAllValues:StringEquals": {"dynamodb:Attributes": ["pk"]}}}`, false},
		{"denied", everything + `}, {"Effect": "Deny", "Action": "dynamodb:*", "Resource": "*", "Condition": {"ForAnyValue:StringEquals": {"dynamodb:Attributes": ["secret"]}}}`, false},
	}
	var entries []string
	for _, u := range users {
		entries = append(entries, fmt.Sprintf(`%q: {"AccessKeys": [{"AccessKeyId": %[1]q, "SecretAccessKey": "secret"}], "Policies": [{"Statement": [%s]}]}`, u.name, u.statements))
	}
	credentials, audit := filepath.Join(t.TempDir(), "credentials"), filepath.Join(t.TempDir(), "audit")
	must.Succeed(t, os.WriteFile(credentials, []byte(`{"Users": {`+strings.Join(entries, ",")+`}}`), 0o600))
	configure := func(c *process.Config) { c.Credentials, c.AuditLog = credentials, audit }
	processtest.Run(t, processtest.Options{Configure: configure}, func(t *testing.T, d *processtest.Deployment) {
		eu := d.At("eu")
		eu.CreateTable("docs", withVectorIndex, func(in *dynamodb.CreateTableInput) {
			in.ResourcePolicy = aws.String(`{"Statement": {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::000000000000:user/granted"},
				"Action": "dynamodb:SearchVectors", "Resource": "` + table + `/index/near"}}`)
		})
		for _, u := range users {
			if _, err := search(t, eu.ClientAs(u.name, "secret"), "docs", "near"); u.allowed {
				must.Succeed(t, err)
			} else {
				expectError(t, err, u.name+" is not authorized to perform: dynamodb:SearchVectors on resource: "+table+"/index/near")
			}
		}
	})
	log, err := os.ReadFile(audit)
	must.Succeed(t, err)
	if n := strings.Count(string(log), `"SearchVectors"`); n != 5 {
		t.Errorf("the audit log has %d searches, want the 5 that were denied", n)
	}
}
